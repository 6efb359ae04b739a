"""Share groups with librdkafka's consumer."""

import contextlib
import json
from collections import Counter

import pytest
from confluent_kafka import AcknowledgeType, ShareConsumer

from fixtures import SeedlogCluster, until
from fixtures.libraries import confluent
from fixtures.topics import unique_name

FROM_THE_START = "-cshare.auto.offset.reset=earliest"


@pytest.fixture
def group(cluster) -> str:
    name = unique_name("workers")
    cluster.seedlog("group", "set", name, FROM_THE_START)
    return name


def produce(cluster, topic: str, count: int) -> None:
    cluster.seedlog("produce", "-t", topic, input=b"".join(b"%d\n" % number for number in range(count)))


@contextlib.contextmanager
def worker(cluster, group: str, topic: str):
    settings = {"group.id": group, "share.acknowledgement.mode": "explicit", "max.poll.records": 10}
    with ShareConsumer({"bootstrap.servers": cluster.brokers} | settings) as consumer:
        consumer.subscribe([topic])
        yield consumer


def work(consumer, verdict_on=lambda _: AcknowledgeType.ACCEPT) -> list[int]:
    """Polls once, and returns the jobs whose acknowledgements are confirmed."""
    messages = consumer.poll(0.05)
    for message in messages:
        consumer.acknowledge(message, verdict_on(int(message.value())))
    is_confirmed = not any(consumer.commit_sync().values())
    return [int(message.value()) for message in messages if is_confirmed]


def describe(cluster, group: str) -> dict:
    return json.loads(cluster.seedlog("group", "describe", group, "--output=json"))


def lag(cluster, group: str) -> int:
    return describe(cluster, group)["lag"]


def test_a_slow_job_does_not_stop_the_other_workers_of_its_partition(cluster, group, topic):
    produce(cluster, topic, 100)
    with worker(cluster, group, topic) as slow, worker(cluster, group, topic) as fast:
        held = {int(message.value()) for message in until("the slow worker has jobs", lambda: slow.poll(0.1))}
        done = []
        until("the other jobs are done", lambda: done.extend(work(fast)) or len(done) + len(held) >= 100, interval=0)
        assert sorted([*done, *held]) == list(range(100))
        assert lag(cluster, group) == len(held)


def test_a_job_that_is_given_up_gets_a_dead_letter(cluster, group, topic):
    letters = f"dlq.{topic}"
    cluster.seedlog("topic", "create", letters, "-cerrors.deadletterqueue.group.enable=true")
    settings = [f"topic.name={letters}", "copy.record.enable=true"]
    cluster.seedlog("group", "set", group, *(f"-cerrors.deadletterqueue.{setting}" for setting in settings))
    produce(cluster, topic, 20)

    verdicts = {3: AcknowledgeType.RELEASE, 7: AcknowledgeType.REJECT}
    deliveries = Counter()
    with worker(cluster, group, topic) as consumer:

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
    with worker(cluster, group, topic) as first, worker(cluster, group, topic) as second:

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
        source.seedlog("topic", "create", "dlq.jobs", "-cerrors.deadletterqueue.group.enable=true")
        source.seedlog("group", "set", "workers", FROM_THE_START, "-cerrors.deadletterqueue.topic.name=dlq.jobs")
        produce(source, "jobs", 1)
        with worker(source, "workers", "jobs") as consumer:
            assert until("the job is done", lambda: work(consumer)) == [0]
        source.seedlog("produce", "-t", "jobs", "-m", "1")

        destination.seedlog("mirror", f"--from={source.brokers}", "--cut-over", "--yes")
        assert describe(destination, "workers")["share"]["settings"] == describe(source, "workers")["share"]["settings"]
        with worker(destination, "workers", "jobs") as consumer:
            assert until("the next job is done", lambda: work(consumer)) == [1]

        destination.seedlog("group", "seek", "workers", "-t", "jobs", "--to", "earliest", "--yes")
        assert lag(destination, "workers") == 2
