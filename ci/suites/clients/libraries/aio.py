"""aiokafka, with the functions of confluent.py."""

import asyncio
import contextlib
import functools
from collections.abc import Mapping

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.helpers import create_ssl_context

from .common import FETCH_WAIT_MS, POLL_SECONDS, SECONDS_MAX, Record
from .kafka_python import SASL


def blocking(function):
    @functools.wraps(function)
    def run(*arguments, **keywords):
        return asyncio.run(asyncio.wait_for(function(*arguments, **keywords), SECONDS_MAX))

    return run


@contextlib.asynccontextmanager
async def started(client):
    """Unlike the client's own `async with`, this also stops a client that fails to start."""
    try:
        await client.start()
        yield client
    finally:
        await client.stop()


def tls(ca: str, cert: str, key: str) -> dict:
    return {"security_protocol": "SSL", "ssl_context": create_ssl_context(cafile=ca, certfile=cert, keyfile=key)}


def compressed(codec: str) -> dict:
    return {"compression_type": codec}


@blocking
async def write(brokers: str, topic: str, records: list[Record], settings: Mapping = {}) -> list[int]:
    async with started(AIOKafkaProducer(bootstrap_servers=brokers, **settings)) as producer:
        sent = [await producer.send(topic, it.value, it.key, None, it.timestamp_ms, list(it.headers)) for it in records]
        return [report.offset for report in await asyncio.gather(*sent)]


@blocking
async def read(brokers: str, topic: str, count: int, settings: Mapping = {}) -> dict[int, Record]:
    async with started(AIOKafkaConsumer(bootstrap_servers=brokers, **settings)) as reader:
        reader.assign([TopicPartition(topic, 0)])
        await reader.seek_to_beginning()
        messages = [await reader.getone() for _ in range(count)]
        return {it.offset: Record(it.key, it.value, tuple(it.headers), it.timestamp) for it in messages}


@blocking
async def offsets_at(brokers: str, topic: str, times_ms: list[int]) -> list[int | None]:
    partition = TopicPartition(topic, 0)
    async with started(AIOKafkaConsumer(bootstrap_servers=brokers)) as reader:
        found = [(await reader.offsets_for_times({partition: it}))[partition] for it in times_ms]
        return [it and it.offset for it in found]


@blocking
async def read_to_end(brokers: str, topic: str, isolation_level: str) -> list[bytes]:
    values = []
    partition = TopicPartition(topic, 0)
    settings = {"isolation_level": isolation_level, "fetch_max_wait_ms": FETCH_WAIT_MS}
    async with started(AIOKafkaConsumer(bootstrap_servers=brokers, **settings)) as reader:
        reader.assign([partition])
        await reader.seek_to_beginning()
        end = (await reader.end_offsets([partition]))[partition]
        while await reader.position(partition) < end:
            messages = await reader.getmany(timeout_ms=POLL_SECONDS * 1000)
            values += [message.value for message in messages.get(partition, [])]
    return values


class TransactionalProducer:
    """The client's event loop runs only during a call."""

    def __init__(self, brokers: str, transactional_id: str, settings: Mapping = {}):
        async def create() -> AIOKafkaProducer:
            return AIOKafkaProducer(bootstrap_servers=brokers, transactional_id=transactional_id, **settings)

        self.runner = asyncio.Runner()
        self.producer = self._wait(create())

    def _wait(self, call):
        return self.runner.run(asyncio.wait_for(call, SECONDS_MAX))

    def initialize(self) -> None:
        self._wait(self.producer.start())

    def begin(self) -> None:
        self._wait(self.producer.begin_transaction())

    def write(self, topic: str, value: bytes) -> None:
        self._wait(self.producer.send_and_wait(topic, value))

    def send_offset(self, group: str, topic: str, offset: int) -> None:
        self._wait(self.producer.send_offsets_to_transaction({TopicPartition(topic, 0): offset}, group))

    def commit(self) -> None:
        self._wait(self.producer.commit_transaction())

    def abort(self) -> None:
        self._wait(self.producer.abort_transaction())

    def close(self) -> None:
        with self.runner:
            self._wait(self.producer.stop())


def log_in(brokers: str) -> None:
    write(brokers, "default", [], SASL)
