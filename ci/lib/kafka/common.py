"""What the tests share: a cluster, new topics, and the form of a record."""

import contextlib
import functools
import itertools
import socket
import struct
from typing import NamedTuple

from nodes import Cluster

# The position of a codec is its number in a batch.
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
# How long a test waits for a client. The clients' own limits are longer, so a client that only tries again fails.
SECONDS_MAX = 20
# What runs until the last test has ended.
RUNNING = contextlib.ExitStack()
# An election can make a producer without idempotence write twice. With this flag, a busy machine causes none.
NO_ELECTIONS = "--heartbeat-ms=500"

topic_numbers = itertools.count()


class Record(NamedTuple):
    key: bytes | None = None
    value: bytes | None = b"value"
    headers: tuple[tuple[str, bytes | None], ...] = ()
    timestamp_ms: int = 1_700_000_000_000


@functools.cache
def cluster() -> Cluster:
    return RUNNING.enter_context(Cluster(3, [NO_ELECTIONS]))


def new_name() -> str:
    return f"topic-{next(topic_numbers)}"


def new_topic() -> str:
    name = new_name()
    cluster().nodes[0].http(f"/v1/topics/{name}", {}, "PUT")
    return name


def described(topic: str) -> dict:
    return cluster().nodes[0].http(f"/v1/topics/{topic}")


def stored_codecs(topic: str) -> set[str]:
    """The codecs of the batches of partition 0. No client tells them, so the function sends Fetch 4 itself."""
    name = struct.pack(">ih", 1, len(topic)) + topic.encode()
    request = (
        struct.pack(">hhih iiiib", 1, 4, 0, -1, -1, 0, 0, 1 << 20, 0) + name + struct.pack(">iiqi", 1, 0, 0, 1 << 20)
    )
    with socket.create_connection(("127.0.0.1", cluster().nodes[0].port), SECONDS_MAX) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        reader = connection.makefile("rb")
        response = reader.read(int.from_bytes(reader.read(4)))
    # The fields after the topic's name have 34 bytes. The length of a batch counts from its byte 12.
    batches, codecs = response[8 + len(name) + 34 :], set()
    while batches:
        codecs.add(CODECS[batches[22] & 7])
        batches = batches[12 + int.from_bytes(batches[8:12]) :]
    return codecs
