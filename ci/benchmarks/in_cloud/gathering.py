"""What gathering costs the writes of a cluster with many quiet partitions."""

import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from beside_kafka import client
from beside_kafka.client import Writer
from beside_kafka.systems import System, Topic
from fixtures import SeedlogCluster, until
from fixtures.probes import metric, metrics_text

BUSY = Writer(partitions=4, size=50_000, rate=400, linger_ms=0)
# Each partition becomes due after about 23 s.
QUIET = Writer(partitions=200, size=2000, rate=270, linger_ms=0)
SECONDS = 35
# The leader counts the due partitions once a second.
CALM_SECONDS = 2


@dataclass(frozen=True)
class Cost:
    p99_ms: float
    # Per byte that the clients have written.
    gathered_share: float


def can_gather(system: System) -> bool:
    cluster = system.cluster
    return isinstance(cluster, SeedlogCluster) and "seedlog_gathered_bytes" in metrics_text(cluster.nodes[0])


def total(system: System, series: str) -> float:
    return sum(metric(node, series) for node in system.cluster.nodes) if can_gather(system) else 0


def gathered_bytes(system: System) -> float:
    return total(system, "gathered_bytes_total")


def wait_until_done(system: System) -> float:
    """Returns how many seconds partitions have been due."""
    began = time.monotonic()
    last_due = began

    def is_done() -> bool:
        nonlocal last_due
        if total(system, "gathering_due_partitions"):
            last_due = time.monotonic()
        return time.monotonic() - last_due > CALM_SECONDS

    until(f"{system.name} has gathered its quiet partitions", is_done, seconds=300)
    return last_due - began


def write_beside_quiet_partitions(system: System) -> Cost:
    with Topic(system, BUSY.partitions) as busy, Topic(system, QUIET.partitions) as quiet, ThreadPoolExecutor() as pool:
        before = gathered_bytes(system)
        quiet_run = pool.submit(client.write, quiet, QUIET, SECONDS)
        figures = client.write(busy, BUSY, SECONDS)
        written = figures["records"] * BUSY.size + quiet_run.result()["records"] * QUIET.size
        cost = Cost(figures["p99_ms"], (gathered_bytes(system) - before) / written)
        # The space of the quiet topic is freed only when both are deleted.
        system.cluster.seedlog("topic", "empty", busy.name, "--yes")
    return cost
