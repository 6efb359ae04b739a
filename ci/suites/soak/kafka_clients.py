"""Clients of confluent-kafka with the settings that all Kafka loads share."""

import contextlib
import logging
import time
from collections.abc import Iterator, Mapping

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from fixtures import SeedlogCluster

# A writer pauses while so many of its records are unacknowledged.
BACKLOG_RECORDS_MAX = 5000

CONNECTION = {"socket.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 5000, "reconnect.backoff.max.ms": 1000}
PRODUCER = {"enable.idempotence": True, "request.timeout.ms": 5000}
CONSUMER = {
    "isolation.level": "read_committed",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "check.crcs": True,
    "session.timeout.ms": 10_000,
    "heartbeat.interval.ms": 1000,
}


class Clients:
    """Creates clients, which write their logs to kafka-clients.log.

    `partitions` is the size of the topics of the pipeline and the table. A client may make no progress for up to
    `recovery_seconds`, which must cover a fault and several of the client's timeouts.
    """

    def __init__(
        self, cluster: SeedlogCluster, partitions: int, recovery_seconds: float, login: Mapping[str, str] = {}
    ):
        self.partitions = range(partitions)
        self.recovery_seconds = recovery_seconds

        handler = logging.FileHandler(cluster.directory / "kafka-clients.log")
        handler.setFormatter(logging.Formatter("%(asctime)s %(message)s"))
        logger = logging.Logger("kafka")
        logger.addHandler(handler)
        self.settings = CONNECTION | {"bootstrap.servers": cluster.brokers, "logger": logger, **login}

    def idempotent_producer(self) -> Producer:
        """The producer retries forever, so each failed delivery is a bug."""
        return Producer(self.settings | PRODUCER | {"message.timeout.ms": 0})

    def transactional_producer(self, name: str) -> Producer:
        return Producer(self.settings | PRODUCER | {"transactional.id": name, "transaction.timeout.ms": 30_000})

    def consumer(self, group: str, settings: dict | None = None) -> Consumer:
        return Consumer(self.settings | CONSUMER | {"group.id": group} | (settings or {}))

    def read_to_end(self, topic: str, offsets: list[int]) -> Iterator[Message]:
        """Reads each partition from its offset with a new consumer."""
        consumer = self.consumer("unused", {"enable.partition.eof": True})
        deadline = time.monotonic() + self.recovery_seconds
        unfinished = set(range(len(offsets)))

        with contextlib.closing(consumer):
            consumer.assign([TopicPartition(topic, partition, offset) for partition, offset in enumerate(offsets)])
            while unfinished:
                assert time.monotonic() < deadline, f"no end of {topic} in the partitions {unfinished}"
                message = consumer.poll(1)
                if message is None:
                    continue
                if message.error() and message.error().code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(message.partition())
                else:
                    raise_error(message.error())
                    yield message


def raise_error(error: KafkaError | None, *_) -> None:
    """Also serves as a delivery callback."""
    if error:
        raise KafkaException(error)


def poll_for(consumer: Consumer, seconds: float) -> Iterator[Message]:
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0:
        message = consumer.poll(left)
        if message is not None:
            raise_error(message.error())
            yield message
