"""Full disks recover, and a slow follower does not fill the others."""

import contextlib
from pathlib import Path

import pytest

from fixtures import Node, SeedlogCluster, run, until
from fixtures.seedlog_cluster import STABLE_LEADER
from recovery.traffic import slow_link, write

pytestmark = pytest.mark.nightly


@contextlib.contextmanager
def small_disk(directory: Path, mebibytes: int):
    directory.mkdir()
    run("mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "none", directory)
    try:
        yield
    finally:
        run("umount", "--lazy", directory)


@pytest.mark.parametrize(("nodes", "partitions"), [(1, 1), (3, 1000)])
def test_full_disks_with_default_settings_recover_after_a_deletion(nodes, partitions, tmp_path):
    cluster = SeedlogCluster(nodes, [STABLE_LEADER, "--memory=1GiB"])
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            disk = tmp_path / node.name
            stack.enter_context(small_disk(disk, 450))
            node.data_directory.symlink_to(disk)
        stack.enter_context(cluster)

        cluster.seedlog("topic", "create", "orders", f"--partitions={partitions}")
        assert write(cluster, "orders", 200, partitions)
        assert not write(cluster, "runaway", 400)

        cluster.seedlog("topic", "delete", "runaway", "--yes")
        until("writes resume", lambda: write(cluster, "orders", 20, partitions), 120)


def log_bytes(node: Node) -> int:
    total = 0
    for store in node.data_directory.glob("raft/0/*.store"):
        with contextlib.suppress(FileNotFoundError):
            total += store.stat().st_size
    return total


def test_a_slow_follower_does_not_grow_the_log_of_the_leader():
    cluster = SeedlogCluster(3, [STABLE_LEADER, "--segment-bytes-max=4MiB"])
    leader, _, slow = cluster.nodes
    with slow_link(slow, 1_000_000), cluster:
        cluster.transfer_leadership(leader)
        cluster.seedlog("topic", "create", "events", "--max-bytes=10MB")

        for _ in range(15):
            assert write(cluster, "events", 20)
            # A purge may wait a few seconds for requests in flight. The follower needs 20 s for each write.
            until("the leader frees its log", lambda: log_bytes(leader) < 110_000_000, 10)
