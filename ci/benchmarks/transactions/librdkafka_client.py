"""A client as __main__.py describes it. librdkafka has only the transaction protocol from before KIP-890."""

import json
import queue
import sys
import threading
import time
from collections.abc import Callable

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition

VALUE = bytes(1024)
WARM_UP_SECONDS = 1
PATIENCE = 60


class Client:
    def __init__(self, brokers: str, topic: str, partitions: int):
        self.settings = {"bootstrap.servers": brokers, "socket.nagle.disable": True, "log_level": 3}
        self.topic = topic
        self.partitions = range(partitions)
        self.arrivals = queue.SimpleQueue()

        self.producer = Producer(self.settings | {"transactional.id": topic})
        self.producer.init_transactions(PATIENCE)

    def write(self) -> None:
        self.producer.begin_transaction()
        for partition in self.partitions:
            self.producer.produce(self.topic, VALUE, partition=partition)

    def transact(self) -> None:
        self.write()
        self.producer.commit_transaction(PATIENCE)

    def start_reader(self) -> None:
        """Begins at the end of the uncommitted records: Kafka may not yet have marked the last transaction."""
        settings = self.settings | {"group.id": self.topic, "enable.auto.commit": False}
        probe = Consumer(settings | {"isolation.level": "read_uncommitted"})
        queries = [TopicPartition(self.topic, partition, OFFSET_END) for partition in self.partitions]
        ends = probe.offsets_for_times(queries, PATIENCE)
        probe.close()

        reader = Consumer(settings | {"isolation.level": "read_committed"})
        reader.assign(ends)
        threading.Thread(target=self.read, args=[reader], daemon=True).start()

    def read(self, reader: Consumer) -> None:
        while True:
            if error := reader.poll().error():
                raise KafkaException(error)
            self.arrivals.put(time.monotonic())

    def visible_ms(self) -> float:
        self.write()
        self.producer.flush(PATIENCE)
        called = time.monotonic()
        self.producer.commit_transaction(PATIENCE)
        arrived = max(self.arrivals.get(timeout=PATIENCE) for _ in self.partitions)
        return (arrived - called) * 1000


def repeat(seconds: float, action: Callable) -> list:
    results = []
    deadline = time.monotonic() + seconds
    while len(results) < 2 or time.monotonic() < deadline:
        results.append(action())
    return results


def main(brokers: str, topic: str, partitions: str, seconds: str) -> None:
    client = Client(brokers, topic, int(partitions))
    repeat(WARM_UP_SECONDS, client.transact)
    began = time.monotonic()
    count = len(repeat(float(seconds), client.transact))
    rate = count / (time.monotonic() - began)

    client.start_reader()
    repeat(WARM_UP_SECONDS, client.visible_ms)
    print(json.dumps({"rate": rate, "visible_ms": repeat(float(seconds), client.visible_ms)}))


main(*sys.argv[1:])
