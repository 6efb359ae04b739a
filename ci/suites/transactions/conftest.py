"""Real applications and clients get exact results from transactions, whatever fails."""

import contextlib

import pytest

from fixtures import STABLE_LEADER, SeedlogCluster, free_port
from fixtures.pipelines.client import Client
from transactions.proxy import Proxy


@pytest.fixture
def proxy():
    with contextlib.closing(Proxy()) as proxy:
        yield proxy


@pytest.fixture
def cluster(proxy):
    """Three nodes for one test. They send Kafka's clients to the proxy, which has a port for each of them."""
    ports = {f"node-{number}": free_port() for number in (1, 2, 3)}
    addresses = ",".join(f"{name}=127.0.0.1:{port}" for name, port in ports.items())

    with SeedlogCluster(3, [STABLE_LEADER, f"--advertise-client-addr={addresses}"]) as cluster:
        for node in cluster.nodes:
            proxy.forward(ports[node.name], node)
        yield cluster


@pytest.fixture
def client(cluster):
    with contextlib.closing(Client(cluster)) as client:
        yield client
