"""The program of `ci/steps/relocation`."""

import json
import os
import random
import subprocess
import threading
import time

from nodes import SEEDLOG, Cluster, Node, free_ports, until
from old_topic import FLAGS, RECORDS, Writer, bytes_max, create_topics

SHARE, STEPS = 0.03, 100
FORMAT = ["-t", "old", "--json"]


def by_grpc(lines: bytes) -> list[tuple]:
    fields = "partition", "offset", "timestamp_ms", "value_text", "append_time_ms"
    return sorted(tuple(record[name] for name in fields) for record in map(json.loads, lines.splitlines()))


def check(node: Node, appended: list[tuple]) -> None:
    read = subprocess.check_output([SEEDLOG, "consume", f"--addr={node.address}", *FORMAT])
    assert by_grpc(read) == appended, f"{node.name} has other records for gRPC"
    read = subprocess.check_output(["kcat", "-Cqe", "-b", node.address, "-t", "old", "-f", "%p|%o|%T|%s\n"], text=True)
    fields = (line.split("|") for line in read.splitlines())
    by_kcat = sorted((int(partition), int(offset), int(ms), value) for partition, offset, ms, value in fields)
    assert by_kcat == [record[:4] for record in appended], f"{node.name} has other records for kcat"
    is_small = lambda log: log["bytes"] <= bytes_max(log["live_bytes"]) and log
    log = until(f"the log of {node.name} is small", lambda: is_small(node.http("/v1/topics")))
    print(f"{node.name}: {len(appended)} old records;", *(f"{name} {log[name]}" for name in log if "bytes" in name))


def kill_at_random(cluster: Cluster, stopping: threading.Event, killed: list[str]) -> None:
    while not stopping.wait(random.uniform(0.5, 3)):
        node = random.choice(cluster.nodes[:3])
        node.kill()
        killed.append(node.name)
        time.sleep(random.random())
        node.start()
        until(f"{node.name} is ready", node.is_ready)


random.seed(os.environ.get("SEED"))
with Cluster(3, FLAGS) as cluster:
    create_topics(cluster)
    busy, old, backup = Writer(cluster, "busy"), Writer(cluster, "old"), cluster.directory / "backup"
    count, followed = int(RECORDS * SHARE), cluster.directory / "followed"
    command = [SEEDLOG, "consume", f"--addr={cluster.brokers}", *FORMAT, "--follow", f"-n{count}", "--timeout=2m"]
    tail = subprocess.Popen(command, stdout=followed.open("wb"))
    stopping, killed = threading.Event(), []
    killer = threading.Thread(target=kill_at_random, args=(cluster, stopping, killed), daemon=True)
    killer.start()
    for step in range(1, STEPS + 1):
        busy.write_until(RECORDS * step // STEPS)
        old.write_until(count * step // STEPS)
        if step == STEPS // 2:
            join = "--start-join-addrs=" + ",".join(f"127.0.0.1:{node.gossip_port}" for node in cluster.nodes)
            cluster.nodes.append(Node("node-4", cluster.directory, free_ports(3), [*FLAGS, join]))
            cluster.nodes[3].start()
        if step % (STEPS // 4) == 0:
            # A kill may interrupt the backup. The log is purged past its end before the next one.
            cluster.seedlog("backup", "create", str(backup), may_fail=True)
    busy.close()
    old.close()
    assert killer.is_alive() and tail.wait(120) == 0
    stopping.set()
    killer.join()
    print(f"{len(killed)} kills")
    until("all nodes are ready", lambda: all(node.is_ready() for node in cluster.nodes))

    appended = by_grpc(followed.read_bytes())
    assert sorted(int(record[3][:9]) for record in appended) == list(range(count)), "the tail has other records"
    cluster.seedlog("backup", "create", str(backup))
    cluster.seedlog("backup", "restore", str(backup), str(cluster.directory / "restored"))
    cluster.nodes.append(Node("restored", cluster.directory, free_ports(3), FLAGS))
    cluster.nodes[4].start()
    until("the restored node is ready", cluster.nodes[4].is_ready)
    for node in cluster.nodes:
        check(node, appended)
    subprocess.run(["rm", "-r", backup], check=True)
