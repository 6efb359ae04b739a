"""Kafka's Python clients and kcat against real nodes."""

import contextlib
from collections.abc import Mapping

import pytest

from fixtures import need
from fixtures.libraries import aio, confluent, kafka_python
from fixtures.libraries.admin import Admin
from fixtures.topics import create_topic


@pytest.fixture(scope="session", autouse=True)
def tools():
    need("kcat")


@pytest.fixture(
    params=[confluent, kafka_python, pytest.param(aio, marks=pytest.mark.nightly)],
    ids=["confluent-kafka", "kafka-python", "aiokafka"],
)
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


@pytest.fixture
def start_producer(cluster):
    """Returns a function that starts a transactional producer of a library. The producer lives until the test ends."""
    with contextlib.ExitStack() as producers:

        def start(library, transactional_id: str, settings: Mapping = {}):
            producer = library.TransactionalProducer(cluster.brokers, transactional_id, settings)
            producers.callback(producer.close)
            producer.initialize()
            return producer

        yield start
