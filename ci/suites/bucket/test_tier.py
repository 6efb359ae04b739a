"""Tiered storage on a real S3 server: what an operator and the clients see."""

import contextlib
import json
import time

import pytest
from kafka import KafkaConsumer, TopicPartition

from fixtures import STABLE_LEADER, SeedlogCluster, need, run, until
from fixtures.bucket_proxy import ExtraHeader, Fault, Refusal, proxy_of
from fixtures.tiering import EVICT_ALL, TieredCluster, objects

EXPIRY = ExtraHeader("x-amz-expiration", 'expiry-date="Fri, 23 Dec 2050 00:00:00 GMT", rule-id="old-backups"')


def lines(count, first=0):
    return b"".join(b"%d %s\n" % (number, b"x" * 1000) for number in range(first, first + count))


def fill(cluster, count=5000):
    """Writes about five objects to the topic `orders`, and waits for their eviction."""
    cluster.seedlog("topic", "create", "orders", *EVICT_ALL)
    cluster.seedlog("produce", "-t", "orders", input=lines(count))
    cluster.wait_until_evicted("orders")


def refusal(cluster):
    result = cluster.try_seedlog("topic", "set", "default", "--local-max-age=1d")
    assert result.returncode == 1
    assert b"tiering" not in cluster.seedlog("topic", "describe", "default")
    return result.stderr.decode()


def status(cluster):
    result = cluster.try_seedlog("status")
    return (result.stdout + result.stderr).decode()


def kcat(cluster, *arguments):
    need("kcat")
    return run("kcat", "-b", cluster.brokers, *arguments, text=False, timeout=60)


def test_a_node_without_a_bucket_refuses_tiering():
    with SeedlogCluster(1) as cluster:
        assert "no setting `tier`" in refusal(cluster)


@pytest.mark.parametrize(
    ("variables", "cause"),
    [
        ({"AWS_SECRET_ACCESS_KEY": "wrong"}, "check AWS_SECRET_ACCESS_KEY"),
        ({"AWS_ACCESS_KEY_ID": "wrong"}, "check AWS_ACCESS_KEY_ID"),
        ({"AWS_ALLOW_HTTP": "false"}, "AWS_ALLOW_HTTP"),
    ],
    ids=["secret", "key", "http"],
)
def test_wrong_settings_are_named_when_tiering_is_enabled(archive, prefix, variables, cause):
    cluster = TieredCluster(1, archive, f"s3://{prefix}")
    cluster.nodes[0].environment |= variables
    with cluster:
        assert cause in refusal(cluster)


# SeaweedFS would create a missing bucket.
@pytest.mark.parametrize(
    ("fault", "cause"),
    [(Refusal(404, "NoSuchBucket"), "bucket does not exist"), (Fault.STALL, "cannot reach")],
    ids=["missing", "silent"],
)
def test_a_wrong_url_is_named_when_tiering_is_enabled(archive, fault, cause):
    with proxy_of(archive, lambda _: fault) as proxy, TieredCluster(1, proxy, "s3://archiv/tier") as cluster:
        message = refusal(cluster)
    assert "s3://archiv/tier" in message and cause in message


def test_a_lifecycle_rule_prevents_tiering_and_later_stops_evictions(archive, prefix):
    rule = [EXPIRY]
    with proxy_of(archive, lambda _: rule[0]) as proxy, TieredCluster(1, proxy, f"s3://{prefix}") as cluster:
        assert 'rule-id="old-backups"' in refusal(cluster)

        rule[0] = None
        cluster.seedlog("topic", "create", "orders", *EVICT_ALL)
        rule[0] = EXPIRY
        cluster.seedlog("produce", "-t", "orders", input=lines(5000))
        until("the status names the rule", lambda: "old-backups" in status(cluster))
        assert cluster.partitions("orders")[0]["evicted_end"] == 0

        rule[0] = None
        cluster.wait_until_evicted("orders")


def test_all_protocols_read_and_search_across_the_boundary(archive, prefix):
    with TieredCluster(3, archive, f"s3://{prefix}", [STABLE_LEADER]) as cluster:
        fill(cluster)
        between_ms = round(time.time() * 1000)
        cluster.seedlog("produce", "-t", "orders", input=lines(3000, first=5000))
        cluster.wait_until_evicted("orders")
        cluster.seedlog("topic", "set", "orders", "--config=remote.storage.enable=false")
        cluster.seedlog("produce", "-t", "orders", input=lines(10, first=8000))

        assert cluster.partitions("orders")[0]["evicted_end"] == 8000
        for node in cluster.nodes:
            assert cluster.seedlog("consume", "-t", "orders", f"--addr={node.address}") == lines(8010)
        assert cluster.seedlog("consume", "-t", "orders", "--group=audit") == lines(8010)
        assert kcat(cluster, "-C", "-t", "orders", "-e", "-X", "check.crcs=true") == lines(8010)
        assert kcat(cluster, "-Q", "-t", f"orders:0:{between_ms}") == b"orders [0] offset 5000\n"
        [record] = cluster.nodes[1].http("/v1/topics/orders/records?offset=1234&max_records=1")["records"]
        assert int(record["offset"]) == 1234

        with SeedlogCluster(1) as copy:
            copy.seedlog("mirror", f"--from={cluster.brokers}", "--topic=orders", "--once")
            assert copy.seedlog("consume", "-t", "orders") == lines(8010)


def test_a_hanging_bucket_delays_only_its_readers(archive, prefix):
    fault = [None]
    with proxy_of(archive, lambda _: fault[0]) as proxy, TieredCluster(1, proxy, f"s3://{prefix}") as cluster:
        fill(cluster)
        fault[0] = Fault.STALL
        cluster.seedlog("produce", "-t", "orders", input=lines(3000, first=5000))
        cluster.seedlog("produce", input=b"local\n")

        assert kcat(cluster, "-C", "-t", "orders", "-o", "5000", "-e") == lines(3000, first=5000)
        group = ["-G", "both", "-X", "auto.offset.reset=earliest", "-c", "1"]
        assert kcat(cluster, *group, "orders", "default") == b"local\n"
        until("the status names the bucket", lambda: "tiered storage cannot be used" in status(cluster))

        fault[0] = None
        cluster.wait_until_evicted("orders")
        assert kcat(cluster, "-C", "-t", "orders", "-e") == lines(8000)


def test_a_lost_object_is_an_error_for_verification_consumers_and_restores(archive, prefix, tmp_path):
    with TieredCluster(1, archive, f"s3://{prefix}") as cluster:
        fill(cluster)
        assert cluster.seedlog("tier", "verify", "--read").startswith(b"ok: read")
        assert b"5000 records are evicted" in cluster.seedlog("backup", "create", tmp_path / "backup")

        first, second, *_ = objects(archive, prefix)
        start, end = [int(path.split("-")[-2]) for path in (first, second)]
        archive.delete(second)

        verified = cluster.try_seedlog("tier", "verify", "--output=json")
        assert (verified.returncode, json.loads(verified.stdout)["lost_offset_count"]) == (1, end - start)
        consumed = cluster.try_seedlog("consume", "-t", "orders")
        assert (consumed.returncode, consumed.stdout) == (1, lines(start))
        assert_kafka_consumer_waits(cluster, start)
        assert cluster.seedlog("consume", "-t", "orders", f"--from={end}") == lines(5000 - end, first=end)

        restore = ["backup", "restore", tmp_path / "backup", tmp_path / "data"]
        assert b"tiered storage lacks evicted records" in cluster.try_seedlog(*restore).stderr
        assert not (tmp_path / "data" / "raft").exists()
        cluster.seedlog(*restore, "--partial")


def assert_kafka_consumer_waits(cluster, offset):
    """This library repeats a failed fetch without a pause."""
    with contextlib.closing(KafkaConsumer(bootstrap_servers=cluster.brokers, fetch_max_wait_ms=500)) as consumer:
        consumer.assign([TopicPartition("orders", 0)])
        consumer.seek(TopicPartition("orders", 0), offset)
        assert consumer.poll(3000) == {}
        assert consumer.position(TopicPartition("orders", 0)) == offset
        assert consumer.metrics()["consumer-fetch-manager-metrics"]["fetch-latency-avg"] > 100
    assert f"offset {offset}" in status(cluster)


def test_a_cluster_continues_in_a_new_bucket_after_the_loss_of_the_old_one(archive, prefix):
    with TieredCluster(1, archive, f"s3://{prefix}/old") as cluster:
        fill(cluster)
        cluster.kill()
        [node] = cluster.nodes
        node.command = [argument.replace(f"{prefix}/old", f"{prefix}/new") for argument in node.command]
        cluster.start()

        assert b"5000 evicted offsets cannot be read" in cluster.try_seedlog("tier", "claim", "--yes").stderr
        cluster.seedlog("tier", "claim", "--yes", "--partial")
        cluster.seedlog("produce", "-t", "orders", input=lines(3000, first=5000))
        cluster.wait_until_evicted("orders")
        assert cluster.seedlog("consume", "-t", "orders", "--from=5000") == lines(3000, first=5000)


def test_a_cutover_releases_nothing_if_the_source_of_a_tiered_copy_has_become_compacted(archive, prefix):
    with SeedlogCluster(1) as source, TieredCluster(1, archive, f"s3://{prefix}") as copy:
        copy.seedlog("topic", "defaults", "--local-max-bytes=1KiB", "--yes")
        for topic in "other", "users":
            source.seedlog("topic", "create", topic)
            source.seedlog("produce", "-t", topic, input=lines(3000))
        mirror = ["mirror", f"--from={source.brokers}", "--topic=other,users", "--log-format=text"]
        copy.seedlog(*mirror, "--once")
        until("records are evicted", lambda: copy.partitions("users")[0]["evicted_end"])

        source.seedlog("topic", "set", "users", "--cleanup-policy=compact", "--yes")
        assert b'"users" has become compacted' in copy.try_seedlog(*mirror, "--cut-over", "--yes").stderr
        assert copy.try_seedlog("produce", "-t", "other", input=b"refused\n").returncode == 1
