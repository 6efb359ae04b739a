"""A consumer group whose members can be replaced one at a time, and a share group."""

import contextlib

from confluent_kafka import Consumer, ShareConsumer

from fixtures.background import repeating

GROUP = "workers"
SHARE_GROUP = "job-workers"


class Workers:
    """They read the topic `events`, and commit when they give up a partition, so they should repeat no record."""

    def __init__(self, connection: dict):
        self.connection = connection
        self.processed: list[str] = []
        self.accepted: list[str] = []

    @contextlib.contextmanager
    def member(self, protocol: str):
        """Yields the list of the events that this member has processed."""
        settings = {"group.id": GROUP, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        own = []

        def poll() -> None:
            for message in consumer.consume(1000, timeout=0.1):
                assert not message.error(), message.error()
                own.append(message.value().decode())
                self.processed.append(own[-1])

        with contextlib.closing(Consumer(self.connection | settings)) as consumer:
            consumer.subscribe(["events"])
            with repeating(poll, pause_seconds=0):
                yield own

    @contextlib.contextmanager
    def share_member(self, brokers: str, login: dict):
        def poll() -> None:
            self.accepted += [message.value().decode() for message in consumer.poll(0.1)]

        with ShareConsumer({"bootstrap.servers": brokers, "group.id": SHARE_GROUP, **login}) as consumer:
            consumer.subscribe(["events"])
            with repeating(poll, pause_seconds=0):
                yield
