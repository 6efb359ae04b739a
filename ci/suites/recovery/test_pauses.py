"""A node that wakes from a pause refuses the commands that waited in its sockets."""

import contextlib
import http.client
import signal
import socket
import struct
import time

import pytest

from fixtures import Node, SeedlogCluster, until
from fixtures.wire import Api, after, array, frame, string

TOPIC = "orders"
NOT_LEADER_OR_FOLLOWER = 6
# COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR
COORDINATOR_ERRORS = (15, 16)
LATEST = -1
DELETE_ALL = array(string(TOPIC) + array(struct.pack(">iq", 0, LATEST))) + struct.pack(">i", 3000)
# Longer than the shortest pause that a node notices.
PAUSE_SECONDS = 1.5
# For this long, a follower repeats a request that the leader refuses.
FOLLOWER_RETRY_SECONDS = 5


def join_request(rebalance_timeout_ms: int) -> bytes:
    timeouts = struct.pack(">ii", 30_000, rebalance_timeout_ms)
    protocols = array(string("range") + struct.pack(">i", 0))
    return frame(Api.JOIN_GROUP, 2, string("workers") + timeouts + string("") + string("test") + protocols)


def read_response(connection: socket.socket) -> bytes:
    """Empty if the node has closed the connection."""
    with contextlib.suppress(ConnectionResetError):
        length = int.from_bytes(connection.recv(4, socket.MSG_WAITALL))
        return connection.recv(length, socket.MSG_WAITALL)
    return b""


def connect(node: Node) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", node.port))
    connection.sendall(frame(Api.API_VERSIONS, 0, b""))
    assert read_response(connection)
    return connection


@contextlib.contextmanager
def paused(node: Node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        time.sleep(PAUSE_SECONDS)
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_abandoned_deletions_do_not_delete_later_records(role):
    with SeedlogCluster(3, ["--heartbeat-ms=400"]) as cluster:
        cluster.seedlog("produce", "-t", TOPIC, "-m", "old")
        leader = cluster.wait_until_ready()
        followers = [node for node in cluster.nodes if node is not leader]
        node = leader if role == "leader" else followers[0]
        elsewhere = f"--addr={followers[1].address}"

        with connect(node) as kafka, contextlib.closing(http.client.HTTPConnection(node.http_address)) as web:
            with paused(node):
                kafka.sendall(frame(Api.DELETE_RECORDS, 0, DELETE_ALL))
                web.request("DELETE", f"/v1/topics/{TOPIC}")
                cluster.seedlog("produce", "-t", TOPIC, "-m", "new", "--timeout=60s", elsewhere)
            read_response(kafka)
            assert web.getresponse().status == 503

        assert cluster.seedlog("consume", "-t", TOPIC, elsewhere) == b"old\nnew\n"


def test_a_command_behind_a_slow_request_is_refused_and_its_repetition_succeeds():
    with SeedlogCluster(1) as cluster:
        [node] = cluster.nodes
        cluster.seedlog("produce", "-t", TOPIC, "-m", "old")

        with connect(node) as first_member, connect(node) as kafka:
            first_member.sendall(join_request(5000))
            read_response(first_member)
            # This join waits for the first member until long after the pause.
            kafka.sendall(join_request(5000))
            until("the group rebalances", lambda: b"rebalancing" in cluster.seedlog("group", "describe", "workers"))
            with paused(node):
                kafka.sendall(frame(Api.DELETE_RECORDS, 0, DELETE_ALL))
            read_response(kafka)

            def deletion_error() -> int:
                return int.from_bytes(after(read_response(kafka), TOPIC)[-2:])

            def repeat_deletion() -> bool:
                kafka.sendall(frame(Api.DELETE_RECORDS, 0, DELETE_ALL))
                return deletion_error() == 0

            assert deletion_error() == NOT_LEADER_OR_FOLLOWER
            until("the repeated deletion succeeds", repeat_deletion, 10)


def test_a_join_that_a_follower_has_forwarded_to_a_paused_leader_is_not_carried_out():
    # With such slow heartbeats, the paused node remains the leader.
    with SeedlogCluster(2, ["--heartbeat-ms=3000"]) as cluster:
        leader = cluster.wait_until_ready()
        [follower] = [node for node in cluster.nodes if node is not leader]

        with connect(follower) as member:

            def join_error() -> int:
                return struct.unpack_from(">h", read_response(member), 8)[0]

            # The first join opens the connection between the nodes.
            member.sendall(join_request(1000))
            assert join_error() == 0
            with paused(leader):
                member.sendall(join_request(1000))
                time.sleep(FOLLOWER_RETRY_SECONDS)
            assert join_error() in COORDINATOR_ERRORS


def test_a_leave_that_has_waited_in_a_paused_follower_is_not_carried_out():
    with SeedlogCluster(3, ["--heartbeat-ms=3000"]) as cluster:
        leader = cluster.wait_until_ready()
        follower = next(node for node in cluster.nodes if node is not leader)

        with connect(follower) as member:
            # The member sends no SyncGroup, so it stays only for this long.
            member.sendall(join_request(30_000))
            joined = after(read_response(member), "range")
            # The only member is the group's leader, whose id comes first.
            member_id = joined[2 : 2 + int.from_bytes(joined[:2])].decode()
            with paused(follower):
                member.sendall(frame(Api.LEAVE_GROUP, 0, string("workers") + string(member_id)))
            assert struct.unpack_from(">h", read_response(member), 4)[0] in COORDINATOR_ERRORS

        assert member_id.encode() in cluster.seedlog("group", "describe", "workers", "--output=json")


def test_a_pipelined_http_command_behind_a_slow_request_is_not_carried_out():
    with SeedlogCluster(1) as cluster:
        [node] = cluster.nodes
        cluster.seedlog("produce", "-t", TOPIC, "-m", "old")
        head = f"HTTP/1.1\r\nHost: {node.http_address}\r\n"
        waiting = f"GET /v1/topics/{TOPIC}/records?offset=1&wait_ms=2000 {head}\r\n"
        deleting = f"DELETE /v1/topics/{TOPIC} {head}Connection: close\r\n\r\n"

        with socket.create_connection(("127.0.0.1", node.http_port)) as web, web.makefile("rb") as responses:
            with paused(node):
                web.sendall((waiting + deleting).encode())
            assert responses.read().startswith(b"HTTP/1.1 200")
        assert cluster.seedlog("consume", "-t", TOPIC) == b"old\n"


def test_the_command_line_works_right_after_a_pause():
    with SeedlogCluster(1) as cluster:
        with paused(cluster.nodes[0]):
            pass
        cluster.seedlog("topic", "create", TOPIC)
