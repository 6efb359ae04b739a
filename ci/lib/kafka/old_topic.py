"""A busy topic with a size limit beside an old topic that keeps all records. For tests and benchmarks of relocation."""

import base64
import itertools
import os
import subprocess
import threading

from nodes import SEEDLOG, Cluster

SEGMENT_BYTES, LIMIT_BYTES, RECORD_BYTES = 4 << 20, 32 << 20, 1024
FLAGS = [f"--segment-bytes-max={SEGMENT_BYTES}", "--heartbeat-ms=500"]
# Twenty times the limit.
RECORDS = 20 * LIMIT_BYTES // RECORD_BYTES


def create_topics(cluster: Cluster) -> None:
    cluster.seedlog("topic", "create", "busy", f"--max-bytes={LIMIT_BYTES}")
    cluster.seedlog("topic", "create", "old", "--partitions=3")


def bytes_max(live_bytes: int) -> float:
    """The aim for the size of the log: 16 segments are the threshold of relocation."""
    return 2.5 * live_bytes + (16 + 3) * SEGMENT_BYTES


class Writer:
    """A process `seedlog produce`, which goes on while nodes fail."""

    def __init__(self, cluster: Cluster, topic: str):
        command = [SEEDLOG, "produce", f"--addr={cluster.brokers}", "-t", topic, "-z", "none", "--timeout=2m"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        self.records, self.filler = 0, base64.b64encode(os.urandom(RECORD_BYTES))[: RECORD_BYTES - 10]

    def write_until(self, records: int) -> None:
        """The value of each record begins with its number."""
        self.process.stdin.write(b"".join(b"%9d %s\n" % (it, self.filler) for it in range(self.records, records)))
        self.process.stdin.flush()
        self.records = max(self.records, records)

    def close(self) -> None:
        self.process.stdin.close()
        assert self.process.wait() == 0, "a writer has failed"


class Beside(threading.Thread):
    """Gives the old topic `share` of all records, and notes the largest size of the log against its aim."""

    def __init__(self, cluster: Cluster, share: float):
        super().__init__(daemon=True)
        self.cluster, self.share, self.stopping, self.size = cluster, share, threading.Event(), 0.0
        self.writer = Writer(cluster, "old")
        self.start()

    def run(self) -> None:
        nodes = itertools.cycle(self.cluster.nodes)
        while not self.stopping.wait(0.03):
            log = next(nodes).http("/v1/topics")
            busy = next(topic for topic in log["topics"] if topic["name"] == "busy")
            self.writer.write_until(int(busy["partitions"][0]["next_offset"] * self.share / (1 - self.share)))
            self.size = max(self.size, log["bytes"] / bytes_max(log["live_bytes"]))

    def close(self) -> None:
        assert self.is_alive()
        self.stopping.set()
        self.join()
        self.writer.close()
