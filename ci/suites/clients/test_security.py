"""Mutual TLS, and the access control list."""

import pytest

from clients.refusal import refused
from fixtures import SeedlogCluster
from fixtures.libraries import confluent
from fixtures.libraries.admin import Admin, result
from fixtures.libraries.common import SECONDS_MAX, Record
from fixtures.libraries.kcat import kcat

NOT_AUTHORIZED = "(?i)authorization.?failed"
TRANSACTIONAL_ID_NOT_AUTHORIZED = "(?i)transactional.?id.?authorization.?failed"
POLICY = """\
p, writer, orders, produce
p, writer, transaction:billing, produce
p, reader, orders, consume
"""


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(1, policy=POLICY) as cluster:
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


def test_a_producer_may_use_only_the_transactional_ids_of_the_policy(cluster, client, start_producer):
    value = f"transaction of {client.__name__}".encode()
    producer = start_producer(client, "billing", tls(cluster, client, "writer"))
    producer.begin()
    producer.write("orders", value)

    with refused(TRANSACTIONAL_ID_NOT_AUTHORIZED):
        start_producer(client, "payroll", tls(cluster, client, "writer"))
    with refused(TRANSACTIONAL_ID_NOT_AUTHORIZED):
        start_producer(client, "billing", tls(cluster, client, "reader"))

    # The refused producer has not fenced this one.
    producer.commit()
    assert cluster.seedlog("consume", "-t", "orders").splitlines()[-1] == value


def test_a_transaction_needs_permission_for_its_topics(cluster, start_producer):
    producer = start_producer(confluent, "billing", tls(cluster, confluent, "writer"))
    producer.begin()
    with refused(NOT_AUTHORIZED):
        producer.write("secret", b"second")

    producer.abort()
    assert cluster.seedlog("consume", "-t", "secret") == b"first\n"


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
