"""What must work in the reference cluster: commits, backups, and nodes that start with an empty disk."""

import tempfile
from pathlib import Path

from fixtures import STABLE_LEADER, Node, SeedlogCluster, until
from fixtures.operations import followers, lose_disk, make_leader
from fixtures.probes import metric, state_files
from fixtures.raw.commits import assert_committed, commit_all
from fixtures.raw.partitions import Partition, list_offsets, trim
from fixtures.raw.records import assert_retries_are_recognized, read_values

from . import live_group
from .build import BUSY, FLAGS, QUIET_VALUE, FilledCluster
from .leader_kills import check_leader_kills
from .report import Figures, progress

LAST_RECORDS = 1000
COMMITTED_OFFSET = 1


class Expected:
    """What each copy of the cluster's log must have."""

    def __init__(self, cluster: FilledCluster, further_partitions: list[Partition]):
        leader = cluster.wait_until_ready()
        self.ends = list_offsets(leader, [BUSY, *cluster.quiet_partitions, *further_partitions])
        self.last_offsets = range(self.ends[BUSY] - LAST_RECORDS, self.ends[BUSY])
        self.last_values = read_values(leader, BUSY, self.last_offsets)
        self.quiet_records = cluster.random.choices(cluster.quiet_records, k=100)
        self.first_writes = [cluster.first_writes[0], *cluster.random.choices(cluster.first_writes, k=100)]

        groups = cluster.abandoned_groups | {live_group.NAME: cluster.live_group.partitions}
        self.groups = {name: dict.fromkeys(partitions, COMMITTED_OFFSET) for name, partitions in groups.items()}

    def verify(self, leader: Node) -> None:
        assert_retries_are_recognized(leader, self.first_writes)
        assert_committed(leader, self.groups)
        assert list_offsets(leader, list(self.ends)) == self.ends, "the partitions have other ends"

        assert read_values(leader, BUSY, self.last_offsets) == self.last_values, "the last records differ"
        for record in self.quiet_records:
            assert read_values(leader, record.partition, range(record.offset, record.offset + 1)) == [QUIET_VALUE]


def check_commits(cluster: FilledCluster, expected: Expected) -> None:
    leader = cluster.wait_until_ready()
    commit_all(leader, {name: expected.groups[name] for name in cluster.abandoned_groups})
    cluster.live_group.commit(leader, COMMITTED_OFFSET)
    progress(f"passed: each of {len(expected.groups)} groups can commit")


def check_backup(cluster: FilledCluster, expected: Expected, figures: Figures, what: str) -> None:
    with tempfile.TemporaryDirectory(dir=cluster.directory) as directory:
        backup = Path(directory, "backup")
        with figures.timing(f"backup of {what}"):
            cluster.seedlog("backup", "create", backup)

        restored = SeedlogCluster(1, [*FLAGS, STABLE_LEADER], directory=Path(directory))
        [node] = restored.nodes
        node.log_file = cluster.directory / "restored.log"
        with figures.timing(f"restore of {what}"):
            cluster.seedlog("backup", "restore", backup, node.data_directory, f"--node-name={node.name}")

        with restored:
            expected.verify(node)
    progress(f"passed: a backup of {what} restores")


def catch_up(cluster: FilledCluster, node: Node, figures: Figures, what: str) -> None:
    committed = metric(until("a node leads", cluster.leader), "committed_index")
    with figures.timing(f"an empty node catches up with {what}"):
        node.start()
        cluster.wait_until_ready(900)
        until(f"{node} has applied the log", lambda: metric(node, "applied_index") >= committed, 900)


def trim_to_last_records(cluster: FilledCluster, expected: Expected, figures: Figures) -> None:
    def has_purged() -> bool:
        return all(len(state_files(node)) <= 3 for node in cluster.nodes)

    leader = cluster.wait_until_ready()
    with figures.timing("trim of all partitions"):
        trim(leader, expected.ends | {BUSY: expected.last_offsets.start})
    with figures.timing("purge after the trim"):
        until("all nodes have purged their logs", has_purged, 600, interval=0.5)
    expected.quiet_records.clear()


def run_checks(cluster: FilledCluster, figures: Figures) -> None:
    cluster.start()
    expected = Expected(cluster, check_leader_kills(cluster))
    check_commits(cluster, expected)

    # The backup uses the disk space of the node that is emptied.
    emptied = followers(cluster)[0]
    figures.add("files of the log on one node, GB", metric(emptied, "log_bytes") / 1e9)
    lose_disk(emptied)
    check_backup(cluster, expected, figures, "the whole log")
    catch_up(cluster, emptied, figures, "the whole log")

    trim_to_last_records(cluster, expected, figures)
    emptied = followers(cluster)[0]
    lose_disk(emptied)
    catch_up(cluster, emptied, figures, "the trimmed log")

    snapshot = state_files(emptied)[0]
    assert int(snapshot.stem) > 0, f"the log of {emptied} does not begin with a snapshot"
    figures.add("the snapshot that it received, MB", snapshot.stat().st_size / 1e6)
    make_leader(cluster, emptied)
    expected.verify(emptied)
    progress("passed: an empty node gets the state as a snapshot")

    check_backup(cluster, expected, figures, "the trimmed log")
