"""A busy topic receives 20 times its size limit, so the records of an old topic must be relocated repeatedly.

Meanwhile nodes are killed, a new node joins, and backups are taken. SEED determines the kills.
"""

import json
import os
import random
import shutil
import time
from pathlib import Path
from typing import NamedTuple

from fixtures import Node, SeedlogCluster, need, run, running, until
from fixtures.background import repeating
from fixtures.lines import assert_same_lines
from fixtures.seedlog_cluster import reports_ready
from relocation.workload import FLAGS, RECORDS, Writer, bytes_max, create_topics

OLD_RECORDS = int(RECORDS * 0.03)
STEPS = 100
CONSUME = ["consume", "-t", "old", "--json"]


class Record(NamedTuple):
    partition: int
    offset: int
    timestamp_ms: int
    value_text: str
    append_time_ms: int


def test_the_old_topic_stays_intact_and_the_logs_stay_small(tmp_path):
    need("kcat")
    backup = tmp_path / "backup"
    followed = tmp_path / "followed"

    with SeedlogCluster(3, FLAGS) as cluster:
        create_topics(cluster)
        follow = [*CONSUME, f"--addr={cluster.brokers}", "--follow", f"-n{OLD_RECORDS}", "--timeout=2m"]
        with followed.open("w") as file, running(cluster.program, *follow, stdout=file) as tail, random_kills(cluster):
            write_records(cluster, backup)
            assert tail.wait(120) == 0

        appended = parse(followed.read_bytes())
        assert_same_lines(sorted(int(record.value_text[:9]) for record in appended), list(range(OLD_RECORDS)))

        until("all nodes are ready", lambda: all(map(reports_ready, cluster.nodes)))
        cluster.seedlog("backup", "create", backup)
        for node in cluster.nodes:
            check_node(cluster, node, appended)

    restored = SeedlogCluster(1, FLAGS)
    restored.seedlog("backup", "restore", backup, restored.nodes[0].data_directory)
    with restored:
        check_node(restored, restored.nodes[0], appended)
    shutil.rmtree(backup)


def random_kills(cluster: SeedlogCluster):
    generator = random.Random(os.environ.get("SEED"))
    original_nodes = list(cluster.nodes)

    def kill_and_restart() -> None:
        time.sleep(generator.uniform(0, 2.5))
        node = generator.choice(original_nodes)
        node.kill()

        time.sleep(generator.random())
        node.start()
        until(f"{node.name} is ready", lambda: reports_ready(node))

    return repeating(kill_and_restart, 0.5)


def write_records(cluster: SeedlogCluster, backup: Path) -> None:
    busy = Writer(cluster, "busy")
    old = Writer(cluster, "old")

    for step in range(1, STEPS + 1):
        busy.write_until(RECORDS * step // STEPS)
        old.write_until(OLD_RECORDS * step // STEPS)
        if step == STEPS // 2:
            cluster.add_node()
        if step % (STEPS // 4) == 0:
            # A kill may interrupt the backup. The log is purged past its end before the next one.
            cluster.try_seedlog("backup", "create", backup)

    busy.close()
    old.close()


def parse(output: bytes) -> list[Record]:
    return sorted(Record(*(fields[name] for name in Record._fields)) for fields in map(json.loads, output.splitlines()))


def check_node(cluster: SeedlogCluster, node: Node, appended: list[Record]) -> None:
    assert_same_lines(parse(cluster.seedlog(*CONSUME, f"--addr={node.address}")), appended)

    output = run("kcat", "-Cqe", "-b", node.address, "-t", "old", "-f", "%p %o %T %s\n")
    expected = [f"{record.partition} {record.offset} {record.timestamp_ms} {record.value_text}" for record in appended]
    assert_same_lines(sorted(output.splitlines()), sorted(expected))

    def is_small() -> bool:
        log = node.http("/v1/topics")
        return log["bytes"] <= bytes_max(log["live_bytes"])

    until(f"the log of {node.name} is small", is_small)
