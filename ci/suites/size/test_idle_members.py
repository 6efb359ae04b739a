"""Thousands of idle group members stay connected, and a node admits as many connections as the sizing guide says."""

import contextlib
import http.client
import json
import os
import re
import subprocess
from collections import Counter

import pytest
from confluent_kafka import Producer

from fixtures import ROOT, STABLE_LEADER, Node, SeedlogCluster, running, until
from fixtures.apps.drivers import build_go
from fixtures.probes import anonymous_bytes, metric

pytestmark = pytest.mark.nightly

MEMBERS = 2000
# As in idle-members/main.go, so that each member gets one partition.
MEMBERS_PER_GROUP = 10
TIMEOUT_SECONDS = 180
# The columns of the guide's table.
MEMORY_MIB = [256, 1024]


@contextlib.contextmanager
def idle_members(brokers: str, topic: str, count: int, environment: dict[str, str] | None = None):
    """Yields a function that counts the members that have a partition (`assigned`), and the receivers of each value."""

    def census() -> Counter:
        print(file=process.stdin, flush=True)
        return Counter(json.loads(process.stdout.readline()))

    command = [*build_go("idle-members"), brokers, topic, count]
    environment = os.environ | (environment or {})
    with running(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as process:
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


def documented(resource: str, memory_mib: int) -> int:
    """A figure from the table of the sizing guide."""
    guide = (ROOT / "docs/guides/sizing.md").read_text()
    figures = re.search(rf"^\| {resource} \| ([\d,]+) \| ([\d,]+) \|", guide, re.MULTILINE).groups()
    return int(figures[MEMORY_MIB.index(memory_mib)].replace(",", ""))


def add_user(cluster: SeedlogCluster) -> dict[str, str]:
    """Returns the environment with which the members log in."""
    password = os.urandom(12).hex()
    cluster.seedlog("user", "add", "idle", "--password-stdin", input=password.encode())
    cluster.seedlog("acl", "allow", "idle", "--consume", "--topic", "quiet", "--group", "idle*")
    return {"LOGIN_USER": "idle", "LOGIN_PASSWORD": password, "LOGIN_CA_FILE": str(cluster.certs / "ca.pem")}


@pytest.mark.parametrize("memory_mib", MEMORY_MIB)
@pytest.mark.parametrize("with_tls", [False, True])
def test_one_application_gets_the_documented_kafka_connections(memory_mib: int, with_tls: bool):
    expected = documented("The same with TLS" if with_tls else "Kafka connections of one application", memory_mib)
    flags = [f"--memory={memory_mib}MiB", *(["--passwords"] if with_tls else [])]
    with SeedlogCluster(1, flags, policy="" if with_tls else None) as cluster:
        [node] = cluster.nodes
        cluster.seedlog("topic", "create", "quiet", f"--partitions={MEMBERS_PER_GROUP}")
        # Each member wants at least three connections.
        with idle_members(cluster.brokers, "quiet", expected // 3 + 10, add_user(cluster) if with_tls else None):
            until("the node refuses connections", lambda: metric(node, "refused_connections_total"), TIMEOUT_SECONDS)

            def admitted() -> int | None:
                # The metric also counts connections that have not logged in yet, and will be refused then.
                connections = metric(node, "open_connections")
                return int(connections) if connections == pytest.approx(expected, rel=0.01) else None

            connections = until(f"the node keeps {expected} connections", admitted, TIMEOUT_SECONDS)
            used_mib = anonymous_bytes(node) >> 20
            print(f"{connections} connections use {used_mib} of {memory_mib} MiB")
            assert used_mib < memory_mib / 2
            assert metric(node, "memory_connections_total") == 0


@pytest.mark.parametrize("memory_mib", MEMORY_MIB)
def test_one_application_gets_the_documented_http_connections(memory_mib: int):
    expected = documented("gRPC or HTTP connections of one application", memory_mib)
    with SeedlogCluster(1, [f"--memory={memory_mib}MiB"]) as cluster, contextlib.ExitStack() as connections:

        def is_served() -> bool:
            connection = http.client.HTTPConnection(cluster.nodes[0].http_address, timeout=TIMEOUT_SECONDS)
            connections.callback(connection.close)
            connection.request("GET", "/v1/topics/default")
            with connection.getresponse() as response:
                response.read()
                return response.status == http.HTTPStatus.OK

        served = next(count for count in range(2 * expected) if not is_served())
        print(f"{served} connections use {anonymous_bytes(cluster.nodes[0]) >> 20} of {memory_mib} MiB")
        assert served == pytest.approx(expected, rel=0.01)
