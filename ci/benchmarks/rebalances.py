"""The part of `ci/bench groups` that compares rebalances under the consumer protocol with Kafka's."""

import json
import statistics

import table
from fixtures import STABLE_LEADER, Cluster, KafkaCluster, SeedlogCluster, run
from fixtures.apps.drivers import build_go

MEMBERS = 100
PARTITIONS = 300
ROUNDS = 5

FIGURES = {
    "moved partitions pause, ms": lambda result: max(result["moved_ms"]),
    "unmoved partitions pause, ms": lambda result: statistics.median(result["unmoved_ms"]),
    "the slowest unmoved partition pauses, ms": lambda result: max(result["unmoved_ms"]),
    "the group is stable after, ms": lambda result: result["settled_ms"],
}


def measure(cluster: Cluster) -> list[dict]:
    run(*build_go("franz-go"), cluster.brokers, "create-topic", "moving", PARTITIONS, "retention.ms", 3_600_000)
    output = run(*build_go("rebalances"), cluster.brokers, "moving", "movers", MEMBERS, PARTITIONS, ROUNDS, timeout=900)
    return [json.loads(line) for line in output.splitlines()]


def compare_with_kafka() -> None:
    """Prints rows whose aim is Kafka's median."""
    with KafkaCluster(3) as cluster:
        kafka = measure(cluster)
    with SeedlogCluster(3, [STABLE_LEADER]) as cluster:
        seedlog = measure(cluster)

    for event, verb in [("join", "joins"), ("leave", "leaves")]:
        for name, figure in FIGURES.items():
            theirs, ours = ([figure(it) for it in results if it["event"] == event] for results in (kafka, seedlog))
            table.row(f"one of {MEMBERS} members {verb}: {name} (Kafka)", theirs)
            table.row("the same with seedlog", ours, most=round(statistics.median(theirs)))
