"""The client with which the tests see what has become of transactions."""

import contextlib

from confluent_kafka import IsolationLevel, KafkaException
from confluent_kafka.admin import OffsetSpec

from applications.reference_client import Record, ReferenceClient
from applications.waiting import eventually
from fixtures import SeedlogCluster
from fixtures.compaction import Update, read_updates
from fixtures.lines import assert_same_lines

# By default, librdkafka waits 30 s or more for a node that is silent.
SHORT_TIMEOUTS = {"request.timeout.ms": 3000, "socket.timeout.ms": 3000, "socket.connection.setup.timeout.ms": 3000}


class Client(ReferenceClient):
    """Reads committed records. `uncommitted` also reads those of open and aborted transactions."""

    def __init__(self, cluster: SeedlogCluster, login: dict | None = None):
        self.login = login or {}
        settings = SHORT_TIMEOUTS | self.login
        super().__init__(cluster, settings | {"isolation.level": "read_committed"})
        self.uncommitted = ReferenceClient(cluster, settings | {"isolation.level": "read_uncommitted"})
        self.cluster = cluster

    def close(self) -> None:
        self.uncommitted.close()
        super().close()

    def stable_offsets(self, topic: str) -> dict[int, int]:
        return self._offsets(topic, OffsetSpec.latest(), isolation_level=IsolationLevel.READ_COMMITTED)

    def _offsets(self, topic: str, which: OffsetSpec, **options) -> dict[int, int]:
        """The admin client does not retry after its short timeout, nor when it has asked a former leader."""

        def attempt() -> dict[int, int] | None:
            with contextlib.suppress(KafkaException):
                return ReferenceClient._offsets(self, topic, which, **options)

        return eventually(f"a node lists the offsets of {topic}", attempt)

    def committed_offsets(self, group: str, topic: str) -> dict[int, int]:
        """Uses a new client, because an old one may wait for a former coordinator (librdkafka#5511)."""
        return ReferenceClient(self.cluster, self.login).committed_offsets(group, topic)

    def has_open_transaction(self, topic: str) -> bool:
        ends = self.end_offsets(topic)
        return any(offset < ends[partition] for partition, offset in self.stable_offsets(topic).items())

    def aborted_so_far(self, topic: str) -> list[Record]:
        """The records that the reader of committed records has skipped. The topic must not be compacted."""
        committed = self.records_so_far(topic)
        last_offsets = {record.partition: record.offset for record in committed}
        others = set(self.uncommitted.records_so_far(topic)) - set(committed)
        return [record for record in others if record.offset < last_offsets.get(record.partition, 0)]

    def check_aborted_records_are_hidden(self, topic: str) -> None:
        """The topic has aborted records, and each node hides the same ones from `seedlog consume` as from this client.

        Call this when the client has read all committed records.
        """
        eventually(f"{topic} has aborted records", lambda: self.aborted_so_far(topic))
        committed = sorted(Update(it.partition, it.offset, it.key, it.value) for it in self.records_so_far(topic))

        for node in self.cluster.nodes:
            assert_same_lines(read_updates(self.cluster, topic, node), committed)
