import pytest

from fixtures import STABLE_LEADER, KafkaCluster, SeedlogCluster
from migration.terminal import Terminal

pytest.register_assert_rewrite("migration.mirror")


@pytest.fixture(scope="session")
def kafka():
    with KafkaCluster(1, {"log.retention.hours": 168, "log.cleaner.backoff.ms": 500}) as running:
        yield running


@pytest.fixture(scope="module")
def seedlog():
    with SeedlogCluster(3, [STABLE_LEADER, "--passwords"], policy="") as running:
        yield running


@pytest.fixture(scope="module")
def terminal(kafka, seedlog):
    return Terminal(kafka, seedlog, seedlog.directory)
