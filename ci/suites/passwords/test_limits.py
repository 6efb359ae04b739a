"""A cluster with as many users and ACLs as it may have."""

import itertools
import json

import pytest
from kafka.errors import PolicyViolationError, TopicAuthorizationFailedError

from fixtures.raw.acls import ANY_ACL, Pattern, on_topic
from fixtures.raw.fields import metadata_request
from fixtures.raw.protocol import ask, connect, error_codes, succeeded
from fixtures.raw.sasl import MECHANISMS, SHA_256, SHA_512, credential, log_in

pytestmark = pytest.mark.nightly

USERS = [f"user-{number:03}" for number in range(1000)]
ACLS_PER_USER = 10


def password_of(user: str) -> str:
    return f"password of {user}"


def acls_of(user: str) -> list[dict]:
    literals = [on_topic("READ", f"topic-{number}-of-{user}") for number in range(ACLS_PER_USER - 1)]
    return [right.of(user) for right in [*literals, on_topic("WRITE", f"{user}.", Pattern.PREFIXED)]]


def as_root(cluster, api: str, version: int, **fields) -> dict:
    with connect(cluster.nodes[0], cluster.root_tls_context()) as connection:
        return ask(connection, api, version, **fields)


def set_users(cluster, users: list[str], mechanism: str = SHA_256) -> dict:
    credentials = [credential(user, password_of(user), mechanism) for user in users]
    return as_root(cluster, "AlterUserScramCredentials", 0, upsertions=credentials)


def create_acls(cluster, users: list[str]) -> dict:
    return as_root(cluster, "CreateAcls", 3, creations=[acl for user in users for acl in acls_of(user)])


def check_refusal(response: dict, limit: str) -> None:
    for result in response["results"]:
        assert result["error_code"] == PolicyViolationError.errno
        assert limit in result["error_message"].replace(",", "")


@pytest.fixture(scope="module", autouse=True)
def full(cluster):
    for mechanism in (SHA_256, SHA_512):
        assert not error_codes(set_users(cluster, USERS, mechanism))
    assert not error_codes(create_acls(cluster, USERS))

    cluster.kill()
    cluster.start()


def test_each_user_logs_in_and_has_only_its_own_rights(cluster):
    def may_describe(connection, topic: str) -> bool:
        [description] = ask(connection, "Metadata", 4, **metadata_request(topic))["topics"]
        return description["error_code"] != TopicAuthorizationFailedError.errno

    tls = cluster.tls_context()
    ways = itertools.cycle(itertools.product(cluster.nodes, MECHANISMS))
    for index, (user, (node, mechanism)) in enumerate(zip(USERS, ways, strict=False)):
        with log_in(connect(node, tls), mechanism, user, password_of(user)) as connection:
            assert may_describe(connection, f"{user}.orders")
            assert may_describe(connection, f"topic-0-of-{user}")
            assert not may_describe(connection, f"{USERS[index - 1]}.orders")


def test_the_lists_are_complete(cluster):
    users = as_root(cluster, "DescribeUserScramCredentials", 0, users=None)["results"]
    assert sorted(result["user"] for result in users) == USERS
    resources = as_root(cluster, "DescribeAcls", 3, **ANY_ACL)["resources"]
    assert sum(len(resource["acls"]) for resource in resources) == 10_000

    assert len(json.loads(cluster.seedlog("user", "list", "--output=json"))["users"]) == 1000
    assert len(json.loads(cluster.seedlog("acl", "list", "--output=json"))["acls"]) == 10_000


def test_a_further_user_is_refused_with_the_limit(cluster):
    check_refusal(set_users(cluster, ["one-more"]), "1000")
    with pytest.raises(RuntimeError, match="1,?000"):
        cluster.seedlog("user", "add", "one-more")

    assert succeeded(set_users(cluster, USERS[:1])), "setting a password needs no room"


def test_a_further_acl_is_refused_with_the_limit(cluster):
    check_refusal(create_acls(cluster, ["one-more"]), "10000")
    with pytest.raises(RuntimeError, match="10,?000"):
        cluster.seedlog("acl", "allow", USERS[0], "--produce", "--topic", "one-more")

    assert succeeded(create_acls(cluster, USERS[:1])), "an existing ACL needs no room"


def test_one_filter_deletes_all_acls_and_makes_room(cluster):
    [result] = as_root(cluster, "DeleteAcls", 3, filters=[ANY_ACL])["filter_results"]
    assert len(result["matching_acls"]) == 10_000
    assert not as_root(cluster, "DescribeAcls", 3, **ANY_ACL)["resources"]
    assert not error_codes(create_acls(cluster, USERS))
