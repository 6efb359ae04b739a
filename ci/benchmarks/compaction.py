"""The program of `ci/bench compaction`. docs/benchmarks/compaction.md explains the measurements."""

import argparse
import json
import signal
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

import table
from fixtures import STABLE_LEADER, Node, SeedlogCluster, run, running, until
from fixtures.compaction import read_updates, table_of, wait_until_compacted
from fixtures.probes import metric, process_counter
from keyed_records import BLOCK_RECORDS, KeyedRecords

MIB = 1 << 20
TOPIC = "table"
RECORDS = 5_000_000
# With this much memory, segments have their default size.
FLAGS = [STABLE_LEADER, "--memory=1GiB"]
# Three segments. A node also fills the next segment with zeros in advance.
DISK_MIB_MAX = 3 * 64
SMALL_MEMORY_MIB = 256

# Half of these records remain, and their keys fit into one pass.
PASS_RECORDS = 3_000_000
PRODUCER_RATE = 2000
IDLE_SECONDS = 4


def disk_mib(cluster: SeedlogCluster) -> float:
    """The space that the largest data directory takes in the file system."""
    sizes = [run("du", "-sB1", node.data_directory).split()[0] for node in cluster.nodes]
    return max(map(int, sizes)) / MIB


def measure_updates(options: argparse.Namespace, name: str = "updates", uncompacted_mib: int = 0) -> None:
    records = KeyedRecords(RECORDS * options.scale, keys_per_block=10_000, shares_keys=True)
    with SeedlogCluster(3, FLAGS) as cluster:
        leader = cluster.wait_until_ready()
        if uncompacted_mib:
            count = round(uncompacted_mib * 1024 * options.scale)
            load = ["--mode=batch", "--in-flight=16", "--size=1024", f"--count={count}", "--warm-up=0"]
            cluster.seedlog("bench", f"--addr={leader.address}", "-t", "large", *load)

        cluster.seedlog("topic", "create", TOPIC, "--cleanup-policy=compact", "--config=segment.ms=1")
        records.write(cluster, TOPIC)
        time.sleep(options.wait)

        used_mib = disk_mib(cluster)
        live_mib = leader.http("/v1/topics")["live_bytes"] / MIB
        updates = read_updates(cluster, TOPIC)
        assert table_of(updates) == records.last_values(), "a key lacks its last value"

    # A node frees whole segments, oldest first. Dead bytes behind the uncompacted topic have to wait for relocation.
    used_mib_max = None if uncompacted_mib else DISK_MIB_MAX
    table.row(f"{name}: records of {records.count:,} that remain after {options.wait} s", [len(updates)], most=30_000)
    table.row(f"{name}: MiB written to the compacted topic", [records.bytes / MIB])
    table.row(f"{name}: live MiB of all topics", [live_mib])
    table.row(f"{name}: MiB on the fullest disk", [used_mib], most=used_mib_max)


def measure_beside(options: argparse.Namespace) -> None:
    measure_updates(options, "beside", uncompacted_mib=1024)


def compact_completely(cluster: SeedlogCluster) -> None:
    """Turns compaction on. With the default settings, it would stop when half of the topic is clean."""
    settings = ["--config=min.cleanable.dirty.ratio=0", "--config=max.compaction.lag.ms=1"]
    cluster.seedlog("topic", "set", TOPIC, "--cleanup-policy=compact", *settings, "--yes")


def count_records(cluster: SeedlogCluster) -> int:
    return cluster.seedlog("consume", "-t", TOPIC, r"--format=%p\n").count(b"\n")


def measure_distinct(options: argparse.Namespace) -> None:
    records = KeyedRecords(RECORDS * options.scale, keys_per_block=BLOCK_RECORDS, shares_keys=False)
    with SeedlogCluster(3, [STABLE_LEADER, f"--memory={SMALL_MEMORY_MIB}MiB"]) as cluster:
        cluster.seedlog("topic", "create", TOPIC)
        records.write(cluster, TOPIC)

        compact_completely(cluster)
        began = time.monotonic()
        wait_until_compacted(cluster, TOPIC, seconds=900)
        seconds = time.monotonic() - began

        peak_mib = max(process_counter(node, "status", "VmHWM") for node in cluster.nodes) / 1024
        passes = sum(metric(node, "compaction_passes_total") for node in cluster.nodes)
        used_mib = disk_mib(cluster)
        assert count_records(cluster) == records.count, "compaction has removed the only record of a key"

    table.row("distinct: peak resident MiB of a node", [peak_mib], most=SMALL_MEMORY_MIB)
    table.row(f"distinct: seconds to compact {records.count:,} keys", [seconds])
    table.row("distinct: passes", [passes])
    table.row("distinct: MiB written", [records.bytes / MIB])
    table.row("distinct: MiB on the fullest disk", [used_mib])


class Round(NamedTuple):
    """The figures of `seedlog bench`."""

    idle: dict
    during_pass: dict


def produce_until(cluster: SeedlogCluster, leader: Node, condition: Callable[[], bool]) -> dict:
    """Returns the figures of a producer with a fixed rate. So many requests may be in flight that it never waits."""
    load = [f"--rate={PRODUCER_RATE}", "--in-flight=1024", "--size=100", "--warm-up=0", "--duration=600"]
    command = [cluster.program, "bench", f"--addr={leader.address}", "-t", "default", "--yes", *load, "--output=json"]
    with running(*command, stdout=subprocess.PIPE) as producer:
        until("the measurement ends", condition, seconds=300)
        producer.send_signal(signal.SIGINT)
        return json.load(producer.stdout)


def latency_round(records: KeyedRecords) -> Round:
    with SeedlogCluster(3, FLAGS) as cluster:
        leader = cluster.wait_until_ready()
        cluster.seedlog("topic", "create", TOPIC)
        records.write(cluster, TOPIC)

        def has_pass_ended() -> bool:
            return metric(leader, "compaction_passes_total") > 0

        # Both measurements poll the same metric, so that they bear the same cost.
        idle_end = time.monotonic() + IDLE_SECONDS
        idle = produce_until(cluster, leader, lambda: has_pass_ended() or time.monotonic() > idle_end)

        # The only compacted partition gets its pass as soon as it is due.
        compact_completely(cluster)
        until("the pass begins", lambda: metric(leader, "compaction_delay_seconds") or has_pass_ended(), interval=0.02)
        assert not has_pass_ended(), "the pass was too short to measure: raise --scale"
        during_pass = produce_until(cluster, leader, has_pass_ended)

        assert count_records(cluster) == records.count // 2, "the pass has not covered the whole topic"
        return Round(idle, during_pass)


def measure_latency(options: argparse.Namespace) -> None:
    records = KeyedRecords(PASS_RECORDS * options.scale, keys_per_block=BLOCK_RECORDS // 2, shares_keys=False)
    rounds = [latency_round(records) for _ in range(options.rounds)]
    idle_ms = [each.idle["p99_us"] / 1000 for each in rounds]
    pass_ms = [each.during_pass["p99_us"] / 1000 for each in rounds]
    ratios = [during / idle for during, idle in zip(pass_ms, idle_ms, strict=True)]

    table.row(f"latency: p99 at {PRODUCER_RATE:,} records a second without a pass, ms", idle_ms)
    table.row("latency: p99 during a pass, ms", pass_ms)
    table.row("latency: p99 during a pass, against none", ratios, most=2)
    table.row("latency: records measured during a pass", [each.during_pass["records"] for each in rounds])


LOADS = {"updates": measure_updates, "beside": measure_beside, "distinct": measure_distinct, "latency": measure_latency}


def main() -> None:
    parser = argparse.ArgumentParser(prog="ci/bench compaction")
    parser.add_argument("loads", nargs="*", metavar="LOAD")
    parser.add_argument("--scale", type=float, default=1)
    parser.add_argument("--wait", type=int, default=60)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    for name in options.loads:
        if name not in LOADS:
            parser.error(f"unknown load {name!r}: choose from {', '.join(LOADS)}")

    table.head()
    for name in options.loads or LOADS:
        LOADS[name](options)


main()
