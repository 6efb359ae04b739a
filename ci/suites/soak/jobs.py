"""A job queue: a share group on a tiered topic, with dead letters."""

import contextlib
import time
from collections.abc import Iterator

from confluent_kafka import AcknowledgeType, Message, ShareConsumer

from fixtures import SeedlogCluster
from fixtures.share_groups import FROM_THE_START, create_dead_letter_topic, lag
from soak.kafka_clients import BACKLOG_RECORDS_MAX, Clients, raise_error
from soak.supervisor import Supervisor

TOPIC = "jobs"
GROUP = "job-workers"
WORKERS = 3
REJECT_EVERY = 101
RELEASE_EVERY = 37


class JobQueue:
    """The value of a job is its number. Its local copy lasts for seconds, so after an incident it is in the bucket."""

    def __init__(self, cluster: SeedlogCluster, supervisor: Supervisor, clients: Clients):
        self.cluster = cluster
        self.supervisor = supervisor
        self.clients = clients

        cluster.seedlog("topic", "create", TOPIC, "--local-max-age=10s", "--config=segment.ms=10000")
        cluster.seedlog("group", "set", GROUP, FROM_THE_START)
        self.letters_topic = create_dead_letter_topic(cluster, GROUP)

        self.producer = clients.idempotent_producer()
        self.sent = 0
        # An incident can hide the confirmation of an acceptance.
        self.accepted: set[int] = set()
        self.confirmed_at: dict[int, float] = {}

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """At the end, waits until all jobs are finished."""
        with contextlib.ExitStack() as workers:
            for _ in range(WORKERS):
                workers.enter_context(self._worker())
            with self.supervisor.repeating(self._write_batch, 0.2):
                yield
            assert self.producer.flush(self.clients.recovery_seconds) == 0
            self.supervisor.until(
                "all jobs are finished", lambda: lag(self.cluster, GROUP) == 0, self.clients.recovery_seconds
            )

    def check_records(self) -> None:
        """Call this after the load has stopped."""
        letters = {int(letter.value() or b"") for letter in self.clients.read_to_end(self.letters_topic, [0])}
        print(f"Kafka: {self.sent} jobs, of which {len(letters)} have a dead letter")
        assert letters >= set(range(0, self.sent, REJECT_EVERY))
        assert self.accepted | letters == set(range(self.sent))
        assert letters.isdisjoint(self.confirmed_at)

    def _write_batch(self) -> None:
        self.producer.poll(0)
        if len(self.producer) <= BACKLOG_RECORDS_MAX:
            for _ in range(10):
                self.producer.produce(TOPIC, str(self.sent), on_delivery=raise_error)
                self.sent += 1

    @contextlib.contextmanager
    def _worker(self) -> Iterator[None]:
        settings = {"group.id": GROUP, "share.acknowledgement.mode": "explicit"}
        with ShareConsumer(self.clients.settings | settings) as consumer:
            consumer.subscribe([TOPIC])
            with self.supervisor.repeating(lambda: self._work(consumer), 0):
                yield

    def _work(self, consumer: ShareConsumer) -> None:
        polled_at = time.monotonic()
        accepted = []
        for message in consumer.poll(0.2):
            raise_error(message.error())
            job = int(message.value() or b"")
            assert polled_at <= self.confirmed_at.get(job, polled_at), f"job {job} returned after its confirmation"

            verdict = verdict_on(job, message)
            consumer.acknowledge(message, verdict)
            if verdict == AcknowledgeType.ACCEPT:
                accepted.append(job)

        self.accepted.update(accepted)
        if list(consumer.commit_sync().values()) == [None]:
            self.confirmed_at.update(dict.fromkeys(accepted, time.monotonic()))


def verdict_on(job: int, message: Message) -> AcknowledgeType:
    if job % REJECT_EVERY == 0:
        return AcknowledgeType.REJECT
    if job % RELEASE_EVERY == 0 and message.delivery_count() == 1:
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT
