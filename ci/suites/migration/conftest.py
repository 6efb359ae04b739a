import pytest

from applications.conftest import start  # noqa: F401 (a fixture)
from fixtures import KafkaCluster

pytest.register_assert_rewrite("migration.mirror", "transactions.bank", "transactions.client")


@pytest.fixture(scope="session")
def kafka():
    with KafkaCluster(1, {"log.retention.hours": 168, "log.cleaner.backoff.ms": 500}) as running:
        yield running
