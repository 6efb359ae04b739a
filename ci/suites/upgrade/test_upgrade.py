"""Follows docs/guides/upgrade.md from the previous release, which SEEDLOG_PREVIOUS names, with applications running."""

import contextlib
import json
import os
import threading
from pathlib import Path

import pytest

from fixtures import STABLE_LEADER, Node, SeedlogCluster, run, running
from fixtures.apps.waiting import PATIENCE, eventually, eventually_equal, wait_for_growth
from fixtures.background import repeating
from fixtures.bucket import s3_server
from fixtures.compaction import read_updates, table_of
from fixtures.libraries import confluent
from fixtures.lines import assert_same_lines
from fixtures.pipelines.bank import BALANCES, OUTPUTS, STREAMS, Bank
from fixtures.pipelines.client import Client
from fixtures.pipelines.events import Events
from fixtures.seedlog_cluster import SECURITY_FILES
from fixtures.share_groups import FROM_THE_START, describe, lag
from fixtures.tiering import evicted_ends
from upgrade.workers import GROUP, SHARE_GROUP, Workers

CURRENT = os.environ["SEEDLOG"]
PREVIOUS = os.environ["SEEDLOG_PREVIOUS"]
PASSWORD = "the password of the bank"
# Small segments make the nodes purge, relocate and write checkpoints during the test.
FLAGS = [STABLE_LEADER, "--passwords", "--segment-bytes-max=1MiB"]
TIER = "--tier=s3://archive/tier"
TIERED_TOPICS = ["events", "transfers", *OUTPUTS]


@pytest.fixture
def bucket(tmp_path, monkeypatch):
    with s3_server(tmp_path, "archive") as server:
        for name, value in server.environment().items():
            monkeypatch.setenv(name, value)
        yield


@pytest.fixture
def cluster(bucket, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("SEEDLOG", PREVIOUS)
        cluster = SeedlogCluster(3, FLAGS, policy="")
    with cluster:
        cluster.seedlog("user", "add", "bank", "--password-stdin", input=PASSWORD.encode())
        resources = ["--topic=*", "--group=*", "--transactional-id=*"]
        cluster.seedlog("acl", "allow", "bank", "--operation=all", *resources)
        yield cluster


def single_node_beside(cluster: SeedlogCluster) -> SeedlogCluster:
    """It runs the current version, with the same certificates."""
    single = SeedlogCluster(1, [*FLAGS, *(f"--{flag}={cluster.certs / name}" for flag, name in SECURITY_FILES.items())])
    single.certs = cluster.certs
    return single


def login(cluster: SeedlogCluster) -> dict[str, str]:
    return confluent.password(str(cluster.certs / "ca.pem"), "bank", PASSWORD)


def streams_command(cluster: SeedlogCluster) -> list:
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    file = cluster.directory / "streams.properties"
    file.write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={cluster.certs / 'ca.pem'}\n"
        f'sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={module} required username="bank" password="{PASSWORD}";\n'
    )
    java, *arguments = STREAMS.build()
    return [java, f"-Dsettings={file}", *arguments, cluster.brokers, "streams", cluster.directory / "state"]


class Operator:
    """Runs the mirror and the backups with the version that was installed last."""

    def __init__(self, cluster: SeedlogCluster, standby: SeedlogCluster):
        self.cluster = cluster
        self.standby = standby
        self.backup = cluster.directory / "backup"
        self.backup_count = 0
        # A backup that is interrupted by a restart fails, and says so.
        self.no_restart = threading.Lock()

    def take_backup(self) -> None:
        with self.no_restart:
            taken = json.loads(self.cluster.seedlog("backup", "create", self.backup, "--output=json"))
        assert taken["confirmed"]
        self.backup_count += 1

    def mirror_arguments(self) -> list[str]:
        return ["mirror", f"--from={self.cluster.brokers}", f"--addr={self.standby.brokers}"]

    @contextlib.contextmanager
    def mirroring(self):
        command = [self.cluster.program, *self.mirror_arguments()]
        with (
            (self.cluster.directory / "mirror.log").open("a") as log,
            running(*command, env=self.cluster.client_environment(), stdout=log, stderr=log) as mirror,
        ):
            yield
            assert mirror.poll() is None, "the mirror has stopped"

    def restart(self, node: Node, program: str) -> None:
        with self.no_restart:
            node.process.terminate()
            assert node.process.wait(PATIENCE) == 0
            node.command[0] = program
            self.cluster.start()
            eventually("the cluster is healthy", lambda: self.cluster.try_seedlog("status").returncode == 0)


def enable_tiering(operator: Operator) -> None:
    """Follows docs/guides/tiering.md. Records stay on the disks for longer than a backup takes."""
    cluster = operator.cluster
    for node in cluster.nodes:
        node.command.append(TIER)
        operator.restart(node, cluster.program)
    for topic in TIERED_TOPICS:
        cluster.seedlog("topic", "set", topic, "--local-max-age=30s", "--config=segment.ms=1000", "--yes")
    eventually("each topic has evicted records", lambda: all(any(evicted_ends(cluster, it)) for it in TIERED_TOPICS))


def test_applications_a_mirror_and_backups_continue_through_an_upgrade(cluster, start):
    with contextlib.ExitStack() as stack:
        standby = stack.enter_context(single_node_beside(cluster))
        client = stack.enter_context(contextlib.closing(Client(cluster, login(cluster))))
        operator = Operator(cluster, standby)
        bank, events, workers = Bank(client), Events(client), Workers(client.connection)
        streams = start("streams", streams_command(cluster))
        members = [stack.enter_context(contextlib.ExitStack()) for _ in range(2)]
        for member in members:
            member.enter_context(workers.member("classic"))
        cluster.seedlog("group", "set", SHARE_GROUP, FROM_THE_START)
        share_member = stack.enter_context(contextlib.ExitStack())
        share_member.enter_context(workers.share_member(cluster.brokers, login(cluster)))

        def wait_for_progress() -> None:
            bank.wait_for_new_receipt("streams")
            wait_for_growth("the group reads", lambda: len(workers.processed))
            wait_for_growth("the share group works", lambda: len(workers.accepted))
            count = operator.backup_count
            eventually("another backup is taken", lambda: operator.backup_count > count or backups.done())

        with bank.open_for_business(), events.flowing(), repeating(operator.take_backup, pause_seconds=1) as backups:
            with operator.mirroring():
                wait_for_progress()
                enable_tiering(operator)

            for program in CURRENT, PREVIOUS, CURRENT:
                with operator.mirroring():
                    wait_for_progress()
                    for node in cluster.nodes:
                        operator.restart(node, program)
                        wait_for_progress()
                cluster.program = program

            with operator.mirroring():
                assert "7 of 8" in cluster.seedlog("status").decode()
                events_before_raise = read_updates(cluster, "events")
                backup_before_raise = cluster.directory / "before-raise"
                cluster.seedlog("backup", "create", backup_before_raise)

                cluster.seedlog("cluster", "raise-level", "--yes")
                wait_for_progress()
                for member in members:
                    member.close()
                    own = member.enter_context(workers.member("consumer"))
                    eventually("the new member reads", lambda: own)
                assert describe(cluster, GROUP)["protocol"] == "consumer"
                wait_for_progress()

                evicted_before = sum(evicted_ends(cluster, "events"))
                eventually("the eviction goes on", lambda: sum(evicted_ends(cluster, "events")) > evicted_before)

        bank.check_receipts_and_entries()
        bank.check_balances()
        eventually("the group has all events", lambda: set(workers.processed) >= set(events.sent))
        assert_same_lines(sorted(workers.processed), sorted(events.sent))
        eventually("the share group has finished all events", lambda: lag(cluster, SHARE_GROUP) == 0)
        assert set(workers.accepted) == set(events.sent)
        streams.stop()
        for member in [*members, share_member]:
            member.close()
        assert " ERROR " not in streams.log_file.read_text()

        eventually("no transaction is open", lambda: not any(map(client.has_open_transaction, [*OUTPUTS, BALANCES])))
        cluster.seedlog(*operator.mirror_arguments(), "--once")
        assert_same_contents(cluster, standby)

        operator.take_backup()
        restored = single_node_beside(cluster)
        restored.nodes[0].command.append(TIER)
        run(CURRENT, "backup", "verify", operator.backup)
        run(CURRENT, "backup", "restore", operator.backup, restored.nodes[0].data_directory)
        with restored:
            assert_same_contents(cluster, restored)
            assert describe(restored, SHARE_GROUP)["share"] == describe(cluster, SHARE_GROUP)["share"]
            assert lag(restored, SHARE_GROUP) == 0
            with contextlib.closing(Client(restored, login(cluster))) as reader:
                eventually_equal(
                    "the offsets", lambda: reader.committed_offsets(GROUP, "events"), client.end_offsets("events")
                )

        with restore_with_previous_release(cluster, backup_before_raise) as downgraded:
            assert set(events_before_raise) <= set(read_updates(downgraded, "events"))


def restore_with_previous_release(cluster: SeedlogCluster, backup: Path) -> SeedlogCluster:
    """After the level has been raised, this is the only way back."""
    restored = single_node_beside(cluster)
    [node] = restored.nodes
    node.command[0] = PREVIOUS
    node.command.append(TIER)
    run(PREVIOUS, "backup", "restore", backup, node.data_directory)
    return restored


def assert_same_contents(original: SeedlogCluster, copy: SeedlogCluster) -> None:
    for topic in TIERED_TOPICS:
        assert_same_lines(read_updates(copy, topic), read_updates(original, topic))
    assert table_of(read_updates(copy, BALANCES)) == table_of(read_updates(original, BALANCES))
