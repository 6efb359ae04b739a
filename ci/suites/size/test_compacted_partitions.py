"""Many small changelogs, each of which needs its own compaction pass."""

import time

import pytest

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.compaction import Update, count_dirty_partitions, read_updates, wait_until_compacted
from fixtures.lines import assert_same_lines
from fixtures.operations import restart
from fixtures.raw.batches import Record, batch
from fixtures.raw.partitions import Partition
from fixtures.raw.records import produce

TOPIC = "changelog"
PARTITIONS = [Partition(TOPIC, number) for number in range(1000)]
ROUNDS = 10
# Small passes get a tenth of the time, so a busy machine makes only a few in a second.
COMPACTION_SECONDS_MAX = 600


def records_of_round(number: int) -> list[Record]:
    value = b"round-%d" % number
    return [
        Record(value, b"overwritten"),
        Record(value, b"kept-%d" % number),
        Record(None if number == ROUNDS - 1 else value, b"deleted"),
    ]


def expected_updates() -> list[Update]:
    history = [record for number in range(ROUNDS) for record in records_of_round(number)]
    newest_offsets = sorted({record.key: offset for offset, record in enumerate(history)}.values())
    return [
        Update(partition.number, offset, history[offset].key.decode(), (history[offset].value or b"").decode())
        for partition in PARTITIONS
        for offset in newest_offsets
    ]


@pytest.mark.nightly
def test_a_thousand_partitions_are_compacted_by_their_dirty_ratio_across_a_leader_change():
    with SeedlogCluster(3, [STABLE_LEADER, "--memory=256MiB"]) as cluster:
        leader = cluster.wait_until_ready()
        cluster.seedlog("topic", "create", TOPIC, f"--partitions={len(PARTITIONS)}")
        for number in range(ROUNDS):
            produce(leader, PARTITIONS, batch(*records_of_round(number)))

        # A pass between the rounds could leave a partition below its dirty ratio.
        cluster.seedlog("topic", "set", TOPIC, "--cleanup-policy=compact", "--config=segment.ms=1", "--yes")
        until("compaction begins", lambda: count_dirty_partitions(leader, TOPIC) < len(PARTITIONS), 120, interval=0.5)
        leader.kill()
        killed_at = time.monotonic()

        cluster.start()
        remaining = count_dirty_partitions(cluster.wait_until_ready(), TOPIC)
        assert remaining, "the old leader had already finished"
        wait_until_compacted(cluster, TOPIC, COMPACTION_SECONDS_MAX, interval=5)
        print(f"the new leader compacted {remaining} partitions within {time.monotonic() - killed_at:.0f} s")

        restart(cluster)
        for node in cluster.nodes:
            assert_same_lines(read_updates(cluster, TOPIC, node), expected_updates())
