"""The program of `ci/bench migration`. docs/benchmarks/migration.md explains the measurements."""

import contextlib
import json
import os
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka import Producer

import table
from applications.reference_client import ReferenceClient
from beside_kafka import jvm, usage
from fixtures import STABLE_LEADER, KafkaCluster, SeedlogCluster, running, until
from fixtures.background import repeating
from fixtures.java import class_path

ROUNDS = 3
TOPICS = [f"shop.{number}" for number in range(10)]
PARTITIONS_PER_TOPIC = 100
RECORDS = 4_000_000
RECORD_BYTES = 200
# Each partition gets one record in this time while the mirror follows.
LIVE_PAUSE_SECONDS = 1
LIVE_SECONDS = 20

MIRROR_MAKER_SETTINGS = """
clusters=kafka,seedlog
kafka.bootstrap.servers={kafka}
seedlog.bootstrap.servers={seedlog}
kafka->seedlog.enabled=true
topics=shop[.].*
tasks.max=2
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
sync.topic.acls.enabled=false
emit.heartbeats.enabled=false
sync.group.offsets.enabled=true
offset-syncs.topic.location=target
kafka.consumer.isolation.level=read_committed
seedlog.producer.enable.idempotence=true
"""


@dataclass
class Result:
    records_per_second: float
    total_seconds: float
    peak_memory_mib: float
    live_cpu_share: float
    live_lag_records: float


def seedlog_mirror(kafka: KafkaCluster, seedlog: SeedlogCluster) -> list:
    return [seedlog.program, "mirror", f"--from=kafka://{kafka.brokers}", f"--addr={seedlog.brokers}"]


def mirror_maker(kafka: KafkaCluster, seedlog: SeedlogCluster) -> list:
    """The heap is that of connect-mirror-maker.sh."""
    file = seedlog.directory / "mirror-maker.properties"
    file.write_text(MIRROR_MAKER_SETTINGS.format(kafka=kafka.brokers, seedlog=seedlog.brokers))
    options = [*jvm.OPTIONS, "-Xms256M", "-Xmx2G", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]
    main_class = "org.apache.kafka.connect.mirror.MirrorMaker"
    return ["java", *options, "-cp", class_path("mirror"), main_class, file, "--clusters", "seedlog"]


class Source:
    def __init__(self, kafka: KafkaCluster):
        self.kafka = kafka
        self.producer = Producer({"bootstrap.servers": kafka.brokers, "linger.ms": 100, "enable.idempotence": True})
        self.count = 0
        client = ReferenceClient(kafka)
        for topic in TOPICS:
            client.create_topic(topic, PARTITIONS_PER_TOPIC)

    def write_to_each_partition(self, records: int) -> None:
        value = os.urandom(RECORD_BYTES)
        for topic in TOPICS:
            for partition in range(PARTITIONS_PER_TOPIC):
                for _ in range(records):
                    self.producer.produce(topic, value, partition=partition)
        assert self.producer.flush(120) == 0
        self.count += records * len(TOPICS) * PARTITIONS_PER_TOPIC


def copied_count(seedlog: SeedlogCluster) -> int:
    listed = json.loads(seedlog.seedlog("topic", "list", "--output=json"))["topics"]
    topics = [topic for topic in listed if topic["name"] in TOPICS]
    return sum(partition["next_offset"] for topic in topics for partition in topic["partitions"])


def measure(source: Source, command: Callable[[KafkaCluster, SeedlogCluster], list]) -> Result:
    with contextlib.ExitStack() as stack:
        seedlog = stack.enter_context(SeedlogCluster(3, [STABLE_LEADER]))
        log = stack.enter_context((seedlog.directory / "mirror.log").open("w"))
        arguments = command(source.kafka, seedlog)
        started_at = time.monotonic()
        process = Path(f"/proc/{stack.enter_context(running(*arguments, stdout=log, stderr=log)).pid}")

        first_count = until("the copy begins", lambda: copied_count(seedlog), 300)
        began_at = time.monotonic()
        until("the backlog is copied", lambda: copied_count(seedlog) >= source.count, 900, interval=0.25)
        ended_at = time.monotonic()
        rate = (source.count - first_count) / (ended_at - began_at)

        lags = []
        cpu_seconds = usage.cpu_seconds(process)
        with repeating(lambda: source.write_to_each_partition(1), LIVE_PAUSE_SECONDS):
            while time.monotonic() < ended_at + LIVE_SECONDS:
                time.sleep(0.37)
                lags.append(max(0, source.count - copied_count(seedlog)))
        cpu_share = (usage.cpu_seconds(process) - cpu_seconds) / (time.monotonic() - ended_at)
        peak_mib = usage.field(process / "status", "VmHWM") / 1024
        return Result(rate, ended_at - started_at, peak_mib, cpu_share, statistics.mean(lags))


def report(what: str, field: str, ours: list[Result], theirs: list[Result], **aim: float) -> None:
    own_values, their_values = ([getattr(result, field) for result in results] for results in (ours, theirs))
    table.row(f"{what}: `seedlog mirror`", own_values)
    table.row(f"{what}: MirrorMaker 2", their_values)
    if aim:
        table.row("the ratio", [own / their for own, their in zip(own_values, their_values, strict=True)], **aim)


def main() -> None:
    kafka = KafkaCluster(1)
    kafka.nodes[0].command = jvm.broker_command(kafka.nodes[0])
    with kafka:
        source = Source(kafka)
        while source.count < RECORDS:
            source.write_to_each_partition(80)
        rounds = [(measure(source, seedlog_mirror), measure(source, mirror_maker)) for _ in range(ROUNDS)]

    results = list(zip(*rounds, strict=True))
    table.head()
    report("records a second", "records_per_second", *results, least=1)
    report("seconds from the start of the process to the end of the backlog", "total_seconds", *results)
    report("peak memory, MiB", "peak_memory_mib", *results, most=0.25)
    report("following 1,000 active partitions, cores", "live_cpu_share", *results)
    report("following 1,000 active partitions, mean lag in records", "live_lag_records", *results)


main()
