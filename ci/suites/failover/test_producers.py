"""Idempotent producers write at least a million records while the leader is killed, paused and cut off."""

import pytest

from failover.producers import PARTITIONS, TOPIC, Producer
from fixtures import SeedlogCluster, run, until
from fixtures.outages import cut_off_from_all, cut_off_from_the_nodes, killed, leads, paused

# The clients in pure Python are much slower.
RECORDS = {"confluent-kafka": 900_000, "kafka-python": 50_000, "aiokafka": 50_000}

# A short outage ends when another node leads, so the clients stay with the old leader. A long one ends when all
# producers write again, so the old leader later finds requests that the clients have already retried.
OUTAGES = [
    (killed, "long"),
    (paused, "long"),
    (cut_off_from_the_nodes, "long"),
    (killed, "short"),
    (cut_off_from_all, "long"),
    (paused, "short"),
    (cut_off_from_the_nodes, "short"),
    (killed, "long"),
    (paused, "long"),
    (cut_off_from_all, "short"),
]


@pytest.fixture
def cluster(private_network):
    cluster = SeedlogCluster(3)
    for node in cluster.nodes:
        node.group_id = node.number

    with cluster:
        cluster.seedlog("topic", "create", TOPIC, f"--partitions={PARTITIONS}")
        yield cluster


@pytest.fixture
def producers(cluster):
    producers = [Producer(name, cluster.brokers, count) for name, count in RECORDS.items()]
    for producer in producers:
        producer.start()
    yield producers
    for producer in producers:
        producer.kill()


def test_each_record_is_stored_once_in_order_at_its_acknowledged_offset(cluster, producers):
    for number, (outage, length) in enumerate(OUTAGES):
        wait_for_progress(producers, (number + 0.5) / len(OUTAGES))
        interrupt_leader(cluster, producers, outage, length)

    for producer in producers:
        producer.may_stop.value = True

    acknowledged = {}
    for producer in producers:
        offsets, errors = producer.result.get(timeout=300)
        assert not errors, producer.name
        acknowledged[producer.name] = offsets

    for partition in range(PARTITIONS):
        check_partition(cluster, partition, acknowledged)


def interrupt_leader(cluster: SeedlogCluster, producers: list[Producer], outage, length: str) -> None:
    leader = cluster.wait_until_ready()
    others = [node for node in cluster.nodes if node is not leader]
    print(f"{leader.name}: {outage.__name__} ({length})")

    wait_for_writes(producers)
    until("all producers have requests in flight", lambda: all(map(Producer.unanswered, producers)), interval=0.001)
    with outage(leader, others):
        until("another node leads", lambda: any(map(leads, others)))
        if length == "long":
            wait_for_writes(producers)
    wait_for_writes(producers)


def wait_for_progress(producers: list[Producer], fraction: float) -> None:
    for producer in producers:
        until(f"{producer.name} writes", lambda: producer.answered.value >= producer.share * fraction, 300)


def wait_for_writes(producers: list[Producer]) -> None:
    """Waits until each producer has a response for a record that it has not sent yet."""
    counts = [producer.sent.value for producer in producers]
    for producer, count in zip(producers, counts, strict=True):
        until(f"{producer.name} writes", lambda: producer.answered.value > count)


def check_partition(cluster: SeedlogCluster, partition: int, acknowledged: dict[str, dict[int, int]]) -> None:
    """`acknowledged` has the offset of each record, by the name of its producer and its number."""
    output = run("kcat", "-C", "-b", cluster.brokers, "-t", TOPIC, f"-p{partition}", "-eq", "-f%o %s\n")
    next_numbers = dict.fromkeys(acknowledged, partition)

    for offset, line in enumerate(output.splitlines()):
        name = line.split()[1]
        number = next_numbers[name]
        assert line == f"{offset} {name} {number}"
        assert acknowledged[name][number] == offset
        next_numbers[name] += PARTITIONS

    for name, number in next_numbers.items():
        assert number not in acknowledged[name], f"partition {partition} lacks a record of {name}"
