"""One user takes all the groups and producers that it can get, and another one is not affected."""

import base64
import contextlib
import http.client
import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from kafka.errors import GroupMaxSizeReachedError, NotEnoughReplicasError

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.accounts import Account
from fixtures.probes import metric
from fixtures.raw.batches import batch
from fixtures.raw.protocol import ask, connect, error_codes
from fixtures.raw.sasl import SHA_256, log_in
from fixtures.topics import unique_name


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(3, ["--passwords", "--memory=256MiB", STABLE_LEADER], policy="") as cluster:
        yield cluster


@pytest.fixture
def greedy(cluster) -> Account:
    return Account.create(cluster, unique_name("greedy"))


def connect_as(account: Account, node):
    return log_in(connect(node, account.cluster.tls_context()), SHA_256, account.user, account.password)


def wait_until_status_names(account: Account, resource: str) -> None:
    expected = f'{resource} of user "{account.user}"'.encode()
    until("`status` names the user", lambda: expected in account.cluster.try_seedlog("status").stdout)


def test_the_groups_that_a_user_joins_through_a_follower_use_its_own_share(cluster, greedy, account):
    def join(account: Account, group: str) -> int:
        # The leader reserves space for the size of the subscription.
        protocols = [{"name": "range", "metadata": bytes(40_000)}]
        timeouts = {"session_timeout_ms": 300_000, "rebalance_timeout_ms": 300_000}
        with connect_as(account, follower) as connection:
            response = ask(
                connection, "JoinGroup", 2, group_id=group, protocol_type="any", protocols=protocols, **timeouts
            )
        return response["error_code"]

    follower = next(node for node in cluster.nodes if node is not cluster.leader())
    for user in (greedy.user, account.user):
        cluster.seedlog("acl", "allow", user, "--operation", "read", "--group", "job-*")

    # All groups have the same stem, so only the user tells their owners apart.
    errors = (join(greedy, f"job-{number}") for number in range(1, 200))
    assert next(error for error in errors if error) == GroupMaxSizeReachedError.errno
    wait_until_status_names(greedy, "consumer groups")
    assert join(account, "job-0") == 0

    with connect_as(greedy, follower) as connection:
        ask(connection, "Metadata", 1, topics=[])
        first = json.loads(cluster.seedlog("client", "list", "--output=json"))["clients"][0]
    assert (first["user"], first["largest_share"]["limit"]) == (greedy.user, "group_bytes")


@pytest.mark.nightly
def test_invented_producer_ids_use_the_share_of_their_user(cluster, greedy, account):
    producer_ids = itertools.count(1)

    def produce(account: Account, count: int) -> set[int]:
        batches = [batch(producer_id=next(producer_ids), producer_epoch=0, base_sequence=0) for _ in range(count)]
        topics = [{"name": greedy.topic, "partition_data": [{"index": 0, "records": it} for it in batches]}]
        with connect_as(account, cluster.leader()) as connection:
            return error_codes(ask(connection, "Produce", 3, acks=-1, topic_data=topics))

    # Both users write to the same topic, so only the user tells their owners apart.
    cluster.seedlog("acl", "allow", account.user, "--produce", "--topic", greedy.topic)
    assert any(NotEnoughReplicasError.errno in produce(greedy, 1000) for _ in range(25))
    wait_until_status_names(greedy, "active producers")
    assert produce(account, 100) == set()


def test_a_write_that_waits_for_its_quota_is_refused_after_its_user_is_deleted(cluster, greedy):
    def write() -> int:
        credentials = base64.b64encode(f"{greedy.user}:{greedy.password}".encode()).decode()
        body = json.dumps({"partition": 0, "record": {"value": base64.b64encode(bytes(5000)).decode()}})
        connection = http.client.HTTPSConnection(leader.address, context=cluster.tls_context(), timeout=60)
        with contextlib.closing(connection):
            headers = {"authorization": f"Basic {credentials}"}
            connection.request("POST", f"/v1/topics/{greedy.topic}/records", body, headers)
            return connection.getresponse().status

    leader = cluster.wait_until_ready()
    cluster.seedlog("quota", "set", "--for-user", greedy.user, "--producer-rate=1", "--addr", leader.address)
    assert write() == 200
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(write)
        until("the write waits", lambda: metric(leader, 'throttled_requests_total{direction="produce"}'))
        cluster.seedlog("user", "delete", greedy.user, "--yes", "--addr", leader.address)
        cluster.seedlog("quota", "delete", "--for-user", greedy.user)
        assert waiting.result() == 401
