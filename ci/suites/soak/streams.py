"""Topics of numbered records, whose content follows from their position. So a reader can check each one."""

import json
import random
import time
from collections.abc import Mapping

from confluent_kafka import KafkaError, Message, TopicPartition

from fixtures import Node, SeedlogCluster
from soak.kafka_clients import BACKLOG_RECORDS_MAX, Clients, poll_for, raise_error

RECORD_BYTES = 8192
NOISE = random.Random(0).randbytes(2 * RECORD_BYTES)


def value_at(partition: int, offset: int) -> bytes:
    prefix = b"%d %d " % (partition, offset)
    start = (partition * 31 + offset) % RECORD_BYTES
    return prefix + NOISE[start : start + RECORD_BYTES - len(prefix)]


class Stream:
    """A new topic and its only writer, which fills the partitions in turn."""

    def __init__(self, cluster: SeedlogCluster, clients: Clients, topic: str, partitions: int, *settings: str):
        cluster.seedlog("topic", "create", topic, "-p", partitions, *(f"-c{setting}" for setting in settings))
        self.topic = topic
        self.partitions = range(partitions)
        self.producer = clients.idempotent_producer()
        self.next_partition = 0
        self.sent = [0 for _ in self.partitions]
        self.acknowledged = [0 for _ in self.partitions]

    def write_batch(self, records: int) -> None:
        """Sends records to the next partition, unless too many are unacknowledged."""
        self.producer.poll(0)
        if len(self.producer) > BACKLOG_RECORDS_MAX:
            self.producer.poll(0.1)
            return

        partition = self.next_partition
        self.next_partition = (partition + 1) % len(self.partitions)
        for _ in range(records):
            value = value_at(partition, self.sent[partition])
            self.producer.produce(self.topic, value, partition=partition, on_delivery=self._count)
            self.sent[partition] += 1

    def acknowledged_bytes(self) -> int:
        return sum(self.acknowledged) * RECORD_BYTES

    def _count(self, error: KafkaError | None, message: Message) -> None:
        raise_error(error)
        self.acknowledged[message.partition()] += 1


class Reader:
    """Reads a stream from its first record, and fails at one that is wrong, missing or repeated."""

    def __init__(self, clients: Clients, stream: Stream, settings: Mapping[str, object] = {}):
        self.stream = stream
        # Without the last setting, librdkafka pauses for a second whenever its queue is full.
        defaults = {"auto.offset.reset": "error", "fetch.queue.backoff.ms": 20}
        self.consumer = clients.consumer("unused", {**defaults, **settings})
        self.checked = 0
        self.rewind()

    def rewind(self) -> None:
        self.next_offsets = [0 for _ in self.stream.partitions]
        self.consumer.assign([TopicPartition(self.stream.topic, partition, 0) for partition in self.stream.partitions])

    def step(self) -> None:
        for message in poll_for(self.consumer, 0.2):
            self.check(message)

    def check(self, message: Message) -> None:
        partition = message.partition()
        offset = self.next_offsets[partition]
        place = f"{self.stream.topic}/{partition} at offset {offset}"
        assert message.offset() == offset, f"{place} is followed by the offset {message.offset()}"
        is_correct = message.value() == value_at(partition, offset)
        assert is_correct, f"a wrong record is in {place}"
        self.next_offsets[partition] += 1
        self.checked += 1

    def has_reached(self, offsets: list[int]) -> bool:
        return all(own >= wanted for own, wanted in zip(self.next_offsets, offsets, strict=True))


class RackReader(Reader):
    """Reads in the rack of `node`, which has the node's name."""

    def __init__(self, clients: Clients, stream: Stream, node: Node):
        self.node = node
        self.samples: list[bool] = []
        settings = {"client.rack": node.name, "statistics.interval.ms": 30_000, "stats_cb": self._note_statistics}
        super().__init__(clients, stream, settings)

    def share_from_rack(self) -> float:
        """How often a partition was read from `node` while another node led."""
        return sum(self.samples) / len(self.samples)

    def _note_statistics(self, text: str) -> None:
        statistics = json.loads(text)
        own = {it["nodeid"] for it in statistics["brokers"].values() if it["nodename"].endswith(f":{self.node.port}")}
        for topic in statistics["topics"].values():
            assigned = [it for it in topic["partitions"].values() if it["desired"]]
            self.samples += [it["broker"] in own for it in assigned if it["leader"] not in own]


class Replayer(Reader):
    """Reads a stream again and again, at a limited rate."""

    BYTES_PER_SECOND = 15_000_000

    def __init__(self, clients: Clients, stream: Stream):
        super().__init__(clients, stream)
        self.passes = 0
        self.end_offsets = stream.acknowledged.copy()

    def step(self) -> None:
        messages = self.consumer.consume(500, 0.2)
        for message in messages:
            raise_error(message.error())
            self.check(message)
        time.sleep(len(messages) * RECORD_BYTES / self.BYTES_PER_SECOND)

        if self.has_reached(self.end_offsets):
            self.passes += 1
            self.end_offsets = self.stream.acknowledged.copy()
            self.rewind()
