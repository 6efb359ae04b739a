"""What the number of partitions costs a single node of seedlog in CPU time. Its requests are encoded here, because a
client library would group them in its own way."""

import contextlib
import random
import socket
import struct
import time
from collections.abc import Iterable

from fixtures import SeedlogCluster, wire
from fixtures.probes import cpu_seconds
from fixtures.raw.records import batch

TOPIC = "measured"
BATCH = batch(bytes(1024))
PARTITIONS_PER_WRITE = 100
BATCHES = 200_000
SAMPLE_BATCHES = 20_000
RECORDS_PER_S = 200
DELIVERED_RECORDS = 300


class Connection:
    def __init__(self, cluster: SeedlogCluster):
        self.socket = socket.create_connection(("127.0.0.1", cluster.nodes[0].port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.responses = self.socket.makefile("rb")

    def close(self) -> None:
        self.responses.close()
        self.socket.close()

    def receive(self) -> bytes:
        return self.responses.read(int.from_bytes(self.responses.read(4)))

    def produce(self, partitions: Iterable[int]) -> None:
        """Appends one batch to each partition."""
        batches = wire.array(*(struct.pack(">ii", partition, len(BATCH)) + BATCH for partition in partitions))
        body = struct.pack(">hhi", -1, -1, 30_000) + wire.array(wire.string(TOPIC) + batches)
        self.socket.sendall(wire.frame(wire.Api.PRODUCE, 3, body))
        self.receive()

    def send_fetch(self, offsets: dict[int, int]) -> None:
        limit = 4 << 20
        partitions = wire.array(*(struct.pack(">iqi", partition, at, limit) for partition, at in offsets.items()))
        body = struct.pack(">iiiib", -1, 10_000, 1, limit, 0) + wire.array(wire.string(TOPIC) + partitions)
        self.socket.sendall(wire.frame(wire.Api.FETCH, 4, body))

    def receive_batch_count(self) -> int:
        # A stored batch differs from the written one only in its base offset and leader epoch.
        return self.receive().count(BATCH[16:64])


@contextlib.contextmanager
def single_node(program: str, partitions: int):
    cluster = SeedlogCluster(1, ["--memory=4GiB", "--scrub-rate=0"])
    cluster.nodes[0].command[0] = program
    with cluster:
        cluster.seedlog("topic", "create", TOPIC, f"--partitions={partitions}")
        yield cluster


def microseconds_per_batch(program: str, partitions: int, rounds: int) -> list[float]:
    """Reads whole partitions from the page cache, one at a time. The batches of all partitions are interleaved."""
    with single_node(program, partitions) as cluster, contextlib.closing(Connection(cluster)) as connection:
        generator = random.Random(0)
        for _ in range(BATCHES // PARTITIONS_PER_WRITE):
            connection.produce(generator.sample(range(partitions), PARTITIONS_PER_WRITE))

        def read_sample() -> float:
            before = cpu_seconds(cluster.nodes[0])
            count = 0
            for partition in range(partitions * SAMPLE_BATCHES // BATCHES):
                connection.send_fetch({partition: 0})
                count += connection.receive_batch_count()
            return (cpu_seconds(cluster.nodes[0]) - before) / count * 1e6

        read_sample()
        return [read_sample() for _ in range(rounds)]


def microseconds_per_delivery(program: str, partitions: int, rounds: int) -> list[float]:
    """A consumer waits at the end of all partitions, and gets one record at a time. The write does not count."""
    with (
        single_node(program, partitions) as cluster,
        contextlib.closing(Connection(cluster)) as producer,
        contextlib.closing(Connection(cluster)) as consumer,
    ):
        ends = dict.fromkeys(range(partitions), 0)

        def microseconds_per_record(has_consumer: bool) -> float:
            before = cpu_seconds(cluster.nodes[0])
            for number in range(DELIVERED_RECORDS):
                if has_consumer:
                    consumer.send_fetch(ends)
                time.sleep(1 / RECORDS_PER_S)
                producer.produce([number % partitions])
                ends[number % partitions] += 1
                if has_consumer and consumer.receive_batch_count() != 1:
                    raise RuntimeError(f"the consumer has not received record {number}")
            return (cpu_seconds(cluster.nodes[0]) - before) / DELIVERED_RECORDS * 1e6

        return [microseconds_per_record(True) - microseconds_per_record(False) for _ in range(rounds)]
