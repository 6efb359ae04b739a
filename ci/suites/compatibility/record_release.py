"""Records the fixture of a new release: `ci/suite compatibility/record_release.py`.

The fixture is an archive with a data directory, a backup and the objects of tiered storage, a JSON file with what the
release itself served, and a text file that lists its public API and its stored types.
"""

import json
import tarfile
from pathlib import Path

from confluent_kafka import AcknowledgeType, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from compatibility.contents import SECONDS_MAX, as_root, committed_records, contents
from compatibility.public_api import public_api
from fixtures import SeedlogCluster, until
from fixtures.share_groups import FROM_THE_START, create_dead_letter_topic, lag, produce, work, worker
from fixtures.tiering import EVICT_ALL, TieredCluster

RELEASES = Path(__file__).parent / "releases"
PASSWORD = "only-for-this-fixture"
# The state of the first period is read from a checkpoint, because its entries are purged. The second keeps its entries.
PERIODS = ["early", "late"]
TOPIC_DEFAULTS = {"early": "--max-age=30d", "late": "--max-message-bytes=2MiB"}
ERASURE_DELAYS = {"early": "20d", "late": "25d"}
SEGMENT_BYTES = 64 << 10
UNFINISHED_JOBS = [2, 5]


def test_record_the_fixture_of_this_version(bucket):
    flags = ["--passwords", f"--segment-bytes-max={SEGMENT_BYTES}"]
    with TieredCluster(1, bucket, "s3://archive/recorded", flags, policy="") as cluster:
        version = cluster.seedlog("--version").decode().split()[1]
        archive = RELEASES / f"{version}.tar.gz"
        assert not archive.exists(), "the fixture of a release never changes"

        backup = cluster.directory / "backup"
        write_period(cluster, "early")
        cluster.seedlog("backup", "create", backup)
        purge_current_segment(cluster, backup)
        write_period(cluster, "late")
        # A closed segment has an offset table, which the active one lacks.
        fill_segments(cluster, "large", 2)
        cluster.seedlog("backup", "create", backup)

        served = json.dumps(contents(cluster), indent=2, sort_keys=True)
        cluster.kill()
        bucket.download("archive/recorded", cluster.directory / "bucket")

        (RELEASES / f"{version}.json").write_text(served + "\n")
        (RELEASES / f"{version}.txt").write_text("\n".join(sorted(public_api())) + "\n")
        with tarfile.open(archive, "w:gz") as tar:
            tar.add(cluster.nodes[0].data_directory, "data", filter=without_reserve)
            tar.add(backup, "backup")
            tar.add(cluster.directory / "bucket", "bucket")


def without_reserve(file: tarfile.TarInfo) -> tarfile.TarInfo | None:
    return None if file.name.endswith("seedlog.reserve") else file


def write_period(cluster: TieredCluster, period: str) -> None:
    cluster.seedlog("user", "add", period, "--password-stdin", input=PASSWORD.encode())
    cluster.seedlog("acl", "allow", period, "--consume", "--topic", f"{period}.*", "--group", "*")
    cluster.seedlog("produce", "-m", period)

    write_orders(cluster, f"{period}.orders")
    cluster.seedlog("consume", "-t", f"{period}.orders", "--group", f"{period}.billing", "-n", 7)
    write_compacted(cluster, f"{period}.table")
    write_transactions(cluster, period)
    write_both_timestamp_types(cluster, f"{period}.clicks")
    read_with_consumer_protocol(cluster, f"{period}.shipping", f"{period}.orders")
    write_tiered(cluster, f"{period}.archive")
    work_on_jobs(cluster, f"{period}.workers", f"{period}.jobs")

    cluster.seedlog("cluster", "erasure", f"--delay={ERASURE_DELAYS[period]}", "--yes")
    cluster.seedlog("quota", "set", "--for-user", period, "--producer-rate=10MiB", "--consumer-rate=20MiB")
    cluster.seedlog("topic", "defaults", TOPIC_DEFAULTS[period], "--yes")


def write_orders(cluster: SeedlogCluster, topic: str) -> None:
    cluster.seedlog("topic", "create", topic, "--partitions=2", "--max-age=7d", "--config=max.message.bytes=50000")
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"]:
        producer = Producer(as_root(cluster) | {"compression.type": codec, "enable.idempotence": True})
        for number in range(8):
            producer.produce(topic, codec * 40, f"order-{number}", partition=number % 2, headers={"codec": codec})
        assert producer.flush(SECONDS_MAX) == 0
    cluster.seedlog("topic", "trim", topic, 2, "--partition=1", "--yes")


def write_compacted(cluster: SeedlogCluster, topic: str) -> None:
    cluster.seedlog("topic", "create", topic, "--cleanup-policy=compact", "--config=max.compaction.lag.ms=1")
    updates = b"kept:1\nchanged:1\ndeleted:1\nchanged:2\ndeleted:\nlast:1\n"
    cluster.seedlog("produce", "-t", topic, "--key-delimiter=:", "-Z", input=updates)
    partition = TopicPartition(topic, 0)
    until(f"{topic} is compacted", lambda: len(committed_records(as_root(cluster), partition)) == 4, 120)


def write_transactions(cluster: SeedlogCluster, period: str) -> None:
    topic = f"{period}.payments"
    cluster.seedlog("topic", "create", topic)
    with Consumer(as_root(cluster) | {"group.id": f"{period}.payer"}) as consumer:
        group = consumer.consumer_group_metadata()

    producer = Producer(as_root(cluster) | {"transactional.id": period, "transaction.timeout.ms": 900_000})
    producer.init_transactions(SECONDS_MAX)
    for offset, fate in enumerate(["committed", "aborted", "committed", "open"], start=1):
        producer.begin_transaction()
        producer.produce(topic, fate)
        assert producer.flush(SECONDS_MAX) == 0
        producer.send_offsets_to_transaction([TopicPartition(f"{period}.orders", 0, offset)], group, SECONDS_MAX)
        if fate == "committed":
            producer.commit_transaction(SECONDS_MAX)
        elif fate == "aborted":
            producer.abort_transaction(SECONDS_MAX)


def write_both_timestamp_types(cluster: SeedlogCluster, topic: str) -> None:
    cluster.seedlog("topic", "create", topic)
    producer = Producer(as_root(cluster))
    for timestamp_type in ["CreateTime", "LogAppendTime", "CreateTime"]:
        cluster.seedlog("topic", "set", topic, f"--config=message.timestamp.type={timestamp_type}")
        producer.produce(topic, timestamp_type, timestamp=1000)
        assert producer.flush(SECONDS_MAX) == 0


def read_with_consumer_protocol(cluster: SeedlogCluster, group: str, topic: str) -> None:
    """The member is static, so it stays in the group after it has closed."""
    options = {"group.id": group, "group.protocol": "consumer", "group.instance.id": "static"}
    with Consumer(as_root(cluster) | options | {"auto.offset.reset": "earliest"}) as consumer:
        consumer.subscribe([topic])
        assert len(consumer.consume(5, SECONDS_MAX)) == 5


def write_tiered(cluster: TieredCluster, topic: str) -> None:
    """The first object has a trimmed record, and the last record is only on the disk."""
    cluster.seedlog("topic", "create", topic, *EVICT_ALL)
    for _ in range(3):
        produce(cluster, topic, 3)
        cluster.wait_until_evicted(topic)
    cluster.seedlog("topic", "trim", topic, 1, "--yes")
    cluster.seedlog("topic", "set", topic, "--local-max-age=1d", "--config=segment.ms=3600000", "--yes")
    produce(cluster, topic, 1)


def work_on_jobs(cluster: SeedlogCluster, group: str, topic: str) -> None:
    """The topic has a replication factor."""
    admin = AdminClient(as_root(cluster))
    admin.create_topics([NewTopic(topic, 1, 1)])[topic].result()
    cluster.seedlog("group", "set", group, FROM_THE_START, "-cshare.delivery.count.limit=7")
    create_dead_letter_topic(cluster, group)
    produce(cluster, topic, 10)

    verdicts = dict.fromkeys(UNFINISHED_JOBS, AcknowledgeType.RELEASE) | {7: AcknowledgeType.REJECT}
    with worker(cluster.brokers, group, topic, as_root(cluster)) as consumer:
        jobs = until("jobs arrive", lambda: work(consumer, lambda job: verdicts.get(job, AcknowledgeType.ACCEPT)))
        assert jobs == list(range(10))
    until("the letter is written", lambda: lag(cluster, group) == len(UNFINISHED_JOBS))


def purge_current_segment(cluster: SeedlogCluster, backup: Path) -> None:
    """Fills segments with a topic and deletes it, so that the node relocates all other records."""
    segment = max(cluster.nodes[0].data_directory.rglob("*.store"))
    fill_segments(cluster, "filler", 24)
    cluster.seedlog("backup", "create", backup)
    cluster.seedlog("topic", "delete", "filler", "--yes")
    until(f"{segment.name} is purged", lambda: not segment.exists(), 120)


def fill_segments(cluster: SeedlogCluster, topic: str, count: int) -> None:
    for _ in range(count):
        cluster.seedlog("produce", "-t", topic, input=b"x" * SEGMENT_BYTES)
