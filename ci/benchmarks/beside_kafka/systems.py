"""The clusters that are compared, and their topics."""

import contextlib
import functools
import os
import shutil
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from confluent_kafka import KafkaException, TopicPartition
from confluent_kafka.admin import NewTopic, OffsetSpec

from fixtures import Cluster, KafkaCluster, Node, SeedlogCluster, until
from fixtures.libraries.admin import Admin, result
from fixtures.topics import unique_name

from . import jvm, usage

# Without topics, each node of seedlog keeps a few segments.
EMPTY_CLUSTER_BYTES_MAX = 768 << 20


class DefaultKafka(KafkaCluster):
    """Three brokers with Kafka's default timeouts and JVM options.

    With the `certs` of a seedlog cluster, clients and replication use mutual TLS. The controllers do not.
    """

    SMALL_MACHINE_SETTINGS = {}

    def __init__(self, certs: Path | None = None):
        self.certs = certs
        settings = {
            # A write needs a majority, as in seedlog.
            "min.insync.replicas": 2,
            # By default, a deleted topic keeps its files for a minute, and a new broker deletes nothing for 30 s.
            "log.segment.delete.delay.ms": 200,
            "log.initial.task.delay.ms": 1000,
            # As often as seedlog, instead of every five minutes.
            "log.retention.check.interval.ms": 1000,
        }
        super().__init__(3, settings)
        for node in self.nodes:
            node.command = jvm.broker_command(node)

    def _default_settings(self, node: Node) -> dict[str, object]:
        settings = super()._default_settings(node)
        if not self.certs:
            return settings

        key_store = node.directory / "key-store.pem"
        key_store.write_text((self.certs / "server-key.pem").read_text() + (self.certs / "server.pem").read_text())
        return settings | {
            "listeners": f"SSL://{node.address},CONTROLLER://{node.peer_address}",
            "listener.security.protocol.map": "SSL:SSL,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "SSL",
            "ssl.client.auth": "required",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": key_store,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.certs / "ca.pem",
        }

    def is_ready(self) -> bool:
        if not self.certs:
            return super().is_ready()
        try:
            return len(admin_of(self).list_topics(timeout=1).brokers) == len(self.nodes)
        except KafkaException:
            return False


def seedlog_cluster(program: str, has_tls: bool = False) -> SeedlogCluster:
    cluster = SeedlogCluster(3, policy="" if has_tls else None)
    for node in cluster.nodes:
        node.command[0] = program
    return cluster


def client_settings(cluster: DefaultKafka | SeedlogCluster) -> dict[str, str]:
    """The settings with which librdkafka connects to the cluster."""
    if not cluster.certs:
        return {}
    return {
        "security.protocol": "ssl",
        "ssl.ca.location": str(cluster.certs / "ca.pem"),
        "ssl.certificate.location": str(cluster.certs / "root-client.pem"),
        "ssl.key.location": str(cluster.certs / "root-client-key.pem"),
    }


@functools.cache
def admin_of(cluster: Cluster) -> Admin:
    return Admin(cluster.brokers, {"log_level": 0, "allow.auto.create.topics": False, **client_settings(cluster)})


@dataclass(frozen=True)
class System:
    """One column of the tables. Two systems can share a cluster."""

    name: str
    cluster: Cluster
    topic_settings: dict[str, str] = field(default_factory=dict)

    def processes(self) -> list[Path]:
        return [Path(f"/proc/{node.process.pid}") for node in self.cluster.nodes]

    def used(self) -> Counter:
        """What all nodes have used since their start."""
        total = Counter()
        for process in self.processes():
            total["server_cpu_seconds"] += usage.cpu_seconds(process)
            total["compiler_cpu_seconds"] += usage.thread_seconds(process, "CompilerThre").total()
            total["disk_read_bytes"] += usage.field(process / "io", "read_bytes")
        return total

    def peak_memory_mib(self) -> float:
        return max(usage.field(process / "status", "VmHWM") for process in self.processes()) / 1024

    def files(self) -> Iterator[Path]:
        """The data files. A node may remove one at any time."""
        for node in self.cluster.nodes:
            for directory, _, names in os.walk(node.data_directory):
                yield from (Path(directory, name) for name in names)

    def disk_bytes(self) -> int:
        total = 0
        for file in self.files():
            with contextlib.suppress(FileNotFoundError):
                total += file.stat().st_blocks * 512
        return total

    def remove_data(self) -> None:
        for node in self.cluster.nodes:
            shutil.rmtree(node.data_directory, ignore_errors=True)


def in_turns(systems: list[System], rounds: int) -> Iterator[System]:
    """Yields each system once for each round. Each round begins with another system."""
    for number in range(rounds):
        first = number % len(systems)
        yield from systems[first:] + systems[:first]


class Topic:
    """A topic with three replicas, for the duration of a `with` statement. A cluster has only one at a time."""

    def __init__(self, system: System, partitions: int):
        self.system = system
        self.partitions = partitions
        self.name = unique_name()
        self.brokers = system.cluster.brokers
        self.admin = admin_of(system.cluster)

    def __enter__(self) -> Topic:
        result(self.admin.create_topics([NewTopic(self.name, self.partitions, 3, config=self.system.topic_settings)]))
        until(f"{self.system.name} serves {self.name}", self._is_served)
        return self

    def __exit__(self, exception_type, *_) -> None:
        # After a failure, all data of the cluster is removed.
        if exception_type:
            return
        result(self.admin.delete_topics([self.name]))
        until(f"{self.system.name} frees the space of {self.name}", self._is_freed)
        # The next load must not pay for the writes of this one.
        os.sync()

    def length(self) -> int:
        """The number of records in all partitions."""
        ends = {TopicPartition(self.name, partition): OffsetSpec.latest() for partition in range(self.partitions)}
        return sum(end.result().offset for end in self.admin.list_offsets(ends, request_timeout=30).values())

    def leaders(self) -> dict[Node, list[int]]:
        """The partitions by their leader."""
        metadata = self.admin.list_topics(self.name, timeout=30)
        nodes = {node.port: node for node in self.system.cluster.nodes}
        leaders = {}
        for partition in metadata.topics[self.name].partitions.values():
            leaders.setdefault(nodes[metadata.brokers[partition.leader].port], []).append(partition.id)
        return leaders

    def _is_served(self) -> bool:
        try:
            # This call also replaces an error that the client has cached.
            metadata = self.admin.list_topics(self.name, timeout=30)
            return not metadata.topics[self.name].error and self.length() == 0
        except KafkaException:
            return False

    def _is_freed(self) -> bool:
        # Kafka has a directory for each partition.
        if any(any(node.data_directory.glob(f"{self.name}-*")) for node in self.system.cluster.nodes):
            return False
        return self.system.disk_bytes() <= EMPTY_CLUSTER_BYTES_MAX
