"""Mutual TLS, and the access control list."""

import pytest

from clients.libraries import confluent
from clients.libraries.admin import Admin, result
from clients.libraries.common import SECONDS_MAX, Record
from clients.libraries.kcat import kcat
from clients.refusal import refused
from fixtures import SeedlogCluster

NOT_AUTHORIZED = "(?i)authorization.?failed"


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(1, policy="p, writer, orders, produce\np, reader, orders, consume\n") as cluster:
        for user in "writer", "reader":
            cluster.seedlog("certs", "issue", cluster.certs, user)
        for topic in "orders", "secret":
            cluster.seedlog("produce", "-t", topic, "-m", "first")
        yield cluster


def tls(cluster, client, user: str) -> dict:
    return client.tls(*(str(cluster.certs / file) for file in ["ca.pem", f"{user}.pem", f"{user}-key.pem"]))


def kcat_flags(cluster, user: str) -> list[str]:
    return [f"-X{setting}={value}" for setting, value in tls(cluster, confluent, user).items()]


def test_a_certificate_may_do_what_the_policy_allows(cluster, client):
    record = Record(value=client.__name__.encode())
    [offset] = client.write(cluster.brokers, "orders", [record], tls(cluster, client, "writer"))
    assert client.read(cluster.brokers, "orders", offset + 1, tls(cluster, client, "reader"))[offset] == record


@pytest.mark.parametrize(
    ("user", "topic"), [("reader", "orders"), ("writer", "secret"), ("writer", "new"), ("nobody-client", "orders")]
)
def test_a_write_without_permission_is_refused(cluster, client, user, topic):
    with refused(NOT_AUTHORIZED):
        client.write(cluster.brokers, topic, [Record()], tls(cluster, client, user))


def test_a_read_without_permission_is_refused(cluster, client):
    with refused(NOT_AUTHORIZED):
        client.read(cluster.brokers, "orders", 1, tls(cluster, client, "writer"))


@pytest.mark.parametrize(("user", "topic"), [("reader", "secret"), ("reader", "missing"), ("nobody-client", "orders")])
def test_a_hidden_topic_and_a_missing_one_get_the_same_refusal(cluster, user, topic):
    with refused(NOT_AUTHORIZED):
        kcat(cluster.brokers, "-C", "-t", topic, "-e", *kcat_flags(cluster, user))


def test_a_client_sees_only_its_topics_and_needs_admin_to_change_them(cluster):
    writer = Admin(cluster.brokers, tls(cluster, confluent, "writer"))
    assert set(writer.list_topics(timeout=SECONDS_MAX).topics) == {"orders"}
    with refused(NOT_AUTHORIZED):
        result(writer.delete_topics(["orders"]))
    with refused(NOT_AUTHORIZED):
        writer.create_topic({})

    root = Admin(cluster.brokers, tls(cluster, confluent, "root-client"))
    assert set(root.list_topics(timeout=SECONDS_MAX).topics) == {"default", "orders", "secret"}


def test_kcat_needs_a_certificate(cluster):
    flags = kcat_flags(cluster, "reader")
    assert kcat(cluster.brokers, "-C", "-t", "orders", "-c1", *flags) == b"first\n"

    without_certificate = [flag for flag in flags if "reader" not in flag]
    with refused("certificate required"):
        kcat(cluster.brokers, "-C", "-t", "orders", "-c1", *without_certificate)
