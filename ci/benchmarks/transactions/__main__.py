"""The program of `ci/bench kafka transactions`. docs/benchmarks/transactions.md explains the measurements."""

import argparse
import json
import statistics
import sys
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka.admin import NewTopic

import table
from beside_kafka.jvm import broker_command
from fixtures import STABLE_LEADER, Cluster, KafkaCluster, SeedlogCluster, run
from fixtures.java import class_path, compile_java, java_command
from fixtures.libraries.admin import Admin, result
from fixtures.topics import unique_name

HERE = Path(__file__).parent
PARTITION_COUNTS = (1, 16)
AIMS = {16: 2}

# A write needs a majority, as in seedlog. Unlike seedlog, Kafka does not sync it.
KAFKA_SETTINGS = {"min.insync.replicas": 2, "transaction.state.log.min.isr": 2}


@dataclass(frozen=True)
class Figures:
    rate: float
    visible_p50_ms: float
    visible_p99_ms: float


@dataclass(frozen=True)
class Load:
    client: str
    partitions: int

    def __str__(self) -> str:
        return f"{self.client}, {self.partitions} partition{'s' * (self.partitions > 1)}"


def client_commands() -> dict[str, list]:
    """A client's arguments are BROKERS TOPIC PARTITIONS SECONDS. It prints {rate, visible_ms} as JSON.

    Each transaction has one record of 1 KiB for each partition. After a warm-up, the client commits one after the
    other for SECONDS. For another SECONDS, it measures each time from the call of commit until a waiting reader has
    all records.
    """
    classes = compile_java(class_path("kafka"), HERE / "JavaClient.java")
    return {
        "Java": java_command(classes, "JavaClient", log_level="error"),
        "librdkafka": [sys.executable, HERE / "librdkafka_client.py"],
    }


def kafka_cluster() -> KafkaCluster:
    cluster = KafkaCluster(3, KAFKA_SETTINGS)
    for node in cluster.nodes:
        node.command = broker_command(node)
    return cluster


def measure(cluster: Cluster, command: list, partitions: int, seconds: float) -> Figures:
    topic = unique_name()
    with Admin(cluster.brokers) as admin:
        result(admin.create_topics([NewTopic(topic, partitions, 3)]))
        output = json.loads(run(*command, cluster.brokers, topic, partitions, seconds, timeout=300 + 3 * seconds))
        result(admin.delete_topics([topic]))

    percentiles = statistics.quantiles(output["visible_ms"], n=100, method="inclusive")
    return Figures(output["rate"], visible_p50_ms=percentiles[49], visible_p99_ms=percentiles[98])


def print_rows(load: Load, seedlog: list[Figures], kafka: list[Figures]) -> None:
    def rows(what: str, value: Callable[[Figures], float], least: float | None = None) -> None:
        table.row(f"{load}: {what}, seedlog", list(map(value, seedlog)))
        table.row(f"{load}: {what}, Kafka", list(map(value, kafka)))
        ratios = [value(ours) / value(theirs) for ours, theirs in zip(seedlog, kafka, strict=True)]
        table.row(f"**{load}: {what}, against Kafka**", ratios, least=least)

    rows("transactions a second", lambda figures: figures.rate, AIMS.get(load.partitions))
    rows("p50 from commit to visibility in ms", lambda figures: figures.visible_p50_ms)
    rows("p99 from commit to visibility in ms", lambda figures: figures.visible_p99_ms)


def main() -> None:
    parser = argparse.ArgumentParser(prog="ci/bench kafka transactions")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--warm-up", type=float, default=30)
    options = parser.parse_args()

    commands = client_commands()
    loads = [Load(client, partitions) for client in commands for partitions in PARTITION_COUNTS]
    figures = {load: defaultdict(list) for load in loads}

    with SeedlogCluster(3, [STABLE_LEADER]) as seedlog, kafka_cluster() as kafka:
        # The brokers compile their code while they run.
        for command in commands.values():
            measure(kafka, command, max(PARTITION_COUNTS), options.warm_up)

        for number in range(options.rounds):
            for load in loads:
                for cluster in (kafka, seedlog) if number % 2 else (seedlog, kafka):
                    measured = measure(cluster, commands[load.client], load.partitions, options.seconds)
                    figures[load][cluster.name].append(measured)
                    print(f"round {number + 1}, {load}, {cluster.name}: {measured}", file=sys.stderr)

    table.head()
    for load in loads:
        print_rows(load, **figures[load])


main()
