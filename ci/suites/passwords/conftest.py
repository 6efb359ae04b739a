"""Kafka clients that log in with a password."""

import contextlib

import pytest

from fixtures import STABLE_LEADER, SeedlogCluster
from fixtures.accounts import Account
from fixtures.apps.reference_client import ReferenceClient
from fixtures.libraries import confluent
from fixtures.topics import unique_name


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(3, ["--passwords", STABLE_LEADER], policy="") as cluster:
        yield cluster


@pytest.fixture
def root(cluster):
    """A client with the certificate `root`."""
    files = (str(cluster.certs / name) for name in ("ca.pem", "root-client.pem", "root-client-key.pem"))
    with contextlib.closing(ReferenceClient(cluster, confluent.tls(*files))) as client:
        yield client


@pytest.fixture
def account(cluster) -> Account:
    return Account.create(cluster, unique_name("application"))
