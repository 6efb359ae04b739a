"""The copy of three brokers is exact, although brokers, nodes and the mirror are killed."""

import json
import random

import pytest
from confluent_kafka import KafkaException, Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from fixtures import STABLE_LEADER, Cluster, KafkaCluster, SeedlogCluster
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import PATIENCE, eventually, wait_for_growth
from fixtures.background import repeating
from migration.clusters import ZooKeeperKafkaCluster, is_fully_replicated
from migration.mirror import Mirror, assert_same_topic, read_committed

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
PARTITIONS = 3
SETTINGS = {"log.cleaner.backoff.ms": 500, "min.insync.replicas": 2, "auto.leader.rebalance.enable": "false"}
TOPICS = {
    "codecs": {"retention.ms": "86400000"},
    "appended": {"message.timestamp.type": "LogAppendTime"},
    "transactions": {},
    "table": {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"},
}


class Writers:
    def __init__(self, kafka: Cluster):
        self.connection = {"bootstrap.servers": kafka.brokers, "log_level": 0, "linger.ms": 20}
        self.random = random.Random(0)
        self.plain = [Producer(self.connection | {"compression.type": codec, "acks": "all"}) for codec in CODECS]
        self.transactional = [self._transactional_producer(number) for number in range(2)]
        self.rounds = 0

    def _transactional_producer(self, number: int) -> Producer:
        producer = Producer(self.connection | {"transactional.id": f"writer-{number}", "compression.type": "lz4"})
        producer.init_transactions(PATIENCE)
        return producer

    def _send(self, producer: Producer, topic: str) -> None:
        for _ in range(30):
            key = f"key-{self.random.randrange(200)}"
            value = self.random.choice([None, b"", self.random.randbytes(100) * 5, self.random.randbytes(300)])
            headers = self.random.choice([None, [("trace", b"\xff"), ("trace", None)]])
            producer.produce(topic, value, key, headers=headers)

    def write(self) -> None:
        for producer in self.plain:
            for topic in "codecs", "appended", "table":
                self._send(producer, topic)
        self._write_overlapping_transactions()
        for producer in self.plain:
            assert producer.flush(PATIENCE) == 0
        self.rounds += 1

    def _write_overlapping_transactions(self) -> None:
        try:
            for producer in self.transactional:
                producer.begin_transaction()
                for topic in "transactions", "table":
                    self._send(producer, topic)
                producer.flush(PATIENCE)
            for producer in self.transactional:
                self.random.choice([producer.commit_transaction, producer.abort_transaction])(PATIENCE)
        except KafkaException:
            # The new producers abort what the old ones have left.
            self.transactional = [self._transactional_producer(number) for number in range(2)]


def copied_offsets(seedlog: SeedlogCluster) -> int:
    result = seedlog.try_seedlog("topic", "describe", "codecs", "--output=json")
    return 0 if result.returncode else sum(it["next_offset"] for it in json.loads(result.stdout)["partitions"])


def has_been_compacted(kafka: Cluster) -> bool:
    """Most of the first offsets of the table have lost their records."""
    return sum(record.offset < 500 for record in read_committed(kafka, "table").records) < 500


@pytest.fixture(params=["4.4", "2.8", "0.11"])
def kafka(request):
    is_current = request.param == "4.4"
    with KafkaCluster(3, SETTINGS) if is_current else ZooKeeperKafkaCluster(3, request.param, SETTINGS) as running:
        yield running


@pytest.fixture
def seedlog():
    with SeedlogCluster(3, [STABLE_LEADER]) as running:
        yield running


def test_both_clusters_have_the_same_committed_records_at_the_same_offsets(kafka, seedlog):
    client = ReferenceClient(kafka)
    # Old brokers have no default for the replication factor.
    topics = [NewTopic(topic, PARTITIONS, 3, config=settings) for topic, settings in TOPICS.items()]
    for response in client.admin.create_topics(topics).values():
        response.result()
    writers = Writers(kafka)
    mirror = Mirror(kafka.brokers, seedlog)

    def wait_for_progress() -> None:
        wait_for_growth("the copy grows", lambda: copied_offsets(seedlog))

    with repeating(writers.write, pause_seconds=0.1) as writing:
        eventually("Kafka has a backlog", lambda: writers.rounds >= 40 or writing.done())
        eventually("Kafka has compacted the table", lambda: has_been_compacted(kafka))
        [deleted] = client.admin.delete_records([TopicPartition("codecs", 0, 123)]).values()
        deleted.result()
        client.commit("billing", "codecs", {0: 1000, 1: 900, 2: 5})
        mirror.succeeds("--check")

        for broker in kafka.nodes:
            with mirror.running("--rate=100KiB"):
                wait_for_progress()
            with mirror.running("--rate=300KiB"):
                broker.kill()
                wait_for_progress()
                seedlog.wait_until_ready().kill()
                eventually("another node leads", seedlog.leader)
                wait_for_progress()
                wait_for_growth("the writers continue", lambda: writers.rounds)
                kafka.start()
                seedlog.start()
                eventually("all replicas are in sync", lambda: is_fully_replicated(kafka))
                wait_for_progress()

    with mirror.running():
        mirror.cut_over_when_idle()
        eventually("the mirror skips the topics", lambda: mirror.log().count("its copy is writable") == len(TOPICS))

    for topic in TOPICS:
        assert_same_topic(kafka, seedlog, topic, is_compacted=topic == "table")
    copy = ReferenceClient(seedlog)
    assert copy.committed_offsets("billing", "codecs") == {0: 1000, 1: 900, 2: 5}
    assert copy.start_offsets("codecs")[0] == 123
    for topic, settings in TOPICS.items():
        assert copy.settings(topic).items() >= settings.items()
