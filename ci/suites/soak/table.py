"""A table in a compacted topic, and its writer's own copy."""

import random
import threading

from confluent_kafka import OFFSET_BEGINNING

from soak.kafka_clients import Clients, raise_error

TABLE = "table"
KEYS = 1000


class Table:
    def __init__(self, clients: Clients):
        self.clients = clients
        self.producer = clients.idempotent_producer()
        self.random = random.Random(0)
        self.lock = threading.Lock()

        # A deleted key has the value None.
        self.written: dict[bytes, bytes | None] = {}
        self.updates = 0
        # What the last comparison found to be removed.
        self.removed_records = 0
        self.removed_keys = 0

        # Half of the keys never change again, and must survive each compaction and relocation.
        self._write(list(range(2 * KEYS)))

    def write_batch(self) -> None:
        self._write(self.random.choices(range(KEYS), k=10))

    def _write(self, numbers: list[int]) -> None:
        with self.lock:
            for update, number in enumerate(numbers, self.updates):
                key = b"key-%d" % number
                is_tombstone = self.random.random() < 0.2
                value = None if is_tombstone else b"update-%d" % update
                self.producer.produce(TABLE, value, key, on_delivery=raise_error)
                self.written[key] = value

            unacknowledged = self.producer.flush(self.clients.recovery_seconds)
            assert unacknowledged == 0
            self.updates += len(numbers)

    def compare(self) -> None:
        """Pauses the writer, and rebuilds the table from the topic."""
        with self.lock:
            stored = {}
            records = 0
            for message in self.clients.read_to_end(TABLE, [OFFSET_BEGINNING for _ in self.clients.partitions]):
                stored[message.key()] = message.value()
                records += 1

            for key in stored.keys() | self.written.keys():
                assert stored.get(key) == self.written.get(key), f"the table differs at {key}"
            self.removed_records = self.updates - records
            self.removed_keys = len(self.written) - len(stored)
