"""Incidents of an aged cluster. Each must show in `seedlog status`, and ends as the documentation advises."""

import contextlib
import shutil
import signal
import time

from confluent_kafka import Producer

from fixtures import Node, SeedlogCluster, cloud
from fixtures.bucket import SeaweedFs
from soak.kafka_clients import Clients
from soak.supervisor import Supervisor

NOTICE_SECONDS_MAX = 60
FILL_SECONDS_MAX = 900


class Incidents:
    """An incident lasts for `seconds` after `seedlog status` has reported it."""

    def __init__(
        self, cluster: SeedlogCluster, bucket: SeaweedFs, clients: Clients, supervisor: Supervisor, seconds: float
    ):
        self.cluster = cluster
        self.bucket = bucket
        self.clients = clients
        self.supervisor = supervisor
        self.seconds = seconds

    def replace_a_node(self) -> None:
        """docs/guides/membership.md: start the node with the same settings and an empty data directory."""
        node = self._follower()
        node.kill()
        self._expect_in_status(f"{node.name} (", "has a problem", "2 of 3 nodes ready")

        data = node.data_directory.resolve()
        shutil.rmtree(data)
        data.mkdir()
        node.start()

    def slow_down_a_node(self) -> None:
        """docs/guides/disks.md: remove what slows the disk down."""
        node = self._follower()
        cloud.slow_disk_switch(node).touch()
        self._expect_in_status(f"({node.name}) takes", "too long for a heartbeat")
        cloud.slow_disk_switch(node).unlink()

    def pause_the_leader(self) -> None:
        """docs/guides/runbook.md: check the machine of the node that is down."""
        node = self.supervisor.until("there is a leader", self.cluster.leader, NOTICE_SECONDS_MAX)
        node.process.send_signal(signal.SIGSTOP)
        self._expect_in_status(f"{node.name} (", "has a problem", "2 of 3 nodes ready")
        node.process.send_signal(signal.SIGCONT)

    def stop_the_bucket(self) -> None:
        """docs/guides/runbook.md: after an outage, the nodes recover by themselves."""
        with self.bucket.stopped():
            self._expect_in_status("tiered storage cannot be used")

    def fill_the_disks(self) -> None:
        """docs/guides/disks.md: delete records."""
        self.cluster.seedlog("topic", "create", "runaway")
        producer = Producer(self.clients.settings | {"message.timeout.ms": 10_000, "log_level": 0})

        def write() -> None:
            for _ in range(16):
                producer.produce("runaway", bytes(500_000))
            producer.flush()

        with contextlib.closing(producer), self.supervisor.repeating(write, 0):
            self.supervisor.until("the disks are full", self._are_disks_full, FILL_SECONDS_MAX, interval=2)
            self._expect_in_status("has a problem", "disk is full")
        self.cluster.seedlog("topic", "delete", "runaway", "--yes")

    def _are_disks_full(self) -> bool:
        summary, _, _ = status(self.cluster).partition("\n")
        return summary.count("disk is full") >= 2

    def _expect_in_status(self, *phrases: str) -> None:
        def report() -> str | None:
            text = status(self.cluster)
            return text if all(phrase in text for phrase in phrases) else None

        text = self.supervisor.until(f"the status has {phrases}", report, NOTICE_SECONDS_MAX, interval=1)
        print(f"{time.strftime('%T')} {text}")
        self.supervisor.sleep(self.seconds)

    def _follower(self) -> Node:
        """The first node never restarts, so that its memory reveals slow growth."""
        leader = self.cluster.leader()
        return next(node for node in self.cluster.nodes[1:] if node is not leader)


def status(cluster: SeedlogCluster) -> str:
    """What `seedlog status` prints, including its warnings."""
    result = cluster.try_seedlog("status")
    return (result.stdout + result.stderr).decode()


def is_healthy(cluster: SeedlogCluster) -> bool:
    """Whether `seedlog status` has neither a problem nor a warning."""
    result = cluster.try_seedlog("status")
    return result.returncode == 0 and not result.stderr and b"3 of 3 nodes ready" in result.stdout
