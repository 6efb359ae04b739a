"""Real consumers, of confluent-kafka."""

import contextlib
from collections.abc import Iterable

from confluent_kafka import Consumer, Message, TopicPartition

from fixtures import Cluster, until
from size.partitions import Partition

PATIENCE = 120


def consumer(cluster: Cluster, group: str = "unused", settings: dict | None = None) -> contextlib.closing[Consumer]:
    defaults = {
        "bootstrap.servers": cluster.brokers,
        "group.id": group,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "log_level": 0,
    }
    return contextlib.closing(Consumer(defaults | (settings or {})))


def assign(reader: Consumer, partitions: Iterable[Partition]) -> None:
    reader.assign([TopicPartition(partition.topic, partition.number, 0) for partition in partitions])


def receive(reader: Consumer, count: int) -> list[Message]:
    messages = []

    def has_all() -> bool:
        for message in reader.consume(count - len(messages), 0.1):
            assert not message.error(), message.error()
            messages.append(message)
        return len(messages) == count

    until(f"{count} records arrive", has_all, PATIENCE, interval=0)
    return messages
