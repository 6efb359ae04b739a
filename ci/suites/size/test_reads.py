"""A read costs what it returns, not what the cluster holds, and a fetch is fair to its partitions."""

import itertools
import time

import pytest

from fixtures import STABLE_LEADER, SeedlogCluster
from fixtures.libraries.consumers import assign, consumer, receive
from fixtures.operations import restart
from fixtures.probes import bytes_read, state_files
from fixtures.raw.commits import commit_all
from fixtures.raw.partitions import DEFAULT, Partition, create_topics, list_offsets, trim
from fixtures.raw.records import batch, produce, produce_all, produce_request, read_values

SEGMENTS = 60
SEGMENT_BYTES = 64 << 10
FLAGS = [STABLE_LEADER, "--memory=1GiB", "--scrub-rate=0", f"--segment-bytes-max={SEGMENT_BYTES}"]

QUIET = Partition("quiet", 0)
QUIET_STRIDE = 3
SPARSE = [Partition("sparse", number) for number in range(20)]
SPARSE_STRIDE = 10


@pytest.fixture(scope="module")
def long_log():
    """Segments with checkpoints of 0.8 MB. QUIET has a record in every third, each of SPARSE in every tenth."""
    with SeedlogCluster(1, FLAGS) as cluster:
        [node] = cluster.nodes
        create_topics(node, ["quiet"], 1)
        create_topics(node, ["sparse"], len(SPARSE))

        offsets = dict.fromkeys(create_topics(node, ["others"], 10), 0)
        commit_all(node, {f"group-{number}": offsets for number in range(20)}, metadata="m" * 4000)

        for number in range(SEGMENTS):
            records = batch(b"%d" % number)
            if number % QUIET_STRIDE == 0:
                produce(node, [QUIET], records)
            produce(node, SPARSE[number % SPARSE_STRIDE :: SPARSE_STRIDE], records)
            produce(node, [DEFAULT], batch(bytes(SEGMENT_BYTES * 3 // 5)))

        assert len(state_files(node)) > 0.9 * SEGMENTS
        yield cluster


@pytest.fixture
def cold_node(long_log):
    return restart(long_log)


def checkpoint_bytes(node) -> int:
    return sum(file.stat().st_size for file in state_files(node))


def test_a_quiet_partition_is_read_without_reading_checkpoints(cold_node):
    before = bytes_read(cold_node)
    values = read_values(cold_node, QUIET, range(SEGMENTS // QUIET_STRIDE))
    cost = bytes_read(cold_node) - before

    assert values == [b"%d" % number for number in range(0, SEGMENTS, QUIET_STRIDE)]
    assert cost < checkpoint_bytes(cold_node) / 4


def test_a_sparse_backlog_is_read_without_reading_checkpoints(long_log, cold_node):
    before = bytes_read(cold_node)
    with consumer(long_log) as reader:
        assign(reader, SPARSE)
        messages = receive(reader, SEGMENTS * len(SPARSE) // SPARSE_STRIDE)
    cost = bytes_read(cold_node) - before

    for partition in SPARSE:
        numbers = [int(message.value()) for message in messages if message.partition() == partition.number]
        assert numbers == list(range(partition.number % SPARSE_STRIDE, SEGMENTS, SPARSE_STRIDE))
    assert cost < checkpoint_bytes(cold_node) / 4


def test_a_deleted_record_from_the_future_does_not_slow_down_searches_by_time():
    count = 200
    value = bytes(20_000)
    now = int(time.time() * 1000)

    with SeedlogCluster(1, FLAGS) as cluster:
        [node] = cluster.nodes
        # The producer sends microseconds by mistake.
        produce(node, [DEFAULT], batch(value, timestamp=now * 1000))
        for offset in range(1, count):
            produce(node, [DEFAULT], batch(value, timestamp=now + offset))
        trim(node, {DEFAULT: 20})

        wanted = count - 5
        before = bytes_read(node)
        assert list_offsets(node, [DEFAULT], now + wanted) == {DEFAULT: wanted}
        cost = bytes_read(node) - before

    partition_bytes = count * len(value)
    assert cost < partition_bytes / 4


def test_no_partition_waits_for_the_whole_backlog_of_others(single):
    [node] = single.nodes
    partitions = create_topics(node, ["uneven"], 208)
    behind = partitions[:8]
    records_each = 40
    produce_all(node, [produce_request(behind, batch(bytes(250_000)))] * records_each)

    with consumer(single, settings={"fetch.queue.backoff.ms": 10}) as reader:
        assign(reader, partitions)
        order = [message.partition() for message in receive(reader, len(behind) * records_each)]

    # A response has room for four partitions. If it is always the same four, the others wait for 160 records.
    for partition in behind:
        turns = [position for position, number in enumerate(order) if number == partition.number]
        longest_wait = max(later - earlier for earlier, later in itertools.pairwise([0, *turns]))
        assert longest_wait < 100, partition
