"""A history of updates and deletions, which a system stores and compacts."""

import itertools
import random
from dataclasses import dataclass

from fixtures import until
from fixtures.raw.batches import BASE_TIME, Record, batch, decode
from fixtures.raw.fields import position

from .system import System

LAG_MS = 500


def make_batches() -> list[list[Record]]:
    generator = random.Random(0)
    offsets = itertools.count()

    def record(kind: str) -> Record:
        offset = next(offsets)
        keys = {".": "overwritten", "K": f"kept-{offset}", "T": f"deleted-{offset}"}
        key = keys.get(kind) or f"random-{generator.randrange(30)}"
        is_tombstone = kind == "T" or (kind == "?" and generator.random() < 0.3)
        value = None if is_tombstone else b"value-%03d" % offset * 7
        return Record(value, key.encode(), BASE_TIME + offset, [("offset", b"%d" % offset)])

    # One letter for each record: overwritten (.), kept (K), a tombstone (T), or a random update or deletion (?).
    shapes = ["..........", "..K...K...", "..........", "..........", "KKKKKKKKKK", "K.........", "....T....."]
    shapes += ["??????????"] * 12 + ["........K."]
    batches = [list(map(record, shape)) for shape in shapes]

    # Kafka never compacts its newest segment. Each of these batches starts a new one, because it exceeds the lag.
    for number in (1, 2):
        late = record("K")
        late.timestamp += number * 2 * LAG_MS
        batches.append([late])
    return batches


BATCHES = make_batches()
RECORDS = list(itertools.chain(*BATCHES))
LAST_OFFSET = len(RECORDS) - 1
NEWEST_OFFSETS = sorted({record.key: offset for offset, record in enumerate(RECORDS)}.values())

# Each partition has the whole history, but its consumers start in a different gap: at the start of the partition;
# before, between and after the remaining records of a batch; and among removed batches.
START_OFFSETS = dict(enumerate([0, 11, 14, 18, 25]))


@dataclass(frozen=True)
class History:
    codec: str
    tombstones_expire: bool = False

    @property
    def name(self) -> str:
        return f"{self.codec}-expired" if self.tombstones_expire else self.codec

    @property
    def topic(self) -> str:
        # The cases ignore topics with the prefix of another case.
        return f"case0-history-{self.name}"

    @property
    def remaining_offsets(self) -> list[int]:
        return [offset for offset in NEWEST_OFFSETS if RECORDS[offset].value or not self.tombstones_expire]

    def write(self, system: System) -> None:
        """Writes all batches but the last one."""
        settings = {
            "cleanup.policy": "compact",
            "min.cleanable.dirty.ratio": "0",
            "delete.retention.ms": "0" if self.tombstones_expire else "86400000",
            "max.compaction.lag.ms": str(LAG_MS),
        }
        system.create_topic(self.topic, len(START_OFFSETS), settings)
        for records in BATCHES[:-1]:
            self._append(system, records)

    def finish(self, system: System) -> None:
        """Writes the last batch after a first pass, because Kafka removes tombstones only in a second one."""
        self._wait_until_reduced_to(system, NEWEST_OFFSETS)
        self._append(system, BATCHES[-1])
        self._wait_until_reduced_to(system, self.remaining_offsets)

    def fetch(self, system: System, partition: int) -> list[dict]:
        """All records of the partition, each with the codec of its batch."""
        records = []
        offset = 0
        while batches := self._fetch_batches(system, partition, offset):
            for fetched in batches:
                assert fetched["crc_is_valid"]
                # Unlike Kafka, seedlog drops the codec if it saves nothing, as with a lone tombstone.
                has_values = any(record["value"] for record in fetched["contents"])
                codec = fetched["attributes"] & 7 if has_values else None
                records += [record | {"codec": codec} for record in fetched["contents"]]
                offset = fetched["base_offset"] + fetched["last_offset_delta"] + 1
        return records

    def _fetch_batches(self, system: System, partition: int, offset: int) -> list[dict]:
        topics = [{"topic": self.topic, "partitions": [position(offset, partition)]}]
        # This version has zstd, but no redirects to followers.
        response = system.call("Fetch", version=10, topics=topics)
        return decode(response["responses"][0]["partitions"][0]["records"])

    def _append(self, system: System, records: list[Record]) -> None:
        encoded = batch(*records, codec=self.codec)
        partitions = [{"index": partition, "records": encoded} for partition in START_OFFSETS]
        system.call("Produce", acks=-1, topic_data=[{"name": self.topic, "partition_data": partitions}])

    def _wait_until_reduced_to(self, system: System, offsets: list[int]) -> None:
        def is_reduced(partition: int) -> bool:
            return all(record["offset"] in offsets for record in self.fetch(system, partition))

        what = f"{system.cluster.name} compacts {self.topic}"
        until(what, lambda: all(map(is_reduced, START_OFFSETS)), interval=0.3)
