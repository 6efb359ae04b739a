"""Compaction spares the newest records, as Kafka spares its active segment."""

from fixtures import SeedlogCluster, until
from fixtures.compaction import read_updates, wait_until_compacted

KEYS = 10
RECORDS = 400
VALUE_BYTES = 10_000
SEGMENT_BYTES = 1 << 20


def test_only_records_beyond_segment_bytes_or_segment_ms_are_compacted():
    settings = {"untouched": [], "by-size": [f"--config=segment.bytes={SEGMENT_BYTES}"], "by-age": []}
    with SeedlogCluster(1) as cluster:
        for topic, flags in settings.items():
            cluster.seedlog("topic", "create", topic, *flags)
            for _ in range(RECORDS // KEYS):
                records = [{"key_text": str(key), "value_text": "v" * VALUE_BYTES} for key in range(KEYS)]
                cluster.nodes[0].http(f"/v1/topics/{topic}/records", {"records": records})
            cluster.seedlog("topic", "set", topic, "--cleanup-policy=compact", "--yes")
        cluster.seedlog("topic", "set", "by-age", "--config=segment.ms=1000", "--yes")

        def count(topic: str) -> int:
            return len(read_updates(cluster, topic))

        wait_until_compacted(cluster, "by-age")
        until("the large topic is compacted", lambda: count("by-size") < RECORDS)
        spared = SEGMENT_BYTES // (KEYS * VALUE_BYTES) * KEYS
        assert [count(topic) for topic in settings] == [RECORDS, KEYS + spared, KEYS]
