"""The load that gives a cluster its age: much old data, and much that has come and gone."""

import contextlib
from collections.abc import Callable

from fixtures import SeedlogCluster
from fixtures.tiering import evicted_ends
from soak.jobs import JobQueue
from soak.kafka_clients import Clients
from soak.streams import RECORD_BYTES, RackReader, Reader, Replayer, Stream
from soak.supervisor import Supervisor
from soak.visitors import Visitors

ARCHIVE_PARTITIONS = 450
EVENT_PARTITIONS = 400

EVENT_BYTES_PER_SECOND = 3_000_000
ARCHIVE_BYTES_PER_SECOND = 30_000
RECORDS_PER_BATCH = 8
EVENT_RETENTION_SECONDS = 120
# The rest of the archive is only in the bucket.
LOCAL_ARCHIVE_SHARE = 0.25


class AgedLoad:
    """A tiered archive that is replayed, events with a short retention, a job queue, and short-lived clients."""

    def __init__(self, cluster: SeedlogCluster, supervisor: Supervisor, clients: Clients, archive_bytes: int):
        self.cluster = cluster
        self.supervisor = supervisor
        self.clients = clients
        local_bytes = int(archive_bytes * LOCAL_ARCHIVE_SHARE / ARCHIVE_PARTITIONS)
        tiering = ["remote.storage.enable=true", f"local.retention.bytes={local_bytes}"]
        self.archive = Stream(cluster, clients, "archive", ARCHIVE_PARTITIONS, "retention.ms=-1", *tiering)
        retention = f"retention.ms={EVENT_RETENTION_SECONDS * 1000}"
        self.events = Stream(cluster, clients, "events", EVENT_PARTITIONS, retention)

        def fill() -> bool:
            self.archive.write_batch(RECORDS_PER_BATCH)
            return self.archive.acknowledged_bytes() >= archive_bytes

        supervisor.until("the archive is filled", fill, clients.recovery_seconds, interval=0)
        self.replayer = Replayer(clients, self.archive)
        leader = cluster.wait_until_ready()
        self.follower = RackReader(clients, self.events, next(node for node in cluster.nodes if node is not leader))
        self.jobs = JobQueue(cluster, supervisor, clients)
        self.visitors = Visitors(cluster, clients)

    @contextlib.contextmanager
    def running(self):
        """At the end, waits until the follower has read all events."""
        repeating = self.supervisor.repeating
        with repeating(self.follower.step, 0):
            with (
                self._writing(self.archive, ARCHIVE_BYTES_PER_SECOND),
                self._writing(self.events, EVENT_BYTES_PER_SECOND),
                repeating(self.replayer.step, 0),
                repeating(self.visitors.visit, 1),
                self.jobs.running(),
            ):
                yield
            for stream in [self.archive, self.events]:
                assert stream.producer.flush(self.clients.recovery_seconds) == 0
            self._until("all events are read", lambda: self.follower.has_reached(self.events.sent))

    def check_progress(self) -> None:
        for name, before in self._counters().items():
            self._until(f"more {name}", lambda: self._counters()[name] > before)

    def check_records(self) -> None:
        """Call this after the load has stopped."""
        self.jobs.check_records()
        self.cluster.seedlog("tier", "verify", "--read")
        print(f"Kafka: the reader used the follower in its rack {self.follower.share_from_rack():.0%} of the time")
        # The incidents send the reader to the leader, and they fill most of a short run.
        assert self.follower.share_from_rack() > 0

        reader = Reader(self.clients, self.archive)

        def read() -> bool:
            reader.step()
            return reader.has_reached(self.archive.sent)

        self.supervisor.until("the whole archive is read", read, self.clients.recovery_seconds, interval=0)
        for consumer in [reader.consumer, self.follower.consumer, self.replayer.consumer]:
            consumer.close()

        totals = self._counters() | {
            "records in the archive": reader.checked,
            "evicted records in the archive": sum(evicted_ends(self.cluster, "archive")),
            "replays": self.replayer.passes,
        }
        for name, total in totals.items():
            print(f"Kafka: {total} {name}")
            assert total > 0, f"the run had no {name}"

    def _counters(self) -> dict[str, int]:
        return {
            "events read": self.follower.checked,
            "records replayed": self.replayer.checked,
            "visits of short-lived clients": self.visitors.count,
            "confirmed jobs": len(self.jobs.confirmed_at),
        }

    def _writing(self, stream: Stream, bytes_per_second: int):
        pause_seconds = RECORDS_PER_BATCH * RECORD_BYTES / bytes_per_second
        return self.supervisor.repeating(lambda: stream.write_batch(RECORDS_PER_BATCH), pause_seconds)

    def _until(self, what: str, condition: Callable[[], object]) -> None:
        self.supervisor.until(what, condition, self.clients.recovery_seconds)
