"""MirrorMaker 2 migrates topics, their settings and a consumer group from Apache Kafka."""

import contextlib
import itertools

import pytest

from applications.failover import leader_killed_under_load
from fixtures import KafkaCluster
from fixtures.apps.reference_client import Record, ReferenceClient
from fixtures.apps.waiting import eventually, eventually_equal
from fixtures.java import class_path, java_command

SETTINGS = """
clusters=old,new
old.bootstrap.servers={source}
new.bootstrap.servers={target}
old->new.enabled=true
old->new.sync.group.offsets.enabled=true

# By default, a changed topic setting takes up to ten minutes to arrive.
sync.topic.configs.interval.seconds=10
"""

TOPICS = {
    "plain": {},
    "orders": {
        "retention.ms": "86400000",
        "segment.bytes": "52428800",
        "segment.ms": "3600000",
        "compression.type": "lz4",
        "max.message.bytes": "10485760",
    },
    "customers": {
        "cleanup.policy": "compact",
        "min.cleanable.dirty.ratio": "0.1",
        "min.compaction.lag.ms": "3600000",
        "delete.retention.ms": "3600000",
    },
}


@pytest.fixture
def kafka():
    # By default, MirrorMaker's own topics have three replicas in both clusters.
    with KafkaCluster(3) as running:
        yield running


@pytest.fixture
def source(kafka):
    with contextlib.closing(ReferenceClient(kafka)) as client:
        yield client


def contents(records: list[Record]) -> list[tuple]:
    """All that a copy must preserve, in order. Drops duplicates, because MirrorMaker's producer is not idempotent."""
    ordered = sorted(records, key=lambda record: record.partition)
    return list(dict.fromkeys((each.partition, each.key, each.value, each.timestamp, each.headers) for each in ordered))


def test_a_migration_from_kafka_survives_a_killed_leader(kafka, source, cluster, client, start, tmp_path):
    numbers = itertools.count()

    def write():
        number = next(numbers)
        value = f"value-{number}" if number % 10 else None
        for topic in TOPICS:
            source.send(topic, f"key-{number % 100}", value, headers={"number": str(number)})

    def progress():
        return len(client.records_so_far("old.orders"))

    for topic, settings in TOPICS.items():
        source.create_topic(topic, settings=settings)
    for _ in range(2000):
        write()
    source.flush()
    source.commit("billing", "orders", source.end_offsets("orders"))

    file = tmp_path / "mirror-maker.properties"
    file.write_text(SETTINGS.format(source=kafka.brokers, target=cluster.brokers))
    start("mirror-maker", java_command(class_path("mirror"), "org.apache.kafka.connect.mirror.MirrorMaker", file))
    eventually("MirrorMaker has started", progress)

    with leader_killed_under_load(cluster, write, progress):
        source.flush()
        source.commit("billing", "orders", source.end_offsets("orders"))

        for topic, settings in TOPICS.items():
            copy = f"old.{topic}"
            originals = contents(source.records(topic))
            eventually_equal(f"the records of {copy}", lambda: contents(client.records_so_far(copy)), originals)
            assert settings.items() <= client.settings(copy).items()

        expected = client.settings("old.orders") | {"retention.ms": "2592000000"}
        source.change_setting("orders", "retention.ms", "2592000000")
        eventually_equal("the settings of the copy", lambda: client.settings("old.orders"), expected)

        ends = client.end_offsets("old.orders")
        eventually_equal("the offsets of the group", lambda: client.committed_offsets("billing", "old.orders"), ends)


def test_the_mirror_asks_for_a_kafka_url_if_its_source_is_a_kafka_broker(cluster):
    with KafkaCluster(1) as kafka:
        for flags in [], ["--once"], ["--status"]:
            result = cluster.try_seedlog("mirror", "--from", kafka.brokers, *flags)
            assert result.returncode == 2
            assert f"{kafka.brokers} is a Kafka broker" in result.stderr.decode()
            assert f"use --from kafka://{kafka.brokers}" in result.stderr.decode()
