"""This version reads the data of each release, and still has its API (docs/reference/compatibility.md)."""

import json
import tarfile

import pytest
from confluent_kafka import Producer, TopicPartition

from compatibility.contents import SECONDS_MAX, as_root, committed_records, contents
from compatibility.public_api import public_api
from compatibility.record_release import PASSWORD, PERIODS, RELEASES, UNFINISHED_JOBS
from fixtures import SeedlogCluster
from fixtures.libraries import confluent
from fixtures.share_groups import finish, worker
from fixtures.tiering import EVICT_ALL, TieredCluster

VERSIONS = sorted(file.stem for file in RELEASES.glob("*.json"))


@pytest.mark.parametrize("version", VERSIONS)
def test_nothing_is_removed_from_the_apis_and_the_stored_types(version):
    released = set((RELEASES / f"{version}.txt").read_text().splitlines())
    assert released - public_api() == set()


@pytest.mark.parametrize("source", ["data", "backup"])
@pytest.mark.parametrize("version", VERSIONS)
def test_a_node_serves_and_continues_what_a_release_wrote(version, source, bucket):
    prefix = f"archive/{version}-{source}"
    cluster = TieredCluster(1, bucket, f"s3://{prefix}", ["--passwords"], policy="")
    data = cluster.nodes[0].data_directory
    with tarfile.open(RELEASES / f"{version}.tar.gz") as archive:
        archive.extractall(cluster.directory)
    bucket.upload(cluster.directory / "bucket", prefix)

    if source == "backup":
        cluster.seedlog("backup", "verify", cluster.directory / "backup")
        cluster.seedlog("backup", "restore", cluster.directory / "backup", data, f"--tier=s3://{prefix}")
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

        if "share_groups" in recorded:
            continue_with_the_formats_of_level_7(cluster)


def continue_with_the_formats_of_level_7(cluster: TieredCluster) -> None:
    cluster.seedlog("tier", "claim", "--yes")
    for period in PERIODS:
        cluster.seedlog("topic", "set", f"{period}.archive", *EVICT_ALL, "--yes")
        with worker(cluster.brokers, f"{period}.workers", f"{period}.jobs", as_root(cluster)) as consumer:
            assert finish(consumer, len(UNFINISHED_JOBS)) == UNFINISHED_JOBS

    for period in PERIODS:
        cluster.wait_until_evicted(f"{period}.archive")
        assert cluster.seedlog("consume", f"{period}.archive").split() == b"1 2 0 1 2 0 1 2 0".split()


def commit_payment(cluster: SeedlogCluster, period: str) -> None:
    producer = Producer(as_root(cluster) | {"transactional.id": period})
    producer.init_transactions(SECONDS_MAX)
    producer.begin_transaction()
    producer.produce(f"{period}.payments", "new")
    producer.commit_transaction(SECONDS_MAX)


def payments_for_user(cluster: SeedlogCluster, user: str, mechanism: str) -> dict[int, bytes]:
    login = confluent.password(str(cluster.certs / "ca.pem"), user, PASSWORD, mechanism)
    records = committed_records({"bootstrap.servers": cluster.brokers} | login, TopicPartition(f"{user}.payments", 0))
    return {record.offset(): record.value() for record in records}
