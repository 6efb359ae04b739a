"""The two clusters, which all cases share."""

import pytest

from fixtures import KafkaCluster, SeedlogCluster

from .system import System, announced_versions
from .tool_runner import ToolRunner

KAFKA_SETTINGS = {
    # One coordinator for all groups.
    "offsets.topic.num.partitions": 1,
    # A write needs a majority, as in seedlog.
    "min.insync.replicas": 2,
    # A busy machine must not change leaders or in-sync replicas.
    "broker.session.timeout.ms": 300_000,
    "replica.lag.time.max.ms": 300_000,
    "controller.quorum.fetch.timeout.ms": 15_000,
    "offsets.commit.timeout.ms": 60_000,
    # Retention must not delete records in the middle of a case.
    "log.initial.task.delay.ms": 86_400_000,
    # A transaction expires as promptly as in seedlog.
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
    # Compaction begins sooner.
    "log.cleaner.backoff.ms": 500,
    # New topics become usable sooner.
    "controller.quorum.append.linger.ms": 1,
    "replica.fetch.backoff.ms": 50,
    "replica.fetch.wait.max.ms": 200,
}


@pytest.fixture(scope="session")
def kafka_cluster():
    with KafkaCluster(3, KAFKA_SETTINGS) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def seedlog_cluster():
    # The leader must remain the same throughout the run.
    with SeedlogCluster(3, ["--heartbeat-ms=1000"]) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def common_versions(kafka_cluster, seedlog_cluster) -> dict[str, range]:
    """For each API that seedlog announces, the versions that Kafka announces as well."""
    kafka = announced_versions(kafka_cluster)
    return {
        api: range(max(versions.start, kafka[api].start), min(versions.stop, kafka[api].stop))
        for api, versions in announced_versions(seedlog_cluster).items()
    }


@pytest.fixture(scope="session")
def kafka(kafka_cluster, common_versions):
    return System(kafka_cluster, common_versions)


@pytest.fixture(scope="session")
def seedlog(seedlog_cluster, common_versions):
    return System(seedlog_cluster, common_versions)


@pytest.fixture(scope="session")
def tool_runner():
    with ToolRunner.start() as runner:
        yield runner


def pytest_configure(config):
    config.addinivalue_line("markers", "nightly: not in the short part of the suite")
    # kafka-python loads its schemas with these functions.
    config.addinivalue_line("filterwarnings", "ignore:(read|open)_text is deprecated:DeprecationWarning")
