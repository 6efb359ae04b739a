"""Builds a cluster of a given shape."""

import contextlib
import random
import shutil
from collections.abc import Iterator
from typing import NamedTuple

from fixtures import Node, SeedlogCluster
from fixtures.operations import restart
from fixtures.probes import state_files
from fixtures.raw.commits import commit_all
from fixtures.raw.partitions import DEFAULT, Offsets, Partition, create_topics
from fixtures.raw.records import FirstWrite, add_producers, batch, produce, produce_all, produce_request

from .live_group import LiveGroup
from .report import progress
from .shape import (
    BATCH_RECORDS,
    OFFSETS_PER_GROUP,
    PARTITIONS_PER_TOPIC,
    QUIET_RECORDS_PER_SEGMENT,
    RECORD_BYTES,
    Shape,
)

FLAGS = ["--memory=4GiB", "--scrub-rate=0"]
BUSY = DEFAULT
QUIET_VALUE = bytes(100)
SMALL_SEGMENT_BYTES = 1 << 20

# Raw requests are not retried, so a busy machine must cause no election while they build the cluster.
SLOW_HEARTBEAT = {"SEEDLOG_HEARTBEAT_MS": "500"}


class Position(NamedTuple):
    partition: Partition
    offset: int


class FilledCluster(SeedlogCluster):
    """Three nodes, and what was written to them."""

    def __init__(self, shape: Shape):
        super().__init__(3, FLAGS)
        self.shape = shape
        self.random = random.Random(0)

        self.quiet_partitions: list[Partition] = []
        self.quiet_records: list[Position] = []
        self.first_writes: list[FirstWrite] = []
        self.abandoned_groups: dict[str, Offsets] = {}
        self.live_group: LiveGroup | None = None

    def configure(self, environment: dict[str, str]) -> None:
        """Takes effect at the next start."""
        for node in self.nodes:
            node.environment = environment

    def _some_partitions(self, count: int) -> list[Partition]:
        first = self.random.randint(0, max(len(self.quiet_partitions) - count, 0))
        return self.quiet_partitions[first : first + count]

    def add_topics(self, leader: Node) -> None:
        names = [f"shop.public.table-{number:04}" for number in range(self.shape.topics)]
        self.quiet_partitions = create_topics(leader, names, PARTITIONS_PER_TOPIC)

    def add_small_segments(self, leader: Node) -> None:
        filler = produce_request([BUSY], batch(*[self.random.randbytes(RECORD_BYTES)] * BATCH_RECORDS))
        quiet_count = min(QUIET_RECORDS_PER_SEGMENT, len(self.quiet_partitions))

        while (missing := self.shape.small_segments - len(state_files(leader))) > 0:
            progress(f"{missing} more segments to write")
            for _ in range(min(missing // 2 + 1, 100)):
                offsets = produce(leader, self.random.sample(self.quiet_partitions, quiet_count), batch(QUIET_VALUE))
                self.quiet_records += map(Position._make, offsets.items())
                produce_all(leader, [filler] * (SMALL_SEGMENT_BYTES // len(filler.frame)), in_flight=16)

    def add_producers(self, leader: Node) -> None:
        shape = self.shape
        wide = [self._some_partitions(shape.partitions_per_wide_producer) for _ in range(shape.wide_producers)]
        self.first_writes += add_producers(leader, wide)
        progress(f"{len(wide)} wide producers have written")

        narrow = [self._some_partitions(1) for _ in range(shape.one_time_producers)]
        self.first_writes += add_producers(leader, narrow, in_flight=128)
        progress(f"{len(narrow)} further producers have written")

    def add_groups(self, leader: Node) -> None:
        for number in range(self.shape.abandoned_groups):
            self.abandoned_groups[f"abandoned-{number}"] = dict.fromkeys(self._some_partitions(OFFSETS_PER_GROUP), 0)
        commit_all(leader, self.abandoned_groups)

        subscribed = self.quiet_partitions[: self.shape.subscribed_topics * PARTITIONS_PER_TOPIC]
        self.live_group = LiveGroup(leader, self.shape.members, subscribed)
        self.live_group.commit(leader, 0)
        progress(f"{len(self.abandoned_groups)} abandoned groups and {self.shape.members} members have committed")


@contextlib.contextmanager
def built(shape: Shape) -> Iterator[FilledCluster]:
    """The cluster's nodes are stopped. Only their logs outlast the `with` statement, even if it fails."""
    cluster = FilledCluster(shape)
    progress(f"building a cluster in {cluster.directory}")
    try:
        cluster.configure(SLOW_HEARTBEAT | {"SEEDLOG_SEGMENT_BYTES_MAX": str(SMALL_SEGMENT_BYTES)})
        leader = restart(cluster)
        cluster.add_topics(leader)
        cluster.add_small_segments(leader)

        if shape.members:
            cluster.configure(SLOW_HEARTBEAT)
            leader = restart(cluster)
            cluster.add_producers(leader)
            cluster.add_groups(leader)

        cluster.kill()
        cluster.configure({})
        yield cluster
    finally:
        cluster.kill()
        for node in cluster.nodes:
            shutil.rmtree(node.directory)
        cluster.check_logs()
