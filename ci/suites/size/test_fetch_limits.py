"""A fetch reads what it returns, and does not load a batch again that it has refused."""

from confluent_kafka import Producer

from fixtures import STABLE_LEADER, SeedlogCluster
from fixtures.probes import bytes_read
from fixtures.raw.connection import Request, call
from fixtures.raw.partitions import create_topics
from fixtures.raw.records import batch, fetched_records, produce

MIB = 1 << 20
READ_COMMITTED = 1


def test_a_batch_that_does_not_fit_is_not_read_again_while_the_fetch_skips_aborted_records():
    with SeedlogCluster(1, [STABLE_LEADER, "--scrub-rate=0"]) as cluster:
        [node] = cluster.nodes
        full, aborted = create_topics(node, ["orders"], 2)
        produce(node, [full], batch(b"fits"))
        produce(node, [full], batch(bytes(MIB - 1000)))

        producer = Producer({"bootstrap.servers": cluster.brokers, "transactional.id": "import", "batch.size": 20_000})
        producer.init_transactions()
        producer.begin_transaction()
        for _ in range(10 * MIB // 10_000):
            producer.produce(aborted.topic, bytes(10_000), partition=aborted.number)
        assert producer.flush(120) == 0
        producer.abort_transaction()

        positions = [
            {"partition": partition.number, "fetch_offset": 0, "partition_max_bytes": 100_000}
            for partition in (full, aborted)
        ]
        limits = {"max_wait_ms": 500, "min_bytes": MIB, "max_bytes": 4 * MIB}
        topics = [{"topic": full.topic, "partitions": positions}]
        fetch = Request("Fetch", 4, replica_id=-1, isolation_level=READ_COMMITTED, topics=topics, **limits)
        before = bytes_read(node)
        assert [record.value for record in fetched_records(call(node, fetch))] == [b"fits"]

        # Each read skips 1 MiB of aborted records, so loading the batch each time would take 20 MiB.
        assert bytes_read(node) - before < 16 * MIB
