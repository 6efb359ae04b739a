"""Bulk writes, and a slow network link."""

import contextlib
import socket
import threading
import time

from confluent_kafka import Producer

from fixtures import Node, SeedlogCluster

RECORD_BYTES = 50_000
RECORDS_PER_MB = 20
PROXY_HOST = "127.0.0.2"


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


@contextlib.contextmanager
def slow_link(node: Node, bytes_per_second: int):
    """Makes a node that has not started yet advertise a proxy, which has this bandwidth for each connection."""
    node.command += [f"--advertise-host={PROXY_HOST}", "--advertise-ip=127.0.0.1"]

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
