"""A member of a group, with one of the three libraries. groups.py describes the arguments and the output."""

import asyncio
import contextlib
import os
import signal
import sys

client, brokers, group, topic, session_ms, *further = sys.argv[1:]
asked = set()
for number in signal.SIGTERM, signal.SIGUSR1:
    signal.signal(number, lambda number, _: asked.add(number))
PYTHON = {
    "bootstrap_servers": brokers.split(","), "group_id": group, "auto_offset_reset": "earliest",
    "enable_auto_commit": False, "session_timeout_ms": int(session_ms), "heartbeat_interval_ms": 500,
}  # fmt: skip


@contextlib.contextmanager
def processed(places: list[tuple[int, int]]):
    """The `with` statement commits these records."""
    print("".join(f"{partition} {offset}\n" for partition, offset in places), end="", flush=True)
    is_late = signal.SIGUSR1 in asked
    if is_late:
        asked.remove(signal.SIGUSR1)
        os.kill(os.getpid(), signal.SIGSTOP)
    try:
        yield
    except Exception as error:
        print("refused" if is_late else "failed", repr(error)[:100], flush=True)


def confluent() -> None:
    from confluent_kafka import Consumer

    settings = {name.replace("_", "."): value for name, value in PYTHON.items()} | {"bootstrap.servers": brokers}
    with contextlib.closing(Consumer(settings | dict(setting.split("=") for setting in further))) as reader:
        reader.subscribe([topic])
        while signal.SIGTERM not in asked:
            if places := [(it.partition(), it.offset()) for it in reader.consume(500, 0.1) if not it.error()]:
                with processed(places):
                    reader.commit(asynchronous=False)


def kafka_python() -> None:
    from kafka import KafkaConsumer

    with contextlib.closing(KafkaConsumer(topic, **PYTHON)) as reader:
        while signal.SIGTERM not in asked:
            # This client loses the answer to a join that comes between two polls, so a poll outlasts a rebalance.
            if places := [(it.partition, it.offset) for records in reader.poll(8000).values() for it in records]:
                with processed(places):
                    reader.commit()


async def aiokafka() -> None:
    from aiokafka import AIOKafkaConsumer

    async with AIOKafkaConsumer(topic, **PYTHON) as reader:
        while signal.SIGTERM not in asked:
            polled = await reader.getmany(timeout_ms=100)
            if places := [(it.partition, it.offset) for records in polled.values() for it in records]:
                with processed(places):
                    await reader.commit()


{"confluent-kafka": confluent, "kafka-python": kafka_python, "aiokafka": lambda: asyncio.run(aiokafka())}[client]()
