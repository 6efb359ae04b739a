"""2,000 idle group members stay connected to a node of 1 GiB, and return after a leader change."""

import contextlib
import json
import subprocess
from collections import Counter

import pytest
from confluent_kafka import Producer

from applications.drivers import build_go
from fixtures import STABLE_LEADER, Node, SeedlogCluster, running, until
from size.probes import anonymous_bytes, metric

pytestmark = pytest.mark.nightly

MEMBERS = 2000
# As in idle-members/main.go, so that each member gets one partition.
MEMBERS_PER_GROUP = 10
TIMEOUT_SECONDS = 180


@contextlib.contextmanager
def idle_members(brokers: str, topic: str, count: int):
    """Yields a function that counts the members that have a partition (`assigned`), and the receivers of each value."""

    def census() -> Counter:
        print(file=process.stdin, flush=True)
        return Counter(json.loads(process.stdout.readline()))

    command = [*build_go("idle-members"), brokers, topic, count]
    with running(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield census


def heartbeats(node: Node) -> float:
    return metric(node, 'requests_total{method="KafkaHeartbeat",code="OK"}')


def check_members_are_served(cluster: SeedlogCluster, leader: Node, census, value: str) -> None:
    until("all members have a partition", lambda: census()["assigned"] == MEMBERS, TIMEOUT_SECONDS)
    before = heartbeats(leader)
    until("the members stay idle", lambda: heartbeats(leader) >= before + 3 * MEMBERS, TIMEOUT_SECONDS)

    producer = Producer({"bootstrap.servers": cluster.brokers, "log_level": 0})
    for partition in range(MEMBERS_PER_GROUP):
        producer.produce("quiet", value, partition=partition)
    assert producer.flush(TIMEOUT_SECONDS) == 0
    until("each member receives a record", lambda: census()[value] == MEMBERS, TIMEOUT_SECONDS)

    connections = metric(leader, "open_connections")
    print(f"{leader} has {connections:.0f} connections, and uses {anonymous_bytes(leader) >> 20} MiB")
    assert connections >= 2 * MEMBERS
    assert metric(leader, "refused_connections_total") == metric(leader, "memory_connections_total") == 0


def test_idle_members_stay_connected_and_return_after_a_leader_change():
    with SeedlogCluster(3, [STABLE_LEADER, "--memory=1GiB"]) as cluster:
        cluster.seedlog("topic", "create", "quiet", f"--partitions={MEMBERS_PER_GROUP}")
        leader = cluster.wait_until_ready()
        with idle_members(cluster.brokers, "quiet", MEMBERS) as census:
            check_members_are_served(cluster, leader, census, "before")
            leader.kill()
            successor = until("another node leads", cluster.leader, TIMEOUT_SECONDS)
            check_members_are_served(cluster, successor, census, "after")
