"""Share groups with librdkafka's consumer."""

import time
from collections import Counter

import pytest
from confluent_kafka import AcknowledgeType

from fixtures import SeedlogCluster, until
from fixtures.background import repeating
from fixtures.compaction import read_updates, wait_until_compacted
from fixtures.libraries import confluent
from fixtures.libraries.common import Record
from fixtures.probes import files_containing
from fixtures.share_groups import FROM_THE_START, create_dead_letter_topic, describe, finish, lag, produce, work, worker
from fixtures.topics import unique_name


@pytest.fixture
def group(cluster) -> str:
    name = unique_name("workers")
    cluster.seedlog("group", "set", name, FROM_THE_START)
    return name


def test_a_slow_job_does_not_stop_the_other_workers_of_its_partition(cluster, group, topic):
    produce(cluster, topic, 100)
    with worker(cluster.brokers, group, topic) as slow, worker(cluster.brokers, group, topic) as fast:
        held = {int(message.value()) for message in until("the slow worker has jobs", lambda: slow.poll(0.1))}
        done = []
        until("the other jobs are done", lambda: done.extend(work(fast)) or len(done) + len(held) >= 100, interval=0)
        assert sorted([*done, *held]) == list(range(100))
        assert lag(cluster, group) == len(held)


def test_a_job_that_is_given_up_gets_a_dead_letter(cluster, group, topic):
    letters = create_dead_letter_topic(cluster, group)
    produce(cluster, topic, 20)

    verdicts = {3: AcknowledgeType.RELEASE, 7: AcknowledgeType.REJECT}
    deliveries = Counter()
    with worker(cluster.brokers, group, topic) as consumer:

        def is_done() -> bool:
            deliveries.update(work(consumer, lambda job: verdicts.get(job, AcknowledgeType.ACCEPT)))
            return len(deliveries) == 20 and lag(cluster, group) == 0

        until("all jobs are finished", is_done, interval=0)

    assert deliveries == dict.fromkeys(range(20), 1) | {3: 5}
    found = {letter.value: dict(letter.headers) for letter in confluent.read(cluster.brokers, letters, 2).values()}
    assert {job: headers["__dlq.errors.delivery.count"] for job, headers in found.items()} == {b"3": b"5", b"7": b"1"}
    assert describe(cluster, group)["share"]["given_up_records"] == 2


def test_no_confirmed_job_returns_after_the_leader_is_killed(cluster, group, topic):
    produce(cluster, topic, 300)
    confirmed = []
    with worker(cluster.brokers, group, topic) as first, worker(cluster.brokers, group, topic) as second:

        def has_confirmed(count: int) -> bool:
            confirmed.extend(work(first) + work(second))
            return len(confirmed) >= count

        until("a third is done", lambda: has_confirmed(100), interval=0)
        leader = cluster.wait_until_ready()
        leader.kill()
        leader.start()
        cluster.wait_until_ready()
        until("all jobs are finished", lambda: has_confirmed(300) or lag(cluster, group) == 0, interval=0)
    assert len(confirmed) == len(set(confirmed)) > 200


def test_a_group_continues_after_a_cutover_and_starts_again_after_a_seek():
    with SeedlogCluster(1) as source, SeedlogCluster(1) as destination:
        source.seedlog("group", "set", "workers", FROM_THE_START)
        create_dead_letter_topic(source, "workers")
        produce(source, "jobs", 1)
        with worker(source.brokers, "workers", "jobs") as consumer:
            assert until("the job is done", lambda: work(consumer)) == [0]
        source.seedlog("produce", "-t", "jobs", "-m", "1")

        destination.seedlog("mirror", f"--from={source.brokers}", "--cut-over", "--yes")
        assert describe(destination, "workers")["share"]["settings"] == describe(source, "workers")["share"]["settings"]
        with worker(destination.brokers, "workers", "jobs") as consumer:
            assert until("the next job is done", lambda: work(consumer)) == [1]

        destination.seedlog("group", "seek", "workers", "-t", "jobs", "--to", "earliest", "--yes")
        assert lag(destination, "workers") == 2


def test_a_cutover_keeps_the_jobs_that_no_worker_has_seen():
    with SeedlogCluster(1) as source, SeedlogCluster(1) as destination:
        source.seedlog("topic", "create", "jobs")
        source.seedlog("group", "set", "unstarted", FROM_THE_START)
        with worker(source.brokers, "stopped", "jobs") as consumer:
            until("the worker has joined", lambda: work(consumer) or b"stopped" in source.seedlog("group", "list"))
        source.seedlog("topic", "set", "jobs", "--partitions=2", "--yes")
        source.seedlog("produce", "-t", "jobs", "-p", "1", "-m", "7")

        destination.seedlog("mirror", f"--from={source.brokers}", "--cut-over", "--yes")
        assert b"earliest" in destination.seedlog("group", "set", "unstarted")
        with worker(destination.brokers, "stopped", "jobs") as consumer:
            assert finish(consumer, 1) == [7]


def test_a_seek_creates_a_share_group_and_counts_the_finished_jobs_that_it_repeats(cluster, group, topic):
    produce(cluster, topic, 5)
    cluster.seedlog("group", "seek", group, "-t", topic, "--to=start", "--yes")
    assert describe(cluster, group)["protocol"] == "share"

    with worker(cluster.brokers, group, topic) as consumer:
        verdicts = {0: AcknowledgeType.RELEASE}
        until("the jobs are delivered", lambda: work(consumer, lambda job: verdicts.get(job, AcknowledgeType.ACCEPT)))
    assert b"read at most 4 records again" in cluster.seedlog("group", "seek", group, "--shift-by=1", "--dry-run")


def test_a_quota_slows_a_greedy_group_and_no_other(cluster, group, topic):
    count, job_bytes, bytes_per_s, burst_seconds = 30, 10_000, 20_000, 10
    jobs = [Record(value=b"%*d" % (job_bytes, job)) for job in range(count)]
    confluent.write(cluster.brokers, topic, jobs, {"batch.num.messages": 1})
    modest_group = unique_name("modest")
    cluster.seedlog("group", "set", modest_group, FROM_THE_START)
    leader = cluster.wait_until_ready()
    cluster.seedlog(
        "quota", "set", "--for-client-id=greedy", f"--consumer-rate={bytes_per_s}", "--addr", leader.address
    )

    began, done = time.monotonic(), []
    with (
        worker(cluster.brokers, group, topic, {"client.id": "greedy", "max.poll.records": 1}) as greedy,
        worker(cluster.brokers, modest_group, topic) as modest,
        repeating(lambda: done.extend(work(greedy)), 0),
    ):
        until("the burst is used up", lambda: len(done) * job_bytes >= burst_seconds * bytes_per_s)
        assert finish(modest, count) == list(range(count))
        assert len(done) < count
        until("the greedy group is done", lambda: len(done) >= count)

    assert done == list(range(count))
    # The last job is delivered before it is paid for.
    assert time.monotonic() - began >= (count - 1) * job_bytes / bytes_per_s - burst_seconds


def test_a_restored_group_has_its_settings_and_delivers_what_was_unfinished_at_the_backup(tmp_path):
    with SeedlogCluster(1) as original:
        original.seedlog("group", "set", "workers", FROM_THE_START, "-cshare.delivery.count.limit=7")
        produce(original, "jobs", 10)
        with worker(original.brokers, "workers", "jobs") as consumer:
            verdicts = dict.fromkeys([2, 5], AcknowledgeType.RELEASE) | {7: AcknowledgeType.REJECT}
            first = until("jobs arrive", lambda: work(consumer, lambda job: verdicts.get(job, AcknowledgeType.ACCEPT)))
            assert first == list(range(10))
            original.seedlog("backup", "create", tmp_path / "backup")
            saved = describe(original, "workers")["share"]
            assert finish(consumer, 2) == [2, 5]

    restored = SeedlogCluster(1)
    restored.seedlog("backup", "restore", tmp_path / "backup", restored.nodes[0].data_directory)
    with restored:
        assert describe(restored, "workers")["share"] == saved
        assert (saved["settings"]["share.delivery.count.limit"], saved["given_up_records"]) == ("7", 1)
        with worker(restored.brokers, "workers", "jobs") as consumer:
            assert finish(consumer, 2) == [2, 5]
        assert lag(restored, "workers") == 0


def test_read_committed_skips_aborted_jobs_and_waits_for_open_transactions(cluster, group, topic, start_producer):
    cluster.seedlog("group", "set", group, "-cshare.isolation.level=read_committed")
    producer = start_producer(confluent, unique_name("shop"))
    for job, end in enumerate([producer.abort, producer.commit, producer.abort, producer.commit]):
        producer.begin()
        producer.write(topic, b"%d" % job)
        end()
    producer.begin()
    producer.write(topic, b"4")
    cluster.seedlog("produce", "-t", topic, "-m", "5")

    with worker(cluster.brokers, group, topic) as consumer:
        assert finish(consumer, 2) == [1, 3]
        producer.abort()
        assert finish(consumer, 1) == [5]
        until("the markers are finished, too", lambda: not work(consumer) and lag(cluster, group) == 0)


def test_a_group_crosses_gaps_of_compaction_that_are_longer_than_its_window(cluster, group, topic):
    keys = {0: b"first", 2500: b"middle"}
    jobs = [Record(keys.get(job, b"replaced"), b"%d" % job) for job in range(5000)]
    confluent.write(cluster.brokers, topic, jobs, {"batch.num.messages": 700})
    cluster.seedlog("topic", "set", topic, "--cleanup-policy=compact", "--config=max.compaction.lag.ms=1", "--yes")
    wait_until_compacted(cluster, topic)
    assert len(read_updates(cluster, topic)) == 3

    with worker(cluster.brokers, group, topic) as consumer:
        assert finish(consumer, 3) == [0, 2500, 4999]
    assert lag(cluster, group) == 0


def test_jobs_that_are_trimmed_while_they_are_locked_leave_the_disk_and_get_no_copy():
    secret = "a-job-that-must-be-erased"
    with SeedlogCluster(1) as cluster:
        cluster.seedlog("group", "set", "workers", FROM_THE_START)
        letters = create_dead_letter_topic(cluster, "workers")
        cluster.seedlog("produce", "-t", "jobs", "-z", "none", "-m", secret)
        cluster.seedlog("produce", "-t", "jobs", "-m", "1")

        with worker(cluster.brokers, "workers", "jobs") as consumer:
            trimmed, kept = until("the jobs are locked", lambda: consumer.poll(0.1))
            assert files_containing(cluster, secret)
            cluster.seedlog("topic", "trim", "jobs", 1, "--yes")
            cluster.seedlog("cluster", "erase-deleted", "--yes")

            consumer.acknowledge(trimmed, AcknowledgeType.REJECT)
            consumer.acknowledge(kept, AcknowledgeType.RELEASE)
            consumer.commit_sync()
            assert finish(consumer, 1) == [1]
        until("all jobs are finished", lambda: lag(cluster, "workers") == 0)
        assert secret.encode() not in cluster.seedlog("consume", "-t", letters)
        assert files_containing(cluster, secret) == []


def test_jobs_that_are_trimmed_count_at_once_and_only_once(cluster, group, topic):
    produce(cluster, topic, 10)
    cluster.seedlog("group", "seek", group, "-t", topic, "--to=start", "--yes")
    cluster.seedlog("topic", "trim", topic, 7, "--yes")
    assert describe(cluster, group)["share"]["trimmed_records"] == 7

    with worker(cluster.brokers, group, topic) as consumer:
        assert finish(consumer, 3) == [7, 8, 9]
    assert describe(cluster, group)["share"]["trimmed_records"] == 7
