"""Ten workers share one partition, while workers and leaders are killed."""

import contextlib
import itertools
import json
from collections import Counter

import pytest
from confluent_kafka import Producer

from fixtures import STABLE_LEADER, SeedlogCluster, free_port, until
from fixtures.balancer import running_balancer
from fixtures.libraries import confluent
from fixtures.share_groups import FROM_THE_START, create_dead_letter_topic, describe, lag
from queues.workers import LIBRARIES, events, last_polled, worker_program

JOBS = 100_000
ROUNDS = 4
PROCESSES = 5
WORKERS_PER_PROCESS = 2
DELIVERY_LIMIT = 5


@pytest.fixture(params=["direct", "balanced"])
def balancer(request) -> str | None:
    return f"127.0.0.1:{free_port()}" if request.param == "balanced" else None


@pytest.fixture
def cluster(balancer):
    flags = [f"--advertise-client-addr={balancer}"] if balancer else []
    cluster = SeedlogCluster(3, [STABLE_LEADER, *flags])
    with contextlib.ExitStack() as stack:
        stack.enter_context(cluster)
        if balancer:
            stack.enter_context(running_balancer(cluster, balancer))
            until("the balancer works", lambda: cluster.try_seedlog("topic", "list", "--addr", balancer).stdout)
        yield cluster


def verdict(job: int) -> bytes:
    return {333: b"RELEASE", 777: b"REJECT"}.get(job % 1000, b"ACCEPT")


def dead_letters(cluster, brokers: str) -> dict[int, int]:
    """The number of deliveries of each job that has a letter."""
    [partition] = json.loads(cluster.seedlog("topic", "describe", "dlq.workers", "--output=json"))["partitions"]
    deliveries = {}
    for letter in confluent.read(brokers, "dlq.workers", partition["next_offset"]).values():
        headers = dict(letter.headers)
        job = int(headers["__dlq.errors.offset"])
        assert letter.value == verdict(job)
        deliveries[job] = int(headers["__dlq.errors.delivery.count"])
    return deliveries


@pytest.mark.parametrize("library", LIBRARIES)
def test_each_job_is_accepted_or_has_a_dead_letter_and_none_returns(cluster, balancer, start, library):
    brokers = balancer or cluster.brokers
    cluster.seedlog("topic", "create", "jobs")
    cluster.seedlog("group", "set", "workers", FROM_THE_START)
    create_dead_letter_topic(cluster, "workers")

    command = [*worker_program(library), brokers, "workers", "jobs", str(WORKERS_PER_PROCESS)]
    alive = [start(library, command) for _ in range(PROCESSES)]
    killed = []

    def wait(what: str, condition) -> None:
        def check() -> bool:
            for process in alive:
                process.check_running()
            return condition()

        until(what, check, 120)

    def wait_for_delivery(job: int) -> None:
        wait(f"job {job} is delivered", lambda: last_polled(alive) >= job)

    def has_members() -> bool:
        found = cluster.try_seedlog("group", "describe", "workers", "--output=json").stdout
        return found and len(json.loads(found)["members"]) == PROCESSES * WORKERS_PER_PROCESS

    wait("all workers have joined", has_members)
    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True, "batch.num.messages": 100})
    for jobs in itertools.batched(range(JOBS), JOBS // ROUNDS, strict=True):
        leader = cluster.wait_until_ready()
        for job in jobs:
            producer.produce("jobs", verdict(job))

        wait_for_delivery(jobs[len(jobs) // 4])
        killed.append(alive.pop(0))
        killed[-1].kill()
        alive.append(start(library, command))

        wait_for_delivery(jobs[len(jobs) // 2])
        leader.kill()
        until("another node leads", cluster.leader)
        cluster.start()
    assert producer.flush(60) == 0
    wait("all jobs are finished", lambda: lag(cluster, "workers") == 0)

    polls = list(events("polled", killed + alive))
    deliveries = Counter(job for job, _ in polls)
    confirmations = [(job, time) for job, time in events("confirmed", killed + alive) if verdict(job) == b"ACCEPT"]
    accepted_at = dict(sorted(confirmations, reverse=True))
    letters = dead_letters(cluster, brokers)
    failing = {job for job in range(JOBS) if verdict(job) != b"ACCEPT"}
    repeated = sum(count > 1 for job, count in deliveries.items() if job not in failing)
    print(f"{len(accepted_at)} confirmed, {len(letters)} with a letter, {repeated} interrupted and delivered again")

    assert [job for job, began in polls if began > accepted_at.get(job, began)] == []
    assert set(range(JOBS)) - deliveries.keys() == set()
    assert letters.keys() == failing
    assert {count for job, count in letters.items() if verdict(job) == b"RELEASE"} == {DELIVERY_LIMIT}
    assert describe(cluster, "workers")["share"]["given_up_records"] == len(failing)
    # A kill can lose the confirmations of one window of 2,000 jobs.
    assert len(accepted_at) >= JOBS - len(failing) - 2 * ROUNDS * 2000
    assert all(process.lines() for process in [*killed, alive[0]]), "one of the first processes has got no job"
    assert repeated, "no kill has interrupted a job"
