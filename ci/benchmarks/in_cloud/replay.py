"""The replay of a quiet partition from a cold page cache. Its batches lie between those of a busy one."""

import time
from dataclasses import dataclass

from confluent_kafka import Consumer, TopicPartition

from beside_kafka import disk, small_batches
from beside_kafka.systems import Topic

QUIET_VALUE_BYTES = 100
TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class Layout:
    """Each of the `records` of the first partition is followed by a batch of `gap_bytes` in each of the `others`."""

    title: str
    records: int
    gap_bytes: int
    others: int = 1


QUIET_LAYOUTS = [
    Layout("between batches of 16 kB", records=16_000, gap_bytes=16_000),
    Layout("between batches of 100 kB", records=5000, gap_bytes=100_000),
]
# seedlog's log makes no difference between topics and partitions.
EQUAL_LAYOUT = Layout("of one of 30 equal topics", records=10_000, gap_bytes=QUIET_VALUE_BYTES, others=29)


@dataclass(frozen=True)
class Replay:
    records_per_s: float
    first_record_seconds: float


def fill(topic: Topic, layout: Layout) -> None:
    small_batches.fill(topic, layout.records, value_bytes=[QUIET_VALUE_BYTES] + [layout.gap_bytes] * layout.others)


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
