"""Fills a topic as a slow producer would over hours: one record in each batch, and the partitions in turn.

A client library would be too slow for this, and would choose its own order.
"""

import contextlib
import random
import socket
import struct
import time

from fixtures import wire

from .client import KIB, check_length
from .systems import Topic

REQUESTS_IN_FLIGHT = 50
ACKS_LEADER = 1
ACKS_ALL = -1


def fill(topic: Topic, records_per_partition: int, value_bytes: list[int] | None = None) -> None:
    """`records_per_partition` must be a multiple of REQUESTS_IN_FLIGHT. `value_bytes` has the size of the records in
    each partition, by default 1 KiB."""
    sizes = value_bytes or [KIB] * topic.partitions
    batches = [batch_of(random.randbytes(size)) for size in sizes]
    with contextlib.ExitStack() as stack:
        requests = {}
        for node, partitions in topic.leaders().items():
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", node.port), timeout=60))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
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
    # Produce version 3, without a client id and a transactional id.
    header = struct.pack(">hhihhhi", 0, 3, 0, -1, -1, acks, 30_000)
    data = wire.array(*(struct.pack(">i", partition) + with_length(batches[partition]) for partition in partitions))
    return with_length(header + wire.array(wire.string(topic.name) + data))


def batch_of(value: bytes) -> bytes:
    """A batch of format 2 without a producer id. Its only record has no key and no headers."""
    record = bytes(3) + varint(-1) + varint(len(value)) + value + varint(0)
    now_ms = int(time.time() * 1000)
    checked = struct.pack(">hiqqqhii", 0, 0, now_ms, now_ms, -1, -1, -1, 1) + varint(len(record)) + record
    return bytes(8) + with_length(struct.pack(">ibI", -1, 2, crc32c(checked)) + checked)


def with_length(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def varint(number: int) -> bytes:
    rest = (number << 1) ^ (number >> 63)
    encoded = []
    while rest >= 0x80:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF
