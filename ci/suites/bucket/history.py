"""Writes a long history with Kafka's protocol, and reads it back with two client libraries."""

import contextlib
import random
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from fixtures import Cluster, run
from fixtures.java import class_path, compile_java, java_command

VALUE_BYTES = 16 << 10
TRANSACTION_RECORDS = 2000
# Every tenth transaction is aborted.
ABORT_EVERY = 10
PATIENCE_SECONDS = 300


class Checksum(NamedTuple):
    partition: int
    offset: int
    value_crc: int


class HistoryWriter:
    """A transactional producer. `committed` has the records at the offsets that were acknowledged."""

    def __init__(self, cluster: Cluster, topic: str, partitions: int):
        self.topic = topic
        self.partitions = partitions
        self.committed: set[Checksum] = set()
        self.transactions = 0
        self.noise = random.Random(1).randbytes(1 << 20)
        settings = {"transactional.id": topic, "transaction.timeout.ms": PATIENCE_SECONDS * 1000, "linger.ms": 100}
        self.producer = Producer({"bootstrap.servers": cluster.brokers, "log_level": 0, **settings})
        retry(self.producer.init_transactions)

    @property
    def committed_bytes(self) -> int:
        return len(self.committed) * VALUE_BYTES

    def write_until(self, committed_bytes: int) -> None:
        while self.committed_bytes < committed_bytes:
            self.write_transaction()

    def write_transaction(self) -> None:
        self.transactions += 1
        acknowledged: list[Checksum] = []

        def note(error: KafkaError | None, message: Message) -> None:
            if not error:
                acknowledged.append(checksum_of(message))

        try:
            self.producer.begin_transaction()
            for number in range(TRANSACTION_RECORDS):
                start = random.randrange(len(self.noise) - VALUE_BYTES)
                value = self.noise[start : start + VALUE_BYTES]
                self.producer.produce(self.topic, value, partition=number % self.partitions, on_delivery=note)
            self.producer.flush()
            if self.transactions % ABORT_EVERY:
                retry(self.producer.commit_transaction)
                assert len(acknowledged) == TRANSACTION_RECORDS
                self.committed.update(acknowledged)
                return
        except KafkaException as exception:
            if not exception.args[0].txn_requires_abort():
                raise
        retry(self.producer.abort_transaction)


def retry(call: Callable[[float], None]) -> None:
    while True:
        try:
            return call(PATIENCE_SECONDS)
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise


def checksum_of(message: Message) -> Checksum:
    return Checksum(message.partition(), message.offset(), zlib.crc32(message.value()))


def read_with_librdkafka(cluster: Cluster, topic: str) -> list[Checksum]:
    settings = {"bootstrap.servers": cluster.brokers, "group.id": "unused", "enable.auto.commit": False}
    settings |= {"enable.partition.eof": True, "check.crcs": True, "auto.offset.reset": "error", "log_level": 0}
    # By default, the library pauses for a second whenever its queue is full.
    settings |= {"fetch.queue.backoff.ms": 10}
    with contextlib.closing(Consumer(settings | {"isolation.level": "read_committed"})) as consumer:
        unfinished = set(consumer.list_topics(topic, PATIENCE_SECONDS).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in unfinished])
        found = []
        while unfinished:
            message = consumer.poll(PATIENCE_SECONDS)
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                unfinished.discard(message.partition())
            else:
                found.append(checksum_of(message))
    return found


def read_with_java(cluster: Cluster, topic: str) -> list[Checksum]:
    classes = compile_java(class_path("kafka"), Path(__file__).with_name("PrintChecksums.java"))
    output = run(*java_command(classes, "PrintChecksums", cluster.brokers, topic), timeout=900)
    return [Checksum(*map(int, line.split())) for line in output.splitlines()]


def assert_same_records(found: list[Checksum], expected: set[Checksum]) -> None:
    """Each record must come once, and in the order of its partition."""
    is_same = sorted(found, key=lambda it: it.partition) == sorted(expected)
    # Comparing the lists in the assertion would print them.
    assert is_same, f"{len(found)} of {len(expected)} records; these differ: {sorted(expected ^ set(found))[:10]}"
