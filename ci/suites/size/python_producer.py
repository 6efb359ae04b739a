"""Writes each line of stdin as a record, and prints its offset. The arguments are LIBRARY BROKERS TOPIC."""

import asyncio
import sys

from aiokafka import AIOKafkaProducer
from kafka import KafkaProducer


def with_kafka_python(brokers: str, topic: str) -> None:
    producer = KafkaProducer(bootstrap_servers=brokers.split(","))
    for line in sys.stdin.buffer:
        print(producer.send(topic, line).get().offset, flush=True)


async def with_aiokafka(brokers: str, topic: str) -> None:
    async with AIOKafkaProducer(bootstrap_servers=brokers) as producer:
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            written = await producer.send_and_wait(topic, line)
            print(written.offset, flush=True)


if sys.argv[1] == "aiokafka":
    asyncio.run(with_aiokafka(*sys.argv[2:]))
else:
    with_kafka_python(*sys.argv[2:])
