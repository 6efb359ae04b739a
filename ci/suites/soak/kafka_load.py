"""The load from Kafka clients, and the evidence that each part of it makes progress."""

import contextlib
from collections.abc import Callable

from fixtures import SeedlogCluster
from soak.kafka_clients import Clients
from soak.pipeline import INPUT, OUTPUT, Source, Verifier, Worker
from soak.supervisor import Supervisor
from soak.table import TABLE, Table


class KafkaLoad:
    """Each second, about 16 records pass through each partition of the pipeline, and the table gets 20 updates."""

    def __init__(self, cluster: SeedlogCluster, supervisor: Supervisor, clients: Clients, retained_seconds: float):
        self.cluster = cluster
        self.supervisor = supervisor
        self.clients = clients

        # Retention must not delete records while their consumer recovers.
        retention = f"retention.ms={max(retained_seconds, clients.recovery_seconds) * 1000:.0f}"
        self._create_topic(INPUT, retention)
        self._create_topic(OUTPUT, retention)
        self._create_topic(TABLE, "cleanup.policy=compact", "max.compaction.lag.ms=5000", "delete.retention.ms=30000")

        self.source = Source(self.clients)
        self.worker = Worker(self.clients)
        self.verifier = Verifier(self.clients)
        self.table = Table(self.clients)

    @contextlib.contextmanager
    def running(self):
        """At the end, waits until all input has passed through the pipeline."""
        repeating = self.supervisor.repeating
        with repeating(self.worker.step, 0), repeating(self.verifier.step, 0):
            with repeating(self.source.write_batch, 0.3), repeating(self.table.write_batch, 0.5):
                yield
            self._until("all input is acknowledged", lambda: self.source.producer.flush(0) == 0)
            self._wait_for_verifier()

        self.worker.close()
        self.verifier.consumer.close()

    def check_progress(self) -> None:
        for name, before in self._counters().items():
            self._until(f"more {name}", lambda: self._counters()[name] > before)
        self._wait_for_verifier()
        # Later updates would hide one that the fault has lost.
        self.table.compare()

    def check_records(self) -> None:
        """Call this after the load has stopped."""
        for message in self.clients.read_to_end(OUTPUT, self.verifier.next_offsets):
            self.verifier.check(message)
        assert self.verifier.verified == self.source.acknowledged
        assert self._offsets(INPUT, "next_offset") == self.source.acknowledged
        self.table.compare()

        for topic in [INPUT, OUTPUT]:
            self._until(f"retention deletes records of {topic}", lambda: all(self._offsets(topic, "first_offset")))

        totals = self._counters() | {
            "restarts with an open transaction": self.worker.restarts,
            "records removed by compaction": self.table.removed_records,
            "keys whose tombstone has expired": self.table.removed_keys,
        }
        for name, total in totals.items():
            print(f"Kafka: {total} {name}")
            assert total > 0, f"the run had no {name}"

    def _counters(self) -> dict[str, int]:
        return {
            "records acknowledged in each input partition": min(self.source.acknowledged),
            "committed transactions": self.worker.commits,
            "aborted transactions": self.worker.aborts,
            "aborted records hidden from the verifier": self.verifier.skipped,
            "table updates": self.table.updates,
            "compacted offsets": sum(self._offsets(TABLE, "clean_end")),
        }

    def _wait_for_verifier(self) -> None:
        for partition, count in enumerate(self.source.acknowledged.copy()):
            self._until(f"{OUTPUT}/{partition} has {count} records", lambda: self.verifier.verified[partition] >= count)

    def _offsets(self, topic: str, field: str) -> list[int]:
        def describe() -> list[dict] | None:
            with contextlib.suppress(RuntimeError):
                return self.cluster.partitions(topic)

        return [partition[field] for partition in self._until(f"a node describes {topic}", describe)]

    def _until(self, what: str, condition: Callable[[], object]):
        return self.supervisor.until(what, condition, self.clients.recovery_seconds)

    def _create_topic(self, name: str, *settings: str) -> None:
        options = [f"-c{setting}" for setting in settings]
        self.cluster.seedlog("topic", "create", name, "-p", len(self.clients.partitions), *options)
