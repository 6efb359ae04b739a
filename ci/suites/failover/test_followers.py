"""Which node serves a consumer: followers serve replays and their own rack, and only while they keep up."""

import contextlib
import functools
import http.client
import time

import pytest

from fixtures import STABLE_LEADER, SeedlogCluster, run, until
from fixtures.apps.drivers import build_go
from fixtures.apps.programs import SESSION_MS, consumed_offsets, java
from fixtures.background import repeating
from fixtures.groups.consumers import PYTHON_MEMBER
from fixtures.libraries.consumers import PATIENCE
from fixtures.operations import followers
from fixtures.raw.partitions import Partition
from fixtures.raw.protocol import DISCONNECTED, ask, connect
from fixtures.raw.records import batch, produce, produce_all, produce_request
from fixtures.seedlog_cluster import reports_ready
from fixtures.topics import create_topic
from fixtures.traffic import Traffic

BACKLOG_RECORDS = 64


@functools.cache
def member(library: str) -> list:
    if library == "franz-go":
        return build_go("member")
    return java("Member") if library == "java" else [*PYTHON_MEMBER, library]


@pytest.fixture(scope="module", params=["java", "confluent-kafka", "franz-go"])
def library(request):
    # The private network has no route to the registries.
    member(request.param)
    return request.param


@pytest.fixture
def cluster(request, private_network):
    """Each node is in a rack with its own name."""
    run("ip", "link", "set", "lo", "mtu", "1500")
    cluster = SeedlogCluster(3, [STABLE_LEADER, *getattr(request, "param", [])])
    for node in cluster.nodes:
        node.command.append(f"--rack={node.name}")
    with cluster:
        yield cluster


class Reader:
    """A consumer that has read the backlog of a new topic."""

    def __init__(self, cluster, start, library, *settings):
        self.cluster = cluster
        self.leader = cluster.wait_until_ready()
        self.partition = Partition(create_topic(cluster), 0)
        produce_all(self.leader, [produce_request([self.partition], batch(b"x" * 250_000))] * BACKLOG_RECORDS)

        topic = self.partition.topic
        traffic = Traffic(cluster.nodes, "consumed")
        self.process = start(library, [*member(library), self.leader.address, topic, topic, SESSION_MS, *settings])
        self.wait_for(BACKLOG_RECORDS - 1)
        self.backlog_server = max(cluster.nodes, key=traffic.of)

    def wait_for(self, offset):
        until(f"offset {offset} arrives", lambda: offset in consumed_offsets(self.process), PATIENCE)
        assert consumed_offsets(self.process) == list(range(offset + 1))

    def is_served_by(self, node):
        traffic = Traffic([node], "consumed")
        self.wait_for(produce(self.leader, [self.partition], batch(b"x"))[self.partition])
        return traffic.of(node) > 0


@contextlib.contextmanager
def falling_behind(cluster, follower):
    """The link to the follower carries less than the cluster writes."""
    leader = cluster.wait_until_ready()
    bulk = Partition(create_topic(cluster), 0)
    for command in [
        "qdisc add dev lo root handle 1: htb",
        "class add dev lo parent 1: classid 1:1 htb rate 6mbit quantum 60000",
        f"filter add dev lo parent 1: u32 match ip dport {follower.port} 0xffff flowid 1:1",
    ]:
        run("tc", *command.split())
    try:
        with repeating(lambda: produce(leader, [bulk], batch(bytes(400_000))), 0.15):
            yield
    finally:
        run("tc", "qdisc", "del", "dev", "lo", "root")


def test_a_consumer_without_a_rack_returns_to_the_leader_after_its_replay(library, cluster, start):
    reader = Reader(cluster, start, library)
    # franz-go would not return from a failed follower, so it is sent there only if it asks.
    assert (reader.backlog_server is reader.leader) == (library == "franz-go")
    until("the leader serves the consumer", lambda: reader.is_served_by(reader.leader), 30)


def test_a_follower_serves_a_later_replay_on_the_same_connection(cluster):
    leader = cluster.wait_until_ready()
    partition = Partition(create_topic(cluster), 0)
    with connect(followers(cluster)[0]) as connection:

        def fetch(offset):
            asked = {"partition": 0, "fetch_offset": offset, "partition_max_bytes": 1000}
            topics = [{"topic": partition.topic, "partitions": [asked]}]
            response = ask(connection, "Fetch", 12, replica_id=-1, max_wait_ms=100, min_bytes=1, topics=topics)
            return response["responses"][0]["partitions"][0]

        produce(leader, [partition], batch(b"x"))
        until("the follower returns the consumer", lambda: fetch(0)["preferred_read_replica"] != -1)
        produce(leader, [partition], batch(b"x"))
        # The follower tells a new replay from an ignored redirect by this pause.
        time.sleep(6)
        assert fetch(1)["preferred_read_replica"] == -1


def test_a_consumer_whose_rack_has_no_node_reads_from_the_leader(library, cluster, start):
    reader = Reader(cluster, start, library, "client.rack=elsewhere")
    assert reader.backlog_server is reader.leader and reader.is_served_by(reader.leader)


def test_a_consumer_stays_in_its_rack_until_the_node_falls_behind(library, cluster, start):
    follower = followers(cluster)[0]
    with connect(cluster.wait_until_ready()) as connection:

        def racks():
            return {broker["rack"] for broker in ask(connection, "Metadata", 9, topics=[])["brokers"]}

        until("the leader knows all racks", lambda: racks() == {node.name for node in cluster.nodes})

    reader = Reader(cluster, start, library, f"client.rack={follower.name}")
    assert reader.backlog_server is follower
    assert all(reader.is_served_by(follower) for _ in range(30))

    with falling_behind(cluster, follower):
        until("the leader serves the consumer", lambda: reader.is_served_by(reader.leader), 60)
        for _ in range(50):
            assert reader.is_served_by(reader.leader) and not reports_ready(follower)
    until("the follower is ready again", lambda: reports_ready(follower), PATIENCE)


@pytest.mark.parametrize("cluster", [["--advertise-client-addr=balancer.invalid:8400"]], indirect=True)
def test_behind_one_address_a_node_that_falls_behind_closes_the_connections_of_consumers(cluster):
    follower = followers(cluster)[0]
    topics = [{"topic": create_topic(cluster), "partitions": [{"partition": 0, "partition_max_bytes": 1}]}]
    with connect(follower) as connection:

        def is_closed():
            response = ask(connection, "Fetch", 12, replica_id=-1, max_wait_ms=500, min_bytes=1, topics=topics)
            assert response == DISCONNECTED or response["responses"][0]["partitions"][0]["preferred_read_replica"] == -1
            return response == DISCONNECTED

        assert not any(is_closed() for _ in range(5))
        with falling_behind(cluster, follower):
            until("the node closes the connection", is_closed, 60)

            with contextlib.closing(http.client.HTTPConnection(follower.http_address)) as poller:
                poller.request("GET", f"/v1/topics/{topics[0]['topic']}/records?offset=0&wait_ms=10000")
                response = poller.getresponse()
                assert (response.status, response.will_close) == (503, True)
