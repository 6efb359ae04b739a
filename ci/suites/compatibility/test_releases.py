"""This version reads the data of each release, and still has its API (docs/reference/compatibility.md)."""

import json
import tarfile

import pytest
from confluent_kafka import Producer, TopicPartition

from compatibility.contents import SECONDS_MAX, as_root, committed_records, contents
from compatibility.public_api import public_api
from compatibility.record_release import PASSWORD, PERIODS, RELEASES
from fixtures import SeedlogCluster

VERSIONS = sorted(file.stem for file in RELEASES.glob("*.json"))


@pytest.mark.parametrize("version", VERSIONS)
def test_nothing_is_removed_from_the_apis_and_the_stored_types(version):
    released = set((RELEASES / f"{version}.txt").read_text().splitlines())
    assert released - public_api() == set()


@pytest.mark.parametrize("source", ["data", "backup"])
@pytest.mark.parametrize("version", VERSIONS)
def test_a_node_serves_and_continues_what_a_release_wrote(version, source):
    cluster = SeedlogCluster(1, ["--passwords"], policy="")
    data = cluster.nodes[0].data_directory
    with tarfile.open(RELEASES / f"{version}.tar.gz") as archive:
        archive.extractall(cluster.directory)

    if source == "backup":
        cluster.seedlog("backup", "verify", cluster.directory / "backup")
        cluster.seedlog("backup", "restore", cluster.directory / "backup", data)
    else:
        (cluster.directory / "data").rename(data)
    cluster.seedlog("node", "verify", data)

    with cluster:
        # An older release has fewer kinds of contents.
        recorded = json.loads((RELEASES / f"{version}.json").read_text())
        served = contents(cluster)
        assert {kind: served[kind] for kind in recorded} == recorded

        for period in PERIODS:
            # A restore aborts the open transactions.
            assert (period.encode() in cluster.seedlog("transaction", "list")) == (source == "data")
            commit_payment(cluster, period)

            for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"]:
                assert payments_for_user(cluster, period, mechanism) == {0: b"committed", 2: b"committed", 4: b"new"}


def commit_payment(cluster: SeedlogCluster, period: str) -> None:
    producer = Producer(as_root(cluster) | {"transactional.id": period})
    producer.init_transactions(SECONDS_MAX)
    producer.begin_transaction()
    producer.produce(f"{period}.payments", "new")
    producer.commit_transaction(SECONDS_MAX)


def payments_for_user(cluster: SeedlogCluster, user: str, mechanism: str) -> dict[int, bytes]:
    login = {
        "bootstrap.servers": cluster.brokers,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(cluster.certs / "ca.pem"),
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": PASSWORD,
    }
    records = committed_records(login, TopicPartition(f"{user}.payments", 0))
    return {record.offset(): record.value() for record in records}
