"""Batches that are small only after compression. Whatever a node accepts must work with each of its features."""

import pytest

from fixtures import SeedlogCluster
from fixtures.compaction import wait_until_compacted
from fixtures.libraries import confluent, native
from fixtures.libraries.common import Record

ONE_BATCH = confluent.compressed("gzip") | {
    "linger.ms": 30_000,
    "batch.size": 10**7,
    "batch.num.messages": 10**6,
    "message.max.bytes": 10**7,
    "queue.buffering.max.messages": 10**6,
}
BATCHES = {
    "one document": [Record(key=b"k", value=b"needle " + bytes(6_000_000))],
    "many records": [Record(key=b"%d" % number, value=b"") for number in range(99_999)] + [Record(b"k", b"needle")],
}


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(1, ["--memory=256MiB"]) as running:
        yield running


@pytest.mark.parametrize("name", BATCHES)
def test_a_batch_is_read_searched_compacted_and_mirrored(cluster, admin, name):
    records = BATCHES[name]
    last = len(records) - 1
    topic = admin.create_topic({"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})
    assert confluent.write(cluster.brokers, topic, [Record(b"k", b"old"), *records], ONE_BATCH)[-1] == last + 1
    wait_until_compacted(cluster, topic)
    expected = dict(enumerate(records, start=1))

    assert confluent.read(cluster.brokers, topic, len(records)) == expected
    assert native.read_grpc(cluster, topic) == expected
    [over_http] = cluster.nodes[0].http(f"/v1/topics/{topic}/records?offset={last + 1}&max_records=1")["records"]
    assert native.from_json([over_http]) == {last + 1: records[last]}
    found = cluster.nodes[0].http(f"/v1/topics/{topic}/search", {"text": "needle", "newest_first": True})
    assert [record["offset"] for record in found["records"]] == [last + 1]

    with SeedlogCluster(1) as destination:
        destination.seedlog("mirror", "--once", "--from", cluster.brokers, "--topic", topic)
        assert native.read_grpc(destination, topic) == expected
