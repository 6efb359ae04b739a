"""Kafka Streams, mirrors and a backup all recover the same table from a compacted changelog."""

import random
from collections import Counter
from pathlib import Path

import pytest

from applications.failover import leader_killed_under_load
from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.apps.process import Process
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import PATIENCE, eventually, eventually_equal
from fixtures.compaction import read_updates, table_of, wait_until_compacted
from fixtures.java import class_path, compile_java, java_command
from fixtures.lines import assert_same_lines

SOURCE = Path(__file__).parent / "java/Balances.java"
CHANGELOG = "bank-balances-changelog"
ACCOUNTS = [f"account-{number}" for number in range(10_000)]
KILLS_WHILE_RESTORING = 3


class Bank:
    """Writes the application's input, and computes its table."""

    def __init__(self, client: ReferenceClient):
        self.client = client
        self.random = random.Random(0)
        self.balances = Counter()
        self.records = 0
        client.create_topic("deposits")

    def deposit_in_each_account(self) -> None:
        for account in ACCOUNTS:
            self._deposit(account)
        self.client.flush()

    def change_random_accounts(self, count: int = 200) -> None:
        for account in self.random.choices(ACCOUNTS, k=count):
            if self.random.random() < 0.2:
                self._send(account, "close")
                del self.balances[account]
            else:
                self._deposit(account)
        self.client.flush()

    def _deposit(self, account: str) -> None:
        amount = self.random.randrange(1, 1000)
        self._send(account, str(amount))
        self.balances[account] += amount

    def _send(self, account: str, value: str) -> None:
        self.client.send("deposits", account, value)
        self.records += 1

    def check_changelog(self, cluster: SeedlogCluster) -> None:
        """Waits until the cluster has all updates and has compacted them, and then checks each replica."""
        eventually_equal("the number of updates", lambda: count_updates(cluster), self.records)
        wait_until_compacted(cluster, CHANGELOG)
        expected = sorted((account, str(balance)) for account, balance in self.balances.items())

        for node in cluster.nodes:
            updates = read_updates(cluster, CHANGELOG, node)
            assert len(updates) == len(ACCOUNTS)
            assert_same_lines(sorted(table_of(updates).items()), expected)


def count_updates(cluster: SeedlogCluster) -> int:
    """Includes those that compaction has removed. Returns 0 if the changelog is unavailable."""
    node = next(node for node in cluster.nodes if node.is_running())
    try:
        partitions = node.http(f"/v1/topics/{CHANGELOG}")["partitions"]
    except OSError:
        return 0
    return sum(partition["next_offset"] for partition in partitions)


def count_restored(application: Process) -> int:
    return sum(map(int, application.lines()))


def restore_at_least(application: Process, records: int) -> None:
    """Lets the paused application restore one batch after the other. It is paused again afterwards."""
    while count_restored(application) < records:
        batches = len(application.lines())
        application.write_line("continue")
        until("the application restores a batch", lambda: len(application.lines()) > batches, PATIENCE, interval=0.02)


def restore_while_leaders_are_killed(cluster: SeedlogCluster, application: Process) -> None:
    eventually("the application begins to restore", application.lines)
    share = len(ACCOUNTS) // (KILLS_WHILE_RESTORING + 1)

    for kills in range(1, KILLS_WHILE_RESTORING + 1):
        assert count_restored(application) < kills * share
        cluster.wait_until_ready().kill()
        restore_at_least(application, kills * share)
        cluster.start()
    application.close_input()


def check_new_copies(cluster: SeedlogCluster, bank: Bank, backup: Path) -> None:
    originals = read_updates(cluster, CHANGELOG)

    with SeedlogCluster(1, [STABLE_LEADER]) as mirrored:
        mirrored.seedlog("mirror", f"--from={cluster.brokers}", "-t", CHANGELOG, "--once")
        bank.check_changelog(mirrored)
        assert_same_lines(read_updates(mirrored, CHANGELOG), originals)

    cluster.seedlog("backup", "create", backup)
    restored = SeedlogCluster(1, [STABLE_LEADER])
    [node] = restored.nodes
    restored.seedlog("backup", "restore", backup, node.data_directory, f"--node-name={node.name}")
    with restored:
        bank.check_changelog(restored)
        assert_same_lines(read_updates(restored, CHANGELOG), originals)


@pytest.fixture
def standby():
    """The destination of a mirror that runs throughout the test."""
    with SeedlogCluster(1, [STABLE_LEADER]) as running:
        yield running


def test_the_table_survives_compaction_killed_leaders_mirrors_and_a_backup(cluster, standby, client, start, tmp_path):
    command = java_command(compile_java(class_path("kafka"), SOURCE), "Balances", cluster.brokers)
    backup = tmp_path / "backup"
    bank = Bank(client)
    bank.deposit_in_each_account()

    first = start("streams", [*command, tmp_path / "first"])
    first.close_input()
    bank.check_changelog(cluster)

    # Both copies begin with values that are overwritten or deleted later.
    start("mirror", [cluster.program, "mirror", "--from", cluster.brokers, "--addr", standby.brokers, "-t", CHANGELOG])
    cluster.seedlog("backup", "create", backup)

    with leader_killed_under_load(cluster, bank.change_random_accounts, lambda: count_updates(cluster)):
        bank.change_random_accounts(5 * len(ACCOUNTS))
    bank.check_changelog(cluster)
    first.stop()

    bank.check_changelog(standby)
    check_new_copies(cluster, bank, backup)

    second = start("streams", [*command, tmp_path / "second"])
    restore_while_leaders_are_killed(cluster, second)

    # The new balances reveal the restored state of each account, including the closed ones.
    bank.deposit_in_each_account()
    bank.check_changelog(cluster)
    bank.check_changelog(standby)
    assert count_restored(second) == len(ACCOUNTS)
