"""The gRPC load: producers, and a consumer on each node that verifies what they write."""

import collections
import contextlib
import threading
import time
from dataclasses import dataclass

from fixtures import Node, SeedlogCluster
from log.v1 import log_pb2 as pb
from seedlog import Log, LogError
from soak.supervisor import Supervisor


@dataclass
class Tally:
    """A summary of one producer's records, which takes constant memory."""

    count: int = 0
    offset_sum: int = 0

    def add(self, offset: int) -> None:
        self.count += 1
        self.offset_sum += offset


class Producer:
    def __init__(self, name: str, nodes: list[Node], batch_records: int, record_bytes: int):
        self.name = name
        self.log = Log(*(node.address for node in nodes))
        self.batch_records = batch_records
        self.record_bytes = record_bytes

        self.id = self.log.register_producer()
        self.acknowledged = Tally()
        self.end_offset = 0
        self.latencies: list[float] = []

    def write_batch(self) -> None:
        first = self.acknowledged.count
        values = [f"{self.name} {first + number} ".encode() for number in range(self.batch_records)]
        records = [pb.Record(value=value.ljust(self.record_bytes, b"x")) for value in values]

        started = time.monotonic()
        response = None
        while response is None:
            with ignoring_transient_errors():
                response = self.log.produce("default", records, producer_id=self.id, sequence=first)
        self.latencies.append(time.monotonic() - started)

        self.end_offset = response.offset + len(records)
        for offset in range(response.offset, self.end_offset):
            self.acknowledged.add(offset)


class Consumer(threading.Thread):
    """Follows the log of one node. The thread ends at the first record that is out of sequence."""

    def __init__(self, node: Node):
        super().__init__(name=node.name, daemon=True)
        self.log = Log(node.address)
        self.next_offset = 0
        self.received = collections.defaultdict(Tally)

    def run(self) -> None:
        while True:
            with ignoring_transient_errors():
                for record in self.log.tail("default", 0, self.next_offset):
                    self.check(record)

    def check(self, record: pb.Record) -> None:
        producer, sequence, _ = record.value.decode().split(" ", 2)
        assert record.offset == self.next_offset
        assert int(sequence) == self.received[producer].count, f"{producer} at offset {record.offset}"

        self.received[producer].add(record.offset)
        self.next_offset += 1


class Load:
    """Three producers send about 65 small records a second each, and one sends a large record every 2 s."""

    def __init__(self, cluster: SeedlogCluster):
        self.small = [Producer(node.name, [node], batch_records=20, record_bytes=100) for node in cluster.nodes]
        self.large = Producer("large", cluster.nodes, batch_records=1, record_bytes=256 << 10)
        self.producers = [*self.small, self.large]

        self.consumers = [Consumer(node) for node in cluster.nodes]
        for consumer in self.consumers:
            consumer.start()

    def warm_up(self) -> None:
        """Fills the nodes' caches, whose growth would otherwise look like a leak."""
        for _ in range(64):
            self.large.write_batch()

    @contextlib.contextmanager
    def producing(self, supervisor: Supervisor):
        with contextlib.ExitStack() as stack:
            for producer in self.small:
                stack.enter_context(supervisor.repeating(producer.write_batch, 0.3))
            stack.enter_context(supervisor.repeating(self.large.write_batch, 2))
            yield

    def end_offset(self) -> int:
        """The offset after the last acknowledged record."""
        return max(producer.end_offset for producer in self.producers)

    def consumed_offset(self) -> int:
        """The offset up to which all consumers have read."""
        assert all(consumer.is_alive() for consumer in self.consumers), "a consumer failed: see its exception below"
        return min(consumer.next_offset for consumer in self.consumers)


@contextlib.contextmanager
def ignoring_transient_errors():
    try:
        yield
    except LogError as error:
        if not error.is_transient:
            raise
