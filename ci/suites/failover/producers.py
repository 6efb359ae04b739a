"""The idempotent producers of test_producers.py. Each is a process that writes in bursts until it is stopped.

Record N of a producer has the value `NAME N`, and goes to the partition N % PARTITIONS. The batches are small, so that
a burst puts several requests for each partition in flight.
"""

import asyncio
import itertools
import math
import multiprocessing
import time
from collections.abc import Iterator

import aiokafka
import confluent_kafka
import kafka

TOPIC = "faults"
PARTITIONS = 4
# The bursts of all producers begin together. A producer needs BURSTS of them for its share of the records.
BURST_SECONDS = 0.1
BURSTS = 500
UNANSWERED_BURSTS_MAX = 5
# By default, a client waits 30 s or more for a node that is silent.
REQUEST_TIMEOUT_MS = 4000


class Producer(multiprocessing.Process):
    """Writes at least `share` records. `result` then has the offset of each record, and the client's errors."""

    def __init__(self, name: str, brokers: str, share: int):
        super().__init__(name=name, daemon=True)
        self.brokers = brokers
        self.share = share
        self.burst = math.ceil(share / BURSTS)
        self.offsets = {}
        self.errors = []

        # Shared with the test process.
        self.sent = multiprocessing.RawValue("q")
        self.answered = multiprocessing.RawValue("q")
        self.may_stop = multiprocessing.RawValue("q")
        self.result = multiprocessing.Queue()

    def run(self) -> None:
        CLIENTS[self.name](self)
        self.result.put((self.offsets, self.errors))

    def bursts(self) -> Iterator[list[tuple[int, bytes]]]:
        """The numbers and values of each burst. Ends when all records have their answers."""
        while self.sent.value < self.share or not self.may_stop.value:
            has_room = self.unanswered() < UNANSWERED_BURSTS_MAX * self.burst
            numbers = range(self.sent.value, self.sent.value + self.burst * has_room)
            self.sent.value = numbers.stop
            yield [(number, f"{self.name} {number}".encode()) for number in numbers]
        yield from itertools.takewhile(lambda _: self.unanswered(), itertools.repeat([]))

    def unanswered(self) -> int:
        return self.sent.value - self.answered.value

    def report(self, number: int, offset: int | None, error: object = None) -> None:
        if error:
            self.errors.append(f"record {number}: {error!r}")
        self.offsets[number] = offset
        self.answered.value = len(self.offsets)


def seconds_until_burst() -> float:
    return BURST_SECONDS - time.monotonic() % BURST_SECONDS


def with_confluent(producer: Producer) -> None:
    client = confluent_kafka.Producer(
        {
            "bootstrap.servers": producer.brokers,
            "enable.idempotence": True,
            "max.in.flight": 5,
            "log_level": 2,
            "request.timeout.ms": REQUEST_TIMEOUT_MS,
            "socket.timeout.ms": REQUEST_TIMEOUT_MS,
            "socket.connection.setup.timeout.ms": REQUEST_TIMEOUT_MS,
            "batch.num.messages": 150,
            "error_cb": lambda error: error.fatal() and producer.errors.append(repr(error)),
            "on_delivery": lambda error, it: producer.report(int(it.value().split()[1]), it.offset(), error),
        }
    )
    for burst in producer.bursts():
        for number, value in burst:
            client.produce(TOPIC, value, partition=number % PARTITIONS)
        end = time.monotonic() + seconds_until_burst()
        while (left := end - time.monotonic()) > 0.001:
            client.poll(left)
        time.sleep(max(left, 0))


def with_kafka_python(producer: Producer) -> None:
    client = kafka.KafkaProducer(
        bootstrap_servers=producer.brokers.split(","),
        enable_idempotence=True,
        max_in_flight_requests_per_connection=5,
        request_timeout_ms=REQUEST_TIMEOUT_MS,
        batch_size=256,
        linger_ms=5,
    )
    for burst in producer.bursts():
        for number, value in burst:
            future = client.send(TOPIC, value, partition=number % PARTITIONS)
            future.add_callback(lambda number, it: producer.report(number, it.offset), number)
            future.add_errback(producer.report, number, None)
        time.sleep(seconds_until_burst())
    client.close()


async def with_aiokafka(producer: Producer) -> None:
    """This client has only one request in flight."""

    def report(number: int):
        return lambda it: producer.report(number, None if it.exception() else it.result().offset, it.exception())

    settings = {
        "bootstrap_servers": producer.brokers,
        "enable_idempotence": True,
        "request_timeout_ms": REQUEST_TIMEOUT_MS,
    }
    async with aiokafka.AIOKafkaProducer(**settings, max_batch_size=1 << 16) as client:
        for burst in producer.bursts():
            for number, value in burst:
                (await client.send(TOPIC, value, partition=number % PARTITIONS)).add_done_callback(report(number))
            await asyncio.sleep(seconds_until_burst())


CLIENTS = {
    "confluent-kafka": with_confluent,
    "kafka-python": with_kafka_python,
    "aiokafka": lambda producer: asyncio.run(with_aiokafka(producer)),
}
