"""`seedlog client list`, `status` and the metrics name the application that uses a node most."""

import contextlib
import http.client
import json
import os
import socket

import pytest
from confluent_kafka import Producer

from fixtures import STABLE_LEADER, Node, SeedlogCluster, until
from fixtures.probes import metric, metrics_text
from fixtures.wire import Api, array, frame


@pytest.fixture(scope="module")
def small_cluster():
    with SeedlogCluster(3, [STABLE_LEADER, "--memory=192MiB"]) as cluster:
        yield cluster


def listed(cluster: SeedlogCluster, client_id: str, node: Node) -> dict | None:
    clients = json.loads(cluster.seedlog("client", "list", "--output=json"))["clients"]
    return next((it for it in clients if (it["client_id"], it["node"]) == (client_id, node.name)), None)


def try_connect(stack: contextlib.ExitStack, node: Node, client_id: str) -> bool:
    """Returns whether the node has admitted the connection, which stays open."""
    connection = stack.enter_context(socket.create_connection(("127.0.0.1", node.port), 30))
    connection.sendall(frame(Api.METADATA, 1, array(), client_id))
    with contextlib.suppress(ConnectionResetError):
        return bool(connection.recv(1))
    return False


def test_a_throttled_producer_is_listed_until_its_quota_is_removed(small_cluster):
    cluster = small_cluster
    leader = cluster.wait_until_ready()
    cluster.seedlog("quota", "set", "--for-client-id=backfill-7", "--producer-rate=100")
    cluster.seedlog("quota", "list", "--addr", leader.address)
    producer = Producer({"bootstrap.servers": cluster.brokers, "client.id": "backfill-7"})
    producer.produce("default", os.urandom(100_000))
    assert producer.flush(60) == 0

    client = listed(cluster, "backfill-7", leader)
    assert (client["user"], client["host"], client["consumed_bytes_per_s"]) == ("ANONYMOUS", "127.0.0.1", 0)
    assert client["connections"] >= 1 and client["produced_bytes_per_s"] > 0 and client["throttle_ms"] > 900_000
    assert cluster.seedlog("client", "list").splitlines()[1].split()[:2] == [b"ANONYMOUS", b"backfill-7"]
    assert metric(leader, 'throttled_requests_total{direction="produce"}') == 1

    # The connection would otherwise stay muted for 1,000 s, and this record would time out after 60.
    cluster.seedlog("quota", "delete", "--for-client-id=backfill-7")
    producer.produce("default", b"next")
    assert producer.flush(50) == 0


def test_an_application_with_too_many_connections_to_a_follower_is_named(small_cluster):
    cluster = small_cluster
    leader = cluster.wait_until_ready()
    follower = next(node for node in cluster.nodes if node is not leader)
    with contextlib.ExitStack() as stack:
        count = next(number for number in range(2000) if not try_connect(stack, follower, f'le"ak-{number}'))
        assert try_connect(stack, follower, "modest")

        client = listed(cluster, 'le"ak-*', follower)
        owner = client["largest_share"]["owner"]
        assert client["connections"] == count and owner == r'the client "le\"ak" at 127.0.0.1'
        assert listed(cluster, "modest", follower)["connections"] == 1

        def status_names_it() -> bool:
            lines = cluster.seedlog("status").decode().splitlines()
            return any(line.startswith(f"Near a limit on {follower.name}:") and owner in line for line in lines)

        until("`status` names the application", status_names_it)
        assert f",owner={json.dumps(owner)}}} 1" in metrics_text(follower)

    until("the warning ends", lambda: "seedlog_limit_owner" not in metrics_text(follower))
    assert listed(cluster, 'le"ak-*', follower) is None


def test_an_operator_gets_in_beside_an_http_client_on_the_same_host(small_cluster):
    def is_admitted() -> bool:
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(leader.http_address)))
        connection.request("GET", "/v1/topics")
        return connection.getresponse().status == 200

    leader = small_cluster.wait_until_ready()
    with contextlib.ExitStack() as stack:
        count = next(number for number in range(2000) if not is_admitted())
        assert b"3 of 3 nodes ready" in small_cluster.seedlog("status")
        assert listed(small_cluster, "", leader)["connections"] >= count
