"""Tiered storage together with transactions, erasure and quotas."""

import time

from fixtures import SeedlogCluster, until
from fixtures.libraries import confluent
from fixtures.probes import files_containing
from fixtures.tiering import EVICT_ALL, TieredCluster, objects


def test_aborted_records_stay_hidden_in_the_bucket_in_a_mirror_and_after_a_restore(archive, prefix, tmp_path):
    with TieredCluster(1, archive, f"s3://{prefix}") as cluster, SeedlogCluster(1) as copy:
        cluster.seedlog("topic", "create", "orders", *EVICT_ALL)
        producer = confluent.TransactionalProducer(cluster.brokers, "shop")
        producer.initialize()
        for number, end in enumerate([producer.abort, producer.commit] * 2):
            producer.begin()
            producer.write("orders", b"%d" % number)
            end()
        cluster.wait_until_evicted("orders")

        producer.begin()
        producer.write("orders", b"open")
        cluster.seedlog("backup", "create", tmp_path / "backup")
        producer.abort()
        cluster.seedlog("produce", "-t", "orders", "-m", "last")
        cluster.wait_until_evicted("orders")

        copy.seedlog("mirror", f"--from={cluster.brokers}", "--topic=orders", "--once")
        for each in cluster, copy:
            assert confluent.read_to_end(each.brokers, "orders", "read_committed") == [b"1", b"3", b"last"]

    restored = TieredCluster(1, archive, f"s3://{prefix}")
    restored.seedlog("backup", "restore", tmp_path / "backup", restored.nodes[0].data_directory)
    with restored:
        restored.seedlog("produce", "-t", "orders", "-m", "new")
        restored.wait_until_evicted("orders")
        assert confluent.read_to_end(restored.brokers, "orders", "read_committed") == [b"1", b"3", b"new"]


def test_an_erasure_removes_the_local_copy_of_a_record_that_was_evicted_before_its_deletion(archive, prefix):
    secret = "a-record-of-the-deleted-topic"
    with TieredCluster(1, archive, f"s3://{prefix}", ["--tier-delete-delay=1s"]) as cluster:
        for topic, value in ("patients", secret), ("orders", "kept"):
            cluster.seedlog("topic", "create", topic, *EVICT_ALL)
            cluster.seedlog("produce", "-t", topic, "-z", "none", "-m", value)
            cluster.wait_until_evicted(topic)
        assert files_containing(cluster, secret)
        assert len(objects(archive, prefix)) == 2

        cluster.seedlog("topic", "delete", "patients", "--yes")
        cluster.seedlog("cluster", "erase-deleted", "--yes")
        assert files_containing(cluster, secret) == []
        until("the bucket has lost the deleted topic", lambda: len(objects(archive, prefix)) == 1)
        assert cluster.seedlog("consume", "-t", "orders") == b"kept\n"


def test_a_quota_slows_a_replay_from_the_bucket(archive, prefix):
    count, record_bytes, bytes_per_s, burst_seconds = 50, 100_000, 250_000, 10
    with TieredCluster(1, archive, f"s3://{prefix}") as cluster:
        cluster.seedlog("topic", "create", "orders", *EVICT_ALL)
        cluster.seedlog("produce", "-t", "orders", "-z", "none", input=(b"x" * record_bytes + b"\n") * count)
        cluster.wait_until_evicted("orders")
        cluster.seedlog("quota", "set", "--for-default-user", f"--consumer-rate={bytes_per_s}")

        began = time.monotonic()
        assert len(confluent.read(cluster.brokers, "orders", count)) == count
        # The last object is delivered before it is paid for.
        assert time.monotonic() - began >= (count * record_bytes - (1 << 20)) / bytes_per_s - burst_seconds
