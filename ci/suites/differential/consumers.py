"""Each tested client reads a topic of history.py, from START_OFFSETS to the last record of each partition."""

import functools
import json
from collections.abc import Callable
from pathlib import Path

import aiokafka
import confluent_kafka
import kafka

from fixtures import need, until
from fixtures.apps.drivers import LIBRARIES, Library
from fixtures.apps.process import Process
from fixtures.compaction import UPDATE_FORMAT, Update, parse_updates
from fixtures.java import class_path, compile_java, java_command
from fixtures.libraries import aio, confluent, kafka_python
from fixtures.libraries.kcat import kcat
from fixtures.topics import unique_name

from .history import LAST_OFFSET, START_OFFSETS
from .system import System


def is_complete(updates: list[Update]) -> bool:
    return {update.partition for update in updates if update.offset == LAST_OFFSET} == set(START_OFFSETS)


def decoded(partition: int, offset: int, key: bytes, value: bytes | None) -> Update:
    return Update(partition, offset, key.decode(), (value or b"").decode())


def read_with_confluent(system: System, topic: str) -> list[Update]:
    updates = []
    with confluent.consumer(system.cluster.brokers, {"check.crcs": True, "enable.auto.commit": False}) as consumer:
        consumer.assign([confluent_kafka.TopicPartition(topic, *start) for start in START_OFFSETS.items()])
        while not is_complete(updates):
            message = confluent.poll(consumer)
            updates.append(decoded(message.partition(), message.offset(), message.key(), message.value()))
    return updates


def seek_to_start_offsets(consumer, partition_class: type, topic: str) -> None:
    partitions = [partition_class(topic, number) for number in START_OFFSETS]
    consumer.assign(partitions)
    for partition in partitions:
        consumer.seek(partition, START_OFFSETS[partition.partition])


def read_with_kafka_python(system: System, topic: str) -> list[Update]:
    updates = []
    with kafka_python.consumer(system.cluster.brokers) as consumer:
        seek_to_start_offsets(consumer, kafka.TopicPartition, topic)
        while not is_complete(updates):
            message = next(consumer)
            updates.append(decoded(message.partition, message.offset, message.key, message.value))
    return updates


@aio.blocking
async def read_with_aiokafka(system: System, topic: str) -> list[Update]:
    updates = []
    async with aio.started(aiokafka.AIOKafkaConsumer(bootstrap_servers=system.cluster.brokers)) as consumer:
        seek_to_start_offsets(consumer, aiokafka.TopicPartition, topic)
        while not is_complete(updates):
            message = await consumer.getone()
            updates.append(decoded(message.partition, message.offset, message.key, message.value))
    return updates


def read_with_kcat(system: System, topic: str) -> list[Update]:
    need("kcat")
    options = ["-C", "-e", "-t", topic, "-f", UPDATE_FORMAT, "-X", "fetch.wait.max.ms=10"]
    updates = []
    for partition, offset in START_OFFSETS.items():
        output = kcat(system.cluster.brokers, *options, f"-p{partition}", f"-o{offset}")
        updates += parse_updates(output.decode())
    return updates


def read_with_java(system: System, topic: str) -> list[Update]:
    classes = compile_java(class_path("kafka"), Path(__file__).with_name("ReadUpdates.java"))
    command = java_command(classes, "ReadUpdates", system.cluster.brokers)
    return read_in_group(system, topic, command, lambda line: parse_updates(line)[0])


def read_with_driver(library: Library, system: System, topic: str) -> list[Update]:
    command = [*library.build(library.name), system.cluster.brokers, "consume"]
    return read_in_group(system, topic, command, lambda line: Update(**json.loads(line)))


def read_in_group(system: System, topic: str, command: list, parse: Callable[[str], Update]) -> list[Update]:
    """Runs `COMMAND TOPIC GROUP` for a new group that has committed the start offsets."""
    group = unique_name(topic)
    offsets = [{"partition_index": number, "committed_offset": offset} for number, offset in START_OFFSETS.items()]
    system.call("OffsetCommit", group_id=group, topics=[{"name": topic, "partitions": offsets}])
    consumer = Process([*command, topic, group], system.cluster.directory / group)

    def updates_if_complete() -> list[Update] | None:
        updates = list(map(parse, consumer.lines()))
        return updates if is_complete(updates) else None

    try:
        return until(f"{consumer.output_file} has the last records", updates_if_complete)
    finally:
        consumer.kill()


CONSUMERS = {
    "confluent-kafka": read_with_confluent,
    "kafka-python": read_with_kafka_python,
    "aiokafka": read_with_aiokafka,
    "kcat": read_with_kcat,
    "java": read_with_java,
    **{library.name: functools.partial(read_with_driver, library) for library in LIBRARIES},
}
