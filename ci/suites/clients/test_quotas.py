"""Quotas slow down the clients of all protocols, and cause no errors.

The tests check only that the work takes at least as long as the quota demands, which a slow machine cannot break.
"""

import base64
import contextlib
import json
import os
import time

from clients.libraries.common import Record

BYTES_PER_S = 20_000
RECORD_BYTES = 15_000
RECORD_COUNT = 5
# A node grants the quota of one second at once, and admits the last record before it is paid for.
SECONDS_MIN = (RECORD_COUNT - 1) * RECORD_BYTES / BYTES_PER_S - 1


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
