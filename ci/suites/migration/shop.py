"""The applications that move between the clusters. The value of each order is its number."""

import contextlib
import time

from confluent_kafka import Consumer, Producer

from fixtures import until
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import PATIENCE, eventually
from fixtures.background import repeating

TOPIC = "shop.orders"
PARTITIONS = 3
TIMESTAMP = int(time.time() * 1000)


class Shop:
    def __init__(self):
        self.count = 0

    def write(self, client: ReferenceClient, count: int) -> None:
        for number in range(self.count, self.count + count):
            client.send(TOPIC, "order", str(number), partition=number % PARTITIONS)
        client.flush()
        self.count += count

    def writing(self, client: ReferenceClient):
        return repeating(lambda: self.write(client, 6), pause_seconds=0.25)

    def wait_for_more(self, count: int) -> None:
        goal = self.count + count
        eventually(f"{goal} orders are written", lambda: self.count >= goal)


class Group:
    def __init__(self, name: str):
        self.name = name
        self.seen: set[int] = set()

    def read(self, client: ReferenceClient, count: int) -> list[int]:
        """Consumes until the group has seen the first `count` orders, and commits. Returns what it has read."""
        wanted = set(range(count))
        numbers = []
        settings = {"group.id": self.name, "auto.offset.reset": "earliest", "enable.auto.offset.store": False}

        def has_all() -> bool:
            for message in consumer.consume(10_000, timeout=0.2):
                assert not message.error(), message.error()
                number = int(message.value())
                if number in wanted:
                    numbers.append(number)
                    consumer.store_offsets(message)
            self.seen.update(numbers)
            return wanted <= self.seen

        with contextlib.closing(Consumer(client.connection | settings)) as consumer:
            consumer.subscribe([TOPIC])
            with contextlib.suppress(TimeoutError):
                until("the group has all orders", has_all, seconds=90)

        missed = wanted - self.seen
        assert not missed, f"{self.name} has missed {len(missed)} orders, from {min(missed)} on"
        return numbers


def abort_a_transaction(client: ReferenceClient) -> None:
    producer = Producer(client.connection | {"transactional.id": "aborting"})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    for partition in range(PARTITIONS):
        producer.produce(TOPIC, "aborted", partition=partition)
    producer.flush(PATIENCE)
    producer.abort_transaction(PATIENCE)


def write(client: ReferenceClient, topic: str, *values: str | None) -> None:
    """Equal values give equal records, in any cluster."""
    for value in values:
        client.send(topic, "key", value, partition=0, timestamp=TIMESTAMP)
    client.flush()


def recreate_topic(client: ReferenceClient, topic: str) -> None:
    client.admin.delete_topics([topic])[topic].result()
    client.create_topic(topic, 1)
