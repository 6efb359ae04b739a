"""Other accounts cannot read data directories and backups."""

import os
import stat
from pathlib import Path

import pytest

from fixtures import SeedlogCluster, run


@pytest.fixture(autouse=True)
def usual_umask():
    before = os.umask(0o022)
    yield
    os.umask(before)


def modes(directory: Path) -> set[int]:
    return {path.stat().st_mode & 0o777 for path in [directory, *directory.rglob("*")]}


def test_new_data_is_private_and_open_data_is_reported(tmp_path):
    backup = tmp_path / "backup"
    restored = tmp_path / "restored"
    with SeedlogCluster(1) as cluster:
        data = cluster.nodes[0].data_directory
        cluster.seedlog("produce", "-m", "secret")
        cluster.seedlog("backup", "create", backup)
        cluster.seedlog("backup", "restore", backup, restored)
        assert [modes(directory) for directory in [data, backup, restored]] == 3 * [{0o700, 0o600}]

        for change, is_reported in [("o+rX", True), ("o-rwx", False)]:
            run("chmod", "-R", change, data, backup)
            assert (b"DATA_READABLE" in cluster.try_seedlog("doctor").stdout) == is_reported
            assert (b"chmod" in cluster.try_seedlog("backup", "create", backup).stderr) == is_reported


def test_the_group_of_a_volume_with_fsgroup_can_read_the_data():
    cluster = SeedlogCluster(1)
    [node] = cluster.nodes
    node.directory.chmod(0o775 | stat.S_ISGID)
    with cluster:
        assert modes(node.data_directory) == {0o750, 0o640}


def test_a_refused_backup_names_the_policy_file(tmp_path):
    password = tmp_path / "password"
    password.write_text("a-test-password")
    with SeedlogCluster(1, ["--passwords"], policy="") as cluster:
        cluster.seedlog("user", "add", "admin", "--password-stdin", input=password.read_bytes())
        cluster.seedlog("acl", "allow", "admin", "--admin", "--cluster")

        login = ["--user=admin", f"--password-file={password}"]
        assert (
            b"the policy file does not allow" in cluster.try_seedlog("backup", "create", tmp_path / "b", *login).stderr
        )
