"""Full disks recover, and a slow follower does not fill the others."""

import contextlib
import socket
import threading
import time
from pathlib import Path

import pytest
from confluent_kafka import Producer

from fixtures import Node, SeedlogCluster, run, until
from fixtures.seedlog_cluster import STABLE_LEADER

pytestmark = pytest.mark.nightly

RECORD_BYTES = 50_000
RECORDS_PER_MB = 20
PROXY_HOST = "127.0.0.2"


@contextlib.contextmanager
def small_disk(directory: Path, mebibytes: int):
    directory.mkdir()
    run("mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "none", directory)
    try:
        yield
    finally:
        run("umount", "--lazy", directory)


def write(cluster: SeedlogCluster, topic: str, megabytes: int, partitions: int = 1) -> bool:
    """Returns whether the cluster has accepted all records."""
    producer = Producer({"bootstrap.servers": cluster.brokers, "message.timeout.ms": 15_000, "log_level": 0})
    errors = []
    for number in range(megabytes * RECORDS_PER_MB):
        value = bytes(RECORD_BYTES)
        producer.produce(topic, value, partition=number % partitions, on_delivery=lambda error, _: errors.append(error))
        if (number + 1) % RECORDS_PER_MB == 0:
            producer.flush()
            if any(errors):
                return False
    return True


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


@contextlib.contextmanager
def slow_link(node: Node, bytes_per_second: int):
    """Serves the node's port at PROXY_HOST, with this bandwidth for each connection."""

    def pump(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError), source:
            while data := source.recv(32 << 10):
                target.sendall(data)
                time.sleep(len(data) / bytes_per_second)
            target.shutdown(socket.SHUT_WR)

    def accept(listener: socket.socket) -> None:
        while listener.fileno() >= 0:
            with contextlib.suppress(OSError):
                outer, _ = listener.accept()
                inner = socket.create_connection(("127.0.0.1", node.port))
                for direction in [(outer, inner), (inner, outer)]:
                    threading.Thread(target=pump, args=direction, daemon=True).start()

    with socket.create_server((PROXY_HOST, node.port)) as listener:
        threading.Thread(target=accept, args=[listener], daemon=True).start()
        yield


def log_bytes(node: Node) -> int:
    total = 0
    for store in node.data_directory.glob("raft/0/*.store"):
        with contextlib.suppress(FileNotFoundError):
            total += store.stat().st_size
    return total


def test_a_slow_follower_does_not_grow_the_log_of_the_leader():
    cluster = SeedlogCluster(3, [STABLE_LEADER, "--segment-bytes-max=4MiB"])
    leader, _, slow = cluster.nodes
    slow.command += [f"--advertise-host={PROXY_HOST}", "--advertise-ip=127.0.0.1"]
    with slow_link(slow, 1_000_000), cluster:
        cluster.transfer_leadership(leader)
        cluster.seedlog("topic", "create", "events", "--max-bytes=10MB")

        sizes = []
        for _ in range(15):
            assert write(cluster, "events", 20)
            sizes.append(log_bytes(leader))
        assert max(sizes) < 130_000_000, sizes
