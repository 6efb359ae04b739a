"""SASL_PLAINTEXT: Kafka clients log in without TLS, if the operator allows it."""

import socket
import urllib.error
import urllib.request

import pytest

from fixtures import SeedlogCluster
from fixtures.libraries import confluent
from fixtures.libraries.common import Record
from fixtures.raw.protocol import DISCONNECTED, ask, connect
from fixtures.raw.sasl import MECHANISMS

HTTP_2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
GOAWAY_FOR_INADEQUATE_SECURITY = bytes([0, 0, 8, 7, *[0] * 12, 12])


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(3, ["--passwords", "--kafka-sasl-plaintext"], policy="") as running:
        yield running


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_a_user_writes_and_reads_without_tls(cluster, account, mechanism):
    settings = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": mechanism,
        "sasl.username": account.user,
        "sasl.password": account.password,
    }
    topic = f"{account.user}.single"
    cluster.seedlog("topic", "create", topic)
    cluster.seedlog("acl", "allow", account.user, "--produce", "--topic", topic)

    confluent.write(cluster.brokers, topic, [Record()], settings)
    assert confluent.read(cluster.brokers, topic, 1, settings | {"group.id": account.group}) == {0: Record()}


def test_nothing_else_works_without_tls(cluster):
    node = cluster.nodes[0]
    with connect(node) as connection:
        assert ask(connection, "ApiVersions", 0)["error_code"] == 0
        assert ask(connection, "Metadata", 1, topics=None) == DISCONNECTED

    with pytest.raises(urllib.error.HTTPError, match="400"):
        urllib.request.urlopen(f"http://{node.address}/v1/topics")
    with socket.create_connection(("127.0.0.1", node.port)) as connection:
        connection.sendall(HTTP_2_PREFACE)
        assert connection.makefile("rb").read().endswith(GOAWAY_FOR_INADEQUATE_SECURITY)


def test_without_the_setting_a_kafka_client_needs_tls():
    with SeedlogCluster(1, ["--passwords"], policy="") as cluster, connect(cluster.nodes[0]) as connection:
        assert ask(connection, "ApiVersions", 0) == DISCONNECTED
