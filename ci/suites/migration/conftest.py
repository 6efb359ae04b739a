import pytest

from fixtures import KafkaCluster


@pytest.fixture(scope="session")
def kafka():
    with KafkaCluster(1, {"log.retention.hours": 168}) as running:
        yield running
