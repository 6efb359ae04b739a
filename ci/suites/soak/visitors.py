"""Short-lived clients, like those of scripts and serverless functions."""

import contextlib
import time

from confluent_kafka import KafkaException

from fixtures import SeedlogCluster
from soak.kafka_clients import Clients, poll_for, raise_error

TOPIC = "visits"
GROUPS = 50


class Visitors:
    """On each visit, a new producer writes the number of the visit, and a new member of a group reads up to it."""

    def __init__(self, cluster: SeedlogCluster, clients: Clients):
        cluster.seedlog("topic", "create", TOPIC)
        self.clients = clients
        self.count = 0
        self.committed = [0 for _ in range(GROUPS)]

    def visit(self) -> None:
        with contextlib.closing(self.clients.idempotent_producer()) as producer:
            producer.produce(TOPIC, str(self.count), on_delivery=raise_error)
            assert producer.flush(self.clients.recovery_seconds) == 0
        self._read(self.count % GROUPS)
        self.count += 1

    def _read(self, group: int) -> None:
        deadline = time.monotonic() + self.clients.recovery_seconds
        with contextlib.closing(self.clients.consumer(f"visitors-{group}")) as consumer:
            consumer.subscribe([TOPIC])
            offset = -1
            while offset < self.count:
                assert time.monotonic() < deadline, f"visit {self.count} cannot read its record"
                for message in poll_for(consumer, 0.2):
                    offset = message.offset()
                    assert int(message.value()) == offset, f"a visit is missing or repeated at offset {offset}"
                    assert offset >= self.committed[group], f"visitors-{group} has lost its committed offset"

            # An incident may fail the commit. The next member then reads these records again.
            with contextlib.suppress(KafkaException):
                [partition] = consumer.commit(asynchronous=False)
                raise_error(partition.error)
                self.committed[group] = partition.offset
