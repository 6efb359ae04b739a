"""Kafka's Python clients and kcat against real nodes."""

import pytest

from clients.libraries import aio, confluent, kafka_python
from clients.libraries.admin import Admin
from fixtures import need
from fixtures.topics import create_topic


@pytest.fixture(scope="session", autouse=True)
def tools():
    need("kcat")


@pytest.fixture(params=[confluent, kafka_python, aio], ids=["confluent-kafka", "kafka-python", "aiokafka"])
def client(request):
    """Runs the test with each library."""
    return request.param


@pytest.fixture
def topic(cluster) -> str:
    return create_topic(cluster)


@pytest.fixture
def admin(cluster):
    with Admin(cluster.brokers) as admin:
        yield admin
