"""Fills a topic as a slow producer would over hours: one record in each batch, and the partitions in turn.

A client library would be too slow for this, and would choose its own order.
"""

import contextlib
import random

from fixtures.raw.connection import TIMEOUT_MS, Request
from fixtures.raw.protocol import connect
from fixtures.raw.records import batch

from .client import KIB, check_length
from .systems import Topic

REQUESTS_IN_FLIGHT = 50
ACKS_LEADER = 1
ACKS_ALL = -1


def fill(topic: Topic, records_per_partition: int, value_bytes: list[int] | None = None) -> None:
    """`records_per_partition` must be a multiple of REQUESTS_IN_FLIGHT. `value_bytes` has the size of the records in
    each partition, by default 1 KiB."""
    sizes = value_bytes or [KIB] * topic.partitions
    batches = [batch(random.randbytes(size)) for size in sizes]
    with contextlib.ExitStack() as stack:
        requests = {}
        for node, partitions in topic.leaders().items():
            connection = stack.enter_context(connect(node))
            stream = stack.enter_context(connection.makefile("rwb"))
            # Kafka handles one request of a connection at a time, so only the last one waits for the followers.
            requests[stream] = produce_request(topic, partitions, batches, ACKS_LEADER) * (REQUESTS_IN_FLIGHT - 1)
            requests[stream] += produce_request(topic, partitions, batches, ACKS_ALL)

        for _ in range(records_per_partition // REQUESTS_IN_FLIGHT):
            for stream, data in requests.items():
                stream.write(data)
                stream.flush()
            for stream in requests:
                for _ in range(REQUESTS_IN_FLIGHT):
                    stream.read(int.from_bytes(stream.read(4)))
    check_length(topic, records_per_partition * topic.partitions)


def produce_request(topic: Topic, partitions: list[int], batches: list[bytes], acks: int) -> bytes:
    data = [{"index": partition, "records": batches[partition]} for partition in partitions]
    topics = [{"name": topic.name, "partition_data": data}]
    return Request("Produce", 3, transactional_id=None, acks=acks, timeout_ms=TIMEOUT_MS, topic_data=topics).frame
