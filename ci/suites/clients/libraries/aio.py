"""aiokafka, with the functions of confluent.py."""

import asyncio
import contextlib
import functools

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.helpers import create_ssl_context

from .common import SECONDS_MAX, Record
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
async def write(brokers: str, topic: str, records: list[Record], settings: dict = {}) -> list[int]:
    async with started(AIOKafkaProducer(bootstrap_servers=brokers, **settings)) as producer:
        sent = [await producer.send(topic, it.value, it.key, None, it.timestamp_ms, list(it.headers)) for it in records]
        return [report.offset for report in await asyncio.gather(*sent)]


@blocking
async def read(brokers: str, topic: str, count: int, settings: dict = {}) -> dict[int, Record]:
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


def begin_transactions(brokers: str) -> None:
    write(brokers, "default", [], {"transactional_id": "t"})


def log_in(brokers: str) -> None:
    write(brokers, "default", [], SASL)
