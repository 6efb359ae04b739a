"""Many transactional ids, and transactions over many partitions."""

import pytest

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.libraries.consumers import assign, consumer, receive
from fixtures.operations import restart
from fixtures.probes import metric
from fixtures.raw.partitions import Partition, chunks, create_topics
from fixtures.raw.records import batch, produce
from size.transactions import end_all, init_producers, is_known, write_all

pytestmark = pytest.mark.nightly

LAST = b"last"


def assert_committed_values(cluster: SeedlogCluster, expected: dict[Partition, list[str]]) -> None:
    """A plain record at the end of each partition shows that no other record follows, and that nothing is open."""
    produce(cluster.wait_until_ready(), expected, batch(LAST))
    with consumer(cluster, settings={"isolation.level": "read_committed"}) as reader:
        assign(reader, expected)
        messages = receive(reader, sum(len(values) + 1 for values in expected.values()))

    actual = {partition: [] for partition in expected}
    for message in messages:
        actual[Partition(message.topic(), message.partition())].append(message.value())
    for partition, values in expected.items():
        assert actual[partition].pop() == LAST
        assert sorted(actual[partition]) == sorted(value.encode() for value in values)


def test_a_thousand_open_transactions_survive_a_restart_and_end_independently(single):
    [node] = single.nodes
    partitions = create_topics(node, ["shared"], 4)
    producers = init_producers(node, [f"worker-{number}" for number in range(1000)])
    write_all(node, dict.fromkeys(producers, partitions))

    restart(single)
    assert metric(node, "transactions_open") == 1000
    committing = producers[1::2]
    end_all(node, producers[::2], committed=False)
    end_all(node, committing, committed=True)

    assert_committed_values(single, dict.fromkeys(partitions, [it.transactional_id for it in committing]))


def test_a_transaction_over_a_thousand_partitions_ends_with_one_entry(single):
    [node] = single.nodes
    partitions = create_topics(node, [f"wide-{number}" for number in range(10)], 100)
    aborting, committing = init_producers(node, ["aborting", "committing"])
    write_all(node, {aborting: partitions, committing: partitions})

    before = metric(node, "last_index")
    end_all(node, [aborting], committed=False)
    end_all(node, [committing], committed=True)
    # One more entry may count the time.
    assert metric(node, "last_index") - before <= 3

    assert_committed_values(single, dict.fromkeys(partitions, ["committing"]))


def test_numbered_ids_beyond_the_budget_displace_only_idle_ids_of_their_own_family():
    # Flink takes a new id for each checkpoint. These names alone exceed the budget, which is a 64th of the memory.
    numbered = [f"{'sink' * 50}-0-{checkpoint}" for checkpoint in range(25_000)]

    with SeedlogCluster(1, [STABLE_LEADER, "--memory=256MiB", "--scrub-rate=0"]) as cluster:
        [node] = cluster.nodes
        partitions = create_topics(node, ["output"], 1)
        idle, still_open, oldest = init_producers(node, ["connect-source-0", *numbered[:2]])
        write_all(node, {still_open: partitions})

        for names in chunks(numbered[2:], 1000):
            init_producers(node, names)
        until("the oldest numbered id is forgotten", lambda: not is_known(node, oldest.transactional_id))
        assert is_known(node, numbered[-1])

        write_all(node, {idle: partitions})
        end_all(node, [still_open, idle], committed=True)
        assert_committed_values(cluster, {partitions[0]: [still_open.transactional_id, idle.transactional_id]})
