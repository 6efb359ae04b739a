"""Quotas slow down the clients of all protocols, and cause no errors.

The tests check only that the work takes at least as long as the quota demands, which a slow machine cannot break.
"""

import base64
import contextlib
import functools
import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from fixtures import SeedlogCluster, running, until
from fixtures.libraries.common import Record
from fixtures.probes import metric
from fixtures.raw import batches
from fixtures.raw.protocol import Exchange, ask, connect

BYTES_PER_S = 20_000
BURST_SECONDS = 10
RECORD_BYTES = 15_000
RECORD_COUNT = 17
# A node grants a burst at once, and admits the last record before it is paid for.
SECONDS_MIN = (RECORD_COUNT - 1) * RECORD_BYTES / BYTES_PER_S - BURST_SECONDS


@contextlib.contextmanager
def slowed_down(cluster, rate_flag: str):
    """Sets a quota for all clients, and checks that the body takes long enough for it."""
    cluster.seedlog("quota", "set", "--for-default-user", f"{rate_flag}={BYTES_PER_S}")
    for node in cluster.nodes:
        # The node has applied the quota when it lists it.
        cluster.seedlog("quota", "list", "--addr", node.address)
    began = time.monotonic()
    try:
        yield
        assert time.monotonic() - began >= SECONDS_MIN
    finally:
        cluster.seedlog("quota", "delete", "--for-default-user")


def test_a_kafka_client_is_throttled_and_loses_nothing(cluster, topic, client):
    records = [Record(value=os.urandom(RECORD_BYTES)) for _ in range(RECORD_COUNT)]
    with slowed_down(cluster, "--producer-rate"):
        # Each write has a new connection.
        for record in records:
            client.write(cluster.brokers, topic, [record])
    with slowed_down(cluster, "--consumer-rate"):
        read = client.read(cluster.brokers, topic, RECORD_COUNT)
    assert [record.value for record in read.values()] == [record.value for record in records]


def test_http_and_grpc_clients_wait(cluster, topic):
    node = cluster.nodes[0]
    value = base64.b64encode(os.urandom(RECORD_BYTES)).decode()
    with slowed_down(cluster, "--producer-rate"):
        for _ in range(RECORD_COUNT):
            node.http(f"/v1/topics/{topic}/records", {"record": {"value": value}})
    with slowed_down(cluster, "--consumer-rate"):
        cluster.seedlog("consume", "--topic", topic, "--from", "earliest", "--addr", node.address)


@contextlib.contextmanager
def quota(cluster, rate_flag: str, bytes_per_s: int):
    """Sets a quota for all clients, and yields the leader."""
    leader = cluster.wait_until_ready()
    cluster.seedlog("quota", "set", "--for-default-user", f"{rate_flag}={bytes_per_s}", "--addr", leader.address)
    try:
        yield leader
    finally:
        cluster.seedlog("quota", "delete", "--for-default-user")


def test_writes_that_wait_hold_no_request_memory(cluster, topic):
    def throttled_writes() -> float:
        return metric(leader, 'throttled_requests_total{direction="produce"}')

    path = f"/v1/topics/{topic}/records"
    body = {"record": {"value": base64.b64encode(os.urandom(100_000)).decode()}}
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as processes:
        with quota(cluster, "--producer-rate", 100) as leader:
            leader.http(path, body)
            before = throttled_writes()
            by_http = pool.submit(leader.http, path, body)
            # In this mode, each write is a gRPC call of its own.
            options = ["--mode=unary", "--in-flight=1", "--size=100000", "--count=1", f"--topic={topic}", "--yes"]
            command = [cluster.program, "bench", *options, f"--addr={leader.address}"]
            by_grpc = processes.enter_context(running(*command, stdout=subprocess.DEVNULL))
            until("both writes wait", lambda: throttled_writes() >= before + 2)
            assert metric(leader, "request_memory_bytes") == 0
        assert by_http.result()["count"] == 1 and by_grpc.wait(60) == 0


def test_consumers_that_share_a_quota_take_turns(cluster, topic):
    def fetch(connection) -> Exchange:
        partitions = [{"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1}]
        return Exchange(
            connection, "Fetch", 8, {"replica_id": -1, "topics": [{"topic": topic, "partitions": partitions}]}
        )

    leader = cluster.wait_until_ready()
    records = batches.batch(batches.Record(os.urandom(3 * BYTES_PER_S)))
    with connect(leader) as eager, connect(leader) as polite:
        ask(eager, "Produce", 3, acks=-1, topic_data=[{"name": topic, "partition_data": [{"records": records}]}])
        with quota(cluster, "--consumer-rate", BYTES_PER_S):
            until("the burst is used up", lambda: fetch(eager).receive()["throttle_time_ms"] > 0)
            fetch(polite).receive()
            # The eager consumer's next request is already waiting when the debt is paid, and causes a new one.
            assert fetch(eager).receive()["responses"]
            assert fetch(polite).receive()["responses"]


def throttle_ms(node, topic: str, record_bytes: int) -> int:
    """Writes a record on a new connection, and returns the throttle time of the response."""
    data = [{"name": topic, "partition_data": [{"records": batches.batch(batches.Record(bytes(record_bytes)))}]}]
    with connect(node) as connection:
        return ask(connection, "Produce", 8, acks=-1, topic_data=data)["throttle_time_ms"]


def test_a_burst_within_the_average_of_ten_seconds_is_not_throttled(topic):
    with SeedlogCluster(1) as cluster, quota(cluster, "--producer-rate", BYTES_PER_S) as node:
        cluster.seedlog("topic", "create", topic)
        assert throttle_ms(node, topic, (BURST_SECONDS - 1) * BYTES_PER_S) == 0
        assert throttle_ms(node, topic, 2 * BURST_SECONDS * BYTES_PER_S) > 0


def test_a_quota_holds_for_all_nodes_together(topic):
    def is_throttled(node) -> bool:
        with connect(node) as connection:
            return ask(connection, "Fetch", 8, replica_id=-1, topics=[])["throttle_time_ms"] > 0

    # In the shared cluster, the client would still have the debt of earlier tests.
    with SeedlogCluster(3) as cluster, quota(cluster, "--consumer-rate", 100) as leader:
        cluster.seedlog("produce", "--topic", topic, input=b"x" * 900_000)
        cluster.seedlog("consume", "--topic", topic, "-n", 1, "--addr", leader.address)
        for node in cluster.nodes:
            until(f"{node} throttles the client, too", functools.partial(is_throttled, node))


def test_the_command_line_sets_lists_and_deletes_quotas(cluster):
    def listed() -> list[dict]:
        return json.loads(cluster.seedlog("quota", "list", "--output", "json"))["quotas"]

    entity = ["--for-user", "ann", "--for-default-client-id"]
    cluster.seedlog("quota", "set", *entity, "--producer-rate", "1MiB")
    cluster.seedlog("quota", "set", *entity, "--consumer-rate", "2000")
    assert listed() == [{"user": "ann", "client_id": "", "producer_byte_rate": 1 << 20, "consumer_byte_rate": 2000}]
    assert cluster.seedlog("quota", "list").split()[-4:] == [b"ann", b"<default>", b"1MiB/s", b"2kB/s"]

    assert b"there is no quota for user ann" in cluster.try_seedlog("quota", "delete", "--for-user", "ann").stderr
    assert b"256 bytes" in cluster.try_seedlog("quota", "set", "--for-user", "a" * 256, "--producer-rate=1").stderr
    cluster.seedlog("quota", "delete", *entity)
    assert listed() == []
