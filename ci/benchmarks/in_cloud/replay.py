"""The replay of a quiet partition from a cold page cache. Its batches lie between those of a busy one."""

import time
from dataclasses import dataclass

from confluent_kafka import Consumer, TopicPartition

from beside_kafka import disk, small_batches
from beside_kafka.systems import Topic
from fixtures.cloud import READ_BYTES_PER_S, READS_PER_S

QUIET_VALUE_BYTES = 100
# The headers of a batch with one record, and of its entry in seedlog's log.
BATCH_OVERHEAD_BYTES = 150
TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class Layout:
    """Each of the `records` of the quiet partition is followed by a batch of `gap_bytes`."""

    records: int
    gap_bytes: int

    def records_per_s_max(self) -> float:
        """The better of two ways to read a shared log: each batch alone, or everything in sequence."""
        distance = QUIET_VALUE_BYTES + self.gap_bytes + 2 * BATCH_OVERHEAD_BYTES
        return max(READS_PER_S, READ_BYTES_PER_S / distance)


LAYOUTS = [Layout(records=16_000, gap_bytes=16_000), Layout(records=5000, gap_bytes=100_000)]


@dataclass(frozen=True)
class Replay:
    records_per_s: float
    first_record_seconds: float


def fill(topic: Topic, layout: Layout) -> None:
    """`topic` has two partitions, of which the first is the quiet one."""
    small_batches.fill(topic, layout.records, value_bytes=[QUIET_VALUE_BYTES, layout.gap_bytes])


def replay(topic: Topic, layout: Layout) -> Replay:
    consumer = Consumer({"bootstrap.servers": topic.brokers, "group.id": "unused", "enable.auto.commit": False})
    # This connects to the partition's leader.
    consumer.get_watermark_offsets(TopicPartition(topic.name, 0), TIMEOUT_SECONDS)
    disk.evict(topic.system.files())

    began = time.monotonic()
    consumer.assign([TopicPartition(topic.name, 0, 0)])
    records = consumer.consume(1, TIMEOUT_SECONDS)
    first_record_seconds = time.monotonic() - began
    records += consumer.consume(layout.records - 1, TIMEOUT_SECONDS)
    seconds = time.monotonic() - began
    consumer.close()

    if [record.offset() for record in records] != list(range(layout.records)):
        raise RuntimeError(f"{topic.system.name} returned {len(records)} records instead of {layout.records} in order")
    return Replay(layout.records / seconds, first_record_seconds)
