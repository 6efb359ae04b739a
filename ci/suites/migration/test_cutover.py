"""What stops a topic, and what a cutover refuses."""

import contextlib
import json
import os
import re
import signal
import time
import urllib.request

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from fixtures import KafkaCluster, SeedlogCluster, free_port, until
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import PATIENCE, eventually, eventually_equal
from fixtures.background import repeating
from fixtures.topics import unique_name
from migration.mirror import Mirror, assert_same_topic, read_committed
from migration.shop import recreate_topic, write


class Copy:
    """A topic with one partition, whose first two records have been copied."""

    def __init__(self, kafka: KafkaCluster, seedlog: SeedlogCluster):
        self.kafka = ReferenceClient(kafka)
        self.seedlog = ReferenceClient(seedlog)
        self.topic = unique_name("copy")
        self.mirror = Mirror(kafka.brokers, seedlog, "-t", self.topic)
        self.kafka.create_topic(self.topic, 1)
        self.write("a", "b")
        self.mirror.succeeds("--once")

    def write(self, *values: str) -> None:
        write(self.kafka, self.topic, *values)

    def change_setting(self, name: str, value: str) -> None:
        self.kafka.change_setting(self.topic, name, value)
        eventually_equal(name, lambda: self.kafka.settings(self.topic)[name], value)

    def delete_records(self, client: ReferenceClient, end: int) -> None:
        [response] = client.admin.delete_records([TopicPartition(self.topic, 0, end)]).values()
        response.result()


@pytest.fixture(scope="module")
def seedlog():
    with SeedlogCluster(1) as running:
        yield running


@pytest.fixture
def copy(kafka, seedlog):
    return Copy(kafka, seedlog)


def is_writable(seedlog: SeedlogCluster, topic: str) -> bool:
    return seedlog.nodes[0].http(f"/v1/topics/{topic}")["mirror_of"] == ""


def test_a_running_producer_prevents_the_cutover_and_the_mirror_continues(copy, seedlog):
    with copy.mirror.running():
        with repeating(lambda: copy.write("more"), pause_seconds=1):
            copy.mirror.fails("--cut-over", "is still being written")
        assert not is_writable(seedlog, copy.topic)
        copy.write("last")
        eventually("the mirror continues", lambda: copy.seedlog.table(copy.topic) == {"key": "last"})


def test_an_open_transaction_prevents_the_cutover(copy):
    producer = Producer(copy.kafka.connection | {"transactional.id": copy.topic})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce(copy.topic, "open")
    producer.flush(PATIENCE)
    copy.mirror.fails("--cut-over", "has an open transaction from offset 2")


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_with_members_prevents_the_cutover(copy, protocol):
    copy.kafka.commit(copy.topic, copy.topic, {0: 1})
    settings = {"group.id": copy.topic, "group.protocol": protocol}
    with contextlib.closing(Consumer(copy.kafka.connection | settings)) as consumer:
        consumer.subscribe([copy.topic])
        assert consumer.poll(PATIENCE).value() == b"b"
        copy.mirror.fails("--cut-over", "still has members")
    copy.mirror.succeeds("--cut-over")
    assert copy.seedlog.committed_offsets(copy.topic, copy.topic) == {0: 2}


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_that_has_never_committed_prevents_the_cutover(copy, protocol):
    settings = {"group.id": copy.topic, "group.protocol": protocol, "enable.auto.commit": False}
    with contextlib.closing(Consumer(copy.kafka.connection | settings | {"auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe([copy.topic])
        assert consumer.poll(PATIENCE).value() == b"a"
        copy.mirror.fails("--cut-over", "still has members")


def test_a_group_that_has_continued_in_kafka_after_a_rehearsal_prevents_the_cutover(copy):
    copy.seedlog.commit(copy.topic, copy.topic, {0: 1})
    copy.kafka.commit(copy.topic, copy.topic, {0: 2})
    copy.mirror.fails("--cut-over", "at the source, but at 1 at the destination")


def test_a_group_that_has_continued_in_a_released_topic_prevents_the_next_cutover(copy):
    copy.kafka.commit(copy.topic, copy.topic, {0: 1})
    copy.seedlog.commit(copy.topic, copy.topic, {0: 2})
    assert "continues from the later offsets" in copy.mirror.succeeds("--cut-over")
    copy.kafka.commit(f"{copy.topic}-late", copy.topic, {0: 1})
    copy.mirror.fails("--cut-over", "but has no offset at the destination")


def test_a_lagging_mirror_does_not_rewind_a_group_that_has_moved(copy):
    copy.kafka.commit(copy.topic, copy.topic, {0: 1})
    copy.write(*[os.urandom(5000).hex() for _ in range(20)])
    metrics = f"127.0.0.1:{free_port()}"

    def offsets_age() -> int:
        with urllib.request.urlopen(f"http://{metrics}/metrics", timeout=10) as page:
            return int(re.search(r"^seedlog_mirror_group_offsets_age_seconds (\d+)", page.read().decode(), re.M)[1])

    with copy.mirror.running("--rate=20kB", f"--metrics-addr={metrics}") as process:
        eventually("the mirror has read the offsets", lambda: metrics in copy.mirror.log() and offsets_age() >= 2)
        process.send_signal(signal.SIGSTOP)
        copy.kafka.commit(copy.topic, copy.topic, {0: 2})
        copy.mirror.succeeds("--once")
        process.send_signal(signal.SIGCONT)

        def has_caught_up() -> bool:
            assert copy.seedlog.committed_offsets(copy.topic, copy.topic) == {0: 2}
            return offsets_age() < 2

        until("the mirror copies current offsets", has_caught_up, PATIENCE)


def test_a_topic_that_existed_before_the_copy_loses_its_retention(copy, kafka, seedlog):
    seedlog.seedlog("topic", "delete", copy.topic, "--yes")
    seedlog.seedlog("topic", "create", copy.topic, "--max-age=1s")
    copy.mirror.succeeds("--cut-over")
    assert_same_topic(kafka, seedlog, copy.topic)
    assert copy.seedlog.settings(copy.topic)["retention.ms"] == "604800000"


def test_records_that_are_missing_from_the_copy_prevent_the_cutover(copy):
    copy.delete_records(copy.seedlog, 1)
    copy.mirror.fails("--cut-over", "has deleted the offsets 0..1")


def test_a_missed_deletion_prevents_the_cutover_until_the_topic_is_copied_again(copy, kafka, seedlog):
    for name, value in ("cleanup.policy", "compact"), ("delete.retention.ms", "0"), ("segment.ms", "100"):
        copy.change_setting(name, value)
    copy.kafka.send(copy.topic, "key", None)

    def has_forgotten_the_key() -> bool:
        copy.kafka.send(copy.topic, "other", "a value that makes the partition dirty " * 100)
        copy.kafka.flush()
        return all(record.key != b"key" for record in read_committed(kafka, copy.topic).records)

    eventually("Kafka has removed the tombstone", has_forgotten_the_key)
    copy.mirror.fails("--cut-over", "the key of the destination's record at offset 1 is deleted")
    seedlog.seedlog("topic", "delete", copy.topic, "--yes")
    copy.mirror.succeeds("--cut-over")
    assert_same_topic(kafka, seedlog, copy.topic, is_compacted=True)


def test_a_killed_cutover_can_be_repeated_and_a_late_record_is_reported(copy, seedlog):
    with copy.mirror.running("--cut-over"):
        eventually(
            "the topic is closing", lambda: "#" in seedlog.nodes[0].http(f"/v1/topics/{copy.topic}")["mirror_of"]
        )
    copy.mirror.fails("--once", "run --cut-over again")
    assert "made writable: 1 topic" in copy.mirror.succeeds("--cut-over")
    assert json.loads((seedlog.directory / "cutover.json").read_text())[copy.topic]["ends"] == [2]

    write(copy.seedlog, copy.topic, "new")
    assert "already writable, with the last records of the source: 1 topic" in copy.mirror.succeeds("--cut-over")
    copy.write("late")
    copy.mirror.fails("--once", "lacks the source's record at offset 2")


def test_the_copy_follows_settings_and_trims_and_gets_its_retention_at_the_cutover(copy):
    copy.change_setting("retention.bytes", "5000000")
    copy.change_setting("max.message.bytes", "2000000")
    copy.delete_records(copy.kafka, 1)
    copy.mirror.succeeds("--once")
    assert copy.seedlog.start_offsets(copy.topic) == {0: 1}
    assert copy.seedlog.settings(copy.topic).items() >= {"max.message.bytes": "2000000", "retention.ms": "-1"}.items()

    copy.mirror.succeeds("--cut-over")
    assert (
        copy.seedlog.settings(copy.topic).items() >= {"retention.bytes": "5000000", "retention.ms": "604800000"}.items()
    )


def test_deleted_records_and_a_recreated_topic_stop_the_copy(copy):
    copy.write("c", "d")
    copy.delete_records(copy.kafka, 3)
    copy.mirror.fails("--once", "has deleted the offsets 2..3")
    recreate_topic(copy.kafka, copy.topic)
    copy.mirror.fails("--once", "created it again")


@pytest.mark.parametrize("codec", ["none", "zstd"])
def test_a_large_batch_is_split_and_a_large_record_is_named(copy, kafka, seedlog, codec):
    copy.change_setting("max.message.bytes", "30000000")
    assert "max.message.bytes exceeds" in copy.mirror.succeeds("--check")
    large = {"message.max.bytes": 30_000_000, "batch.size": 30_000_000, "linger.ms": 1000, "compression.type": codec}
    producer = Producer(copy.kafka.connection | large)
    producer.list_topics(copy.topic)
    for _ in range(20):
        producer.produce(copy.topic, os.urandom(1000) * 1000)
    producer.flush(PATIENCE)
    copy.mirror.succeeds("--once")
    assert_same_topic(kafka, seedlog, copy.topic)

    for size in 10, 9_000_000, 10:
        producer.produce(copy.topic, bytes(size))
    producer.flush(PATIENCE)
    copy.mirror.fails("--once", "refuses the record at offset 23")


def test_the_rate_is_limited(copy):
    copy.write(*[os.urandom(5000).hex() for _ in range(40)])
    started = time.monotonic()
    copy.mirror.succeeds("--once", "--rate=100kB")
    assert time.monotonic() - started >= 4
