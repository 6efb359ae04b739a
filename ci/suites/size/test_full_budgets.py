"""Three nodes of 256 MiB whose budgets for topics, partitions, producers and groups are all full."""

import contextlib
import itertools
from collections.abc import Callable

import pytest
from kafka.errors import CoordinatorNotAvailableError, InvalidCommitOffsetSizeError, NotEnoughReplicasError

from fixtures import STABLE_LEADER, Node, SeedlogCluster, until
from fixtures.background import repeating
from fixtures.libraries.consumers import PATIENCE, consumer, receive
from fixtures.operations import followers, lose_disk, make_leader, restart
from fixtures.probes import anonymous_bytes, metric, share_used, state_files
from fixtures.raw.commits import assert_committed, commit_all
from fixtures.raw.partitions import DEFAULT, Offsets, Partition, chunks, create_topics, list_offsets, trim
from fixtures.raw.records import FirstWrite, add_producers, assert_retries_are_recognized, batch, produce

pytestmark = pytest.mark.nightly

MEMORY = 256 << 20
WARNING_SHARE = 0.8


def fill_topics(cluster: SeedlogCluster, leader: Node) -> list[Partition]:
    """Creates 1,000 topics with 10,000 partitions. The topic `default` does not count."""
    assert b"partitions" not in cluster.seedlog("status")

    partitions = create_topics(leader, [f"topic-{number}" for number in range(999)], 10)
    assert WARNING_SHARE < share_used(leader, "topics") < 1
    assert WARNING_SHARE < share_used(leader, "partitions") < 1
    until("`status` warns", lambda: b"partitions" in cluster.try_seedlog("status").stdout)

    with pytest.raises(RuntimeError, match="memory"):
        cluster.seedlog("topic", "create", "last", "--partitions=11")
    partitions += create_topics(leader, ["last"], 10)
    with pytest.raises(RuntimeError, match="memory"):
        cluster.seedlog("topic", "create", "surplus")
    return partitions


def grow_until_refused(leader: Node, limit: str, grow: Callable[[], None], *errors: type[Exception]) -> None:
    """The metric of the limit must warn before the first refusal."""
    while share_used(leader, limit) < WARNING_SHARE:
        for _ in range(10):
            grow()

    with pytest.raises(errors):
        for _ in range(1000):
            grow()
    assert share_used(leader, limit) > 0.99


def wait_for_logged_refusal(leader: Node, subject: str) -> None:
    def is_logged() -> bool:
        return any(subject in line and "memory" in line for line in leader.log().splitlines())

    until(f"the leader logs that it has too little memory for a {subject}", is_logged)


def fill_producers(leader: Node, partitions: list[Partition]) -> list[FirstWrite]:
    writes = []
    targets = itertools.cycle(chunks(partitions, 100))

    def add_producer() -> None:
        writes.extend(add_producers(leader, [next(targets)]))

    grow_until_refused(leader, "producer_bytes", add_producer, CoordinatorNotAvailableError, NotEnoughReplicasError)
    wait_for_logged_refusal(leader, "producer")

    # The last sixteenth of the budget is for admitted producers that write to further partitions.
    with pytest.raises(NotEnoughReplicasError):
        for write in writes:
            produce(leader, partitions[-100:], batch(b"x", producer=write.producer))
    assert 1.03 < share_used(leader, "producer_bytes") <= 16 / 15
    return writes


def fill_groups(leader: Node, partitions: list[Partition]) -> dict[str, Offsets]:
    groups = {}
    growing = [f"growing-{number}" for number in range(100)]
    commit_all(leader, dict.fromkeys(growing, {DEFAULT: 0}))

    def add_group() -> None:
        group = {f"group-{len(groups)}": dict.fromkeys(partitions[:50], 0)}
        commit_all(leader, group)
        groups.update(group)

    grow_until_refused(leader, "group_bytes", add_group, InvalidCommitOffsetSizeError)
    wait_for_logged_refusal(leader, "group")

    # The groups with another stem have their own share, within which they may commit for further partitions.
    with pytest.raises(InvalidCommitOffsetSizeError):
        for name in growing:
            commit_all(leader, {name: dict.fromkeys(partitions[:500], 0)})
    assert share_used(leader, "group_bytes") > 1
    return groups


class Admitted:
    """Fills the budgets, and remembers who was admitted."""

    def __init__(self, cluster: SeedlogCluster, leader: Node):
        self.partitions = fill_topics(cluster, leader)
        self.writes = fill_producers(leader, self.partitions)
        self.groups = fill_groups(leader, self.partitions)
        self.turns = itertools.count(1)

    def assert_all_work(self, leader: Node) -> None:
        turn = next(self.turns)

        assert_retries_are_recognized(leader, self.writes[::20])
        for write in self.writes:
            produce(leader, [min(write.offsets)], batch(b"x", producer=write.producer, sequence=turn))

        assert_committed(leader, self.groups)
        self.groups = {group: dict.fromkeys(offsets, turn) for group, offsets in self.groups.items()}
        commit_all(leader, self.groups)


@contextlib.contextmanager
def within_memory(cluster: SeedlogCluster):
    samples = []

    def sample() -> None:
        for node in cluster.nodes:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                samples.append(anonymous_bytes(node))

    with repeating(sample, 0.02):
        yield

    peak = max(samples)
    print(f"peak of anonymous memory: {peak >> 20} MiB")
    assert peak < MEMORY


def fill_segments(leader: Node, count: int) -> None:
    wanted = len(state_files(leader)) + count
    while len(state_files(leader)) < wanted:
        produce(leader, [DEFAULT], batch(bytes(1_000_000)))


def purge(cluster: SeedlogCluster, leader: Node, partitions: list[Partition]) -> None:
    """Afterwards, each log begins with a checkpoint that has the full budgets."""
    last_index = metric(leader, "last_index")
    fill_segments(leader, 3)
    trim(leader, list_offsets(leader, [DEFAULT, *partitions]))

    for node in cluster.nodes:
        until(f"{node} has purged its log", lambda: int(state_files(node)[0].stem) > last_index, PATIENCE)


def test_whatever_was_admitted_keeps_working_within_the_memory():
    with SeedlogCluster(3, [STABLE_LEADER, f"--memory={MEMORY}"]) as cluster, within_memory(cluster):
        leader = cluster.wait_until_ready()
        admitted = Admitted(cluster, leader)
        admitted.assert_all_work(leader)

        # An admitted group without members has room for a returning one.
        produce(leader, [DEFAULT], batch(b"x"))
        with consumer(cluster, "growing-0") as member:
            member.subscribe([DEFAULT.topic])
            receive(member, 1)
            member.commit(asynchronous=False)

        purge(cluster, leader, admitted.partitions)
        admitted.assert_all_work(restart(cluster))

        # This node can learn the state only from a snapshot.
        replaced = followers(cluster)[0]
        lose_disk(replaced)
        cluster.start()
        make_leader(cluster, replaced)
        admitted.assert_all_work(replaced)
