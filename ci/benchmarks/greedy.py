"""The greedy applications of `ci/bench neighbours`. Each runs as a process of its own: `greedy.py KIND SETTINGS`.

SETTINGS are those of librdkafka, as JSON, with the leader as the only bootstrap server. For each line on stdin, the
process prints its totals: `bytes` that it has written or read, and `saturated` once it has taken all that it can.
"""

import contextlib
import itertools
import json
import os
import socket
import ssl
import struct
import sys
import threading
import time
from collections import Counter

from confluent_kafka import Consumer, Producer, TopicPartition

from fixtures.raw.batches import batch
from fixtures.raw.protocol import DISCONNECTED, ask, succeeded
from fixtures.raw.sasl import PLAIN, log_in

TOPIC = "greedy"
PARTITIONS = 100
CLIENT_ID = "greedy"
# The pause of Kafka's clients before they try again.
RETRY_SECONDS = 0.1
RECORD = os.urandom(100_000)
# How much a backfill or a replay transfers before its measurement begins.
WARM_UP_BYTES = 20 << 20

totals = Counter()
numbers = itertools.count(1)


def connect(settings: dict) -> socket.socket:
    host, port = settings["bootstrap.servers"].split(":")
    connection = socket.create_connection((host, int(port)))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if "sasl.username" not in settings:
        return connection
    tls = ssl.create_default_context(cafile=settings["ssl.ca.location"])
    connection = tls.wrap_socket(connection, server_hostname=host)
    return log_in(connection, PLAIN, settings["sasl.username"], settings["sasl.password"])


def note_refusal() -> None:
    totals["saturated"] = 1
    time.sleep(RETRY_SECONDS)


def note_transfer(size: int) -> None:
    totals["bytes"] += size
    totals["saturated"] = int(totals["bytes"] > WARM_UP_BYTES)


def first_batch_of(producer_id: int) -> bytes:
    return batch(producer_id=producer_id, producer_epoch=0, base_sequence=0)


def produce(connection: socket.socket, partition_data: list[dict]) -> bool:
    topics = [{"name": TOPIC, "partition_data": partition_data}]
    return succeeded(ask(connection, "Produce", 3, acks=-1, topic_data=topics))


def short_jobs(settings: dict) -> None:
    """Each job gets a producer id, writes to all partitions, and closes its connection."""
    while True:
        with connect(settings) as connection:
            response = ask(connection, "InitProducerId", 1, transactional_id=None, transaction_timeout_ms=60_000)
            records = succeeded(response) and first_batch_of(response["producer_id"])
            if not (records and produce(connection, [{"index": n, "records": records} for n in range(PARTITIONS)])):
                note_refusal()


def invented_ids(settings: dict) -> None:
    """Each request has 1,000 batches with producer ids that were never registered."""
    while True:
        with connect(settings) as connection:
            if not produce(connection, [{"index": 0, "records": first_batch_of(next(numbers))} for _ in range(1000)]):
                note_refusal()


def abandoned_ids(settings: dict) -> None:
    """Creates transactional ids without end. The node evicts them instead of refusing new ones."""
    with connect(settings) as connection:
        for number in numbers:
            ask(connection, "InitProducerId", 1, transactional_id=f"greedy-{number}", transaction_timeout_ms=60_000)
            totals["saturated"] = int(number > 16_000)


def stalled_requests(settings: dict) -> None:
    """Announces a request of 8 MiB, and sends only its header."""
    header = struct.pack(">ihhih", 8 << 20, 3, 1, 1, len(CLIENT_ID)) + CLIENT_ID.encode()
    while True:
        with connect(settings) as connection, contextlib.suppress(OSError):
            connection.sendall(header)
            connection.recv(1)
        note_refusal()


def leaked_connections(settings: dict) -> None:
    """Opens connections without end, and keeps those that the node admits."""
    kept = []
    while True:
        connection = connect(settings)
        if ask(connection, "Metadata", 1, topics=[]) == DISCONNECTED:
            connection.close()
            note_refusal()
        else:
            kept.append(connection)


def backfill(settings: dict) -> None:
    """Writes records of 100 kB as fast as it can."""

    def note_delivery(error, message) -> None:
        if not error:
            note_transfer(len(message))

    producer = Producer(settings | {"queue.buffering.max.kbytes": 32 << 10, "on_delivery": note_delivery})
    for number in numbers:
        try:
            producer.produce(TOPIC, RECORD, partition=number % 8)
            producer.poll(0)
        except BufferError:
            producer.poll(1)


def replay(settings: dict) -> None:
    """Reads 160 MB again and again, as fast as it can."""
    count = 1600
    producer = Producer(settings)
    for number in range(count):
        producer.produce(TOPIC, RECORD, partition=number % 8)
    assert producer.flush(120) == 0

    consumer = Consumer(settings | {"group.id": "greedy", "enable.auto.commit": False, "fetch.queue.backoff.ms": 1})
    while True:
        consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in range(8)])
        for _ in range(count):
            note_transfer(len(consumer.poll()))


# The function of each kind, and the number of threads that run it.
KINDS = {
    "short-jobs": (short_jobs, 4),
    "invented-ids": (invented_ids, 1),
    "abandoned-ids": (abandoned_ids, 8),
    "stalled-requests": (stalled_requests, 40),
    "leaked-connections": (leaked_connections, 1),
    "backfill": (backfill, 4),
    "replay": (replay, 1),
}


def exit_after_error(failure: threading.ExceptHookArgs) -> None:
    threading.__excepthook__(failure)
    os._exit(1)


def main(kind: str, settings: str) -> None:
    # A real neighbour has a machine of its own.
    os.nice(19)
    threading.excepthook = exit_after_error
    work, thread_count = KINDS[kind]
    for _ in range(thread_count):
        threading.Thread(target=work, args=[json.loads(settings)], daemon=True).start()
    for _ in sys.stdin:
        print(json.dumps(totals), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
