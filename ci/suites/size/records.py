"""Writes and reads record batches with raw requests."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

# Unlike kafka-python, aiokafka computes checksums in C.
from aiokafka.record.default_records import DefaultRecordBatchBuilder
from aiokafka.record.memory_records import MemoryRecords

from fixtures import Node
from size.connection import TIMEOUT_MS, Request, call, call_all, checked
from size.partitions import Offsets, Partition, by_topic

NO_PRODUCER = -1


def batch(
    *values: bytes,
    producer: int = NO_PRODUCER,
    sequence: int = 0,
    timestamp: int | None = None,
    is_transactional: bool = False,
) -> bytes:
    is_idempotent = producer != NO_PRODUCER
    builder = DefaultRecordBatchBuilder(
        magic=2,
        compression_type=0,
        is_transactional=is_transactional,
        producer_id=producer,
        producer_epoch=0 if is_idempotent else -1,
        base_sequence=sequence if is_idempotent else -1,
        batch_size=1 << 30,
    )
    for offset, value in enumerate(values):
        builder.append(offset, timestamp, None, value, [])
    return bytes(builder.build())


def produce_request(partitions: Iterable[Partition], records: bytes, transactional_id: str | None = None) -> Request:
    """Appends the same batch to each of the partitions."""
    topics = by_topic(partitions, lambda partition: {"index": partition.number, "records": records}, "partition_data")
    return Request("Produce", 3, transactional_id=transactional_id, acks=-1, timeout_ms=TIMEOUT_MS, topic_data=topics)


def produced_offsets(response) -> Offsets:
    return {
        Partition(topic.name, result.index): checked(result).base_offset
        for topic in response.responses
        for result in topic.partition_responses
    }


def produce_all(node: Node, requests: Iterable[Request], in_flight: int = 4) -> list[Offsets]:
    return [produced_offsets(response) for response in call_all(node, requests, in_flight)]


def produce(node: Node, partitions: Iterable[Partition], records: bytes) -> Offsets:
    return produced_offsets(call(node, produce_request(partitions, records)))


@dataclass(frozen=True)
class FirstWrite:
    """The first request of an idempotent producer, and the offsets that it got."""

    producer: int
    request: Request
    offsets: Offsets


def add_producers(node: Node, targets: Sequence[Sequence[Partition]], in_flight: int = 4) -> list[FirstWrite]:
    """Registers a producer for each element of `targets`. It writes one record to each of these partitions."""
    registration = Request("InitProducerId", 0, transactional_id=None, transaction_timeout_ms=0)
    producers = [checked(response).producer_id for response in call_all(node, [registration] * len(targets), in_flight)]

    requests = [
        produce_request(target, batch(b"x", producer=producer))
        for producer, target in zip(producers, targets, strict=True)
    ]
    return list(map(FirstWrite, producers, requests, produce_all(node, requests, in_flight)))


def assert_retries_are_recognized(node: Node, writes: Iterable[FirstWrite]) -> None:
    for write in writes:
        duplicates = len(produced_offsets(call(node, write.request)).items() - write.offsets.items())
        assert duplicates == 0, f"{duplicates} batches of producer {write.producer} were appended again"


def fetch_request(partition: Partition, offset: int, max_bytes: int = 1 << 20) -> Request:
    """A leader does not redirect this version of the request to a follower."""
    position = {"partition": partition.number, "fetch_offset": offset, "partition_max_bytes": max_bytes}
    topics = [{"topic": partition.topic, "partitions": [position]}]
    return Request("Fetch", 4, replica_id=-1, max_wait_ms=0, min_bytes=0, max_bytes=max_bytes, topics=topics)


def fetched_records(response) -> list:
    batches = MemoryRecords(bytes(checked(response.responses[0].partitions[0]).records))
    return [record for fetched in iter(batches.next_batch, None) for record in fetched]


def read_values(node: Node, partition: Partition, offsets: range) -> list[bytes]:
    values = []
    while len(values) < len(offsets):
        missing = offsets[len(values) :]
        records = fetched_records(call(node, fetch_request(partition, missing.start)))
        assert records, f"no batch at offset {missing.start} of {partition}"
        values += [record.value for record in records if record.offset in missing]
    return values
