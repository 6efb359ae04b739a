"""A busy topic with a size limit beside an old topic that keeps all records."""

import base64
import os
import subprocess

from fixtures import STABLE_LEADER, SeedlogCluster

SEGMENT_BYTES = 4 << 20
LIMIT_BYTES = 32 << 20
RECORD_BYTES = 1024
FLAGS = [f"--segment-bytes-max={SEGMENT_BYTES}", STABLE_LEADER]
# Twenty times the limit.
RECORDS = 20 * LIMIT_BYTES // RECORD_BYTES


def create_topics(cluster: SeedlogCluster) -> None:
    cluster.seedlog("topic", "create", "busy", f"--max-bytes={LIMIT_BYTES}")
    cluster.seedlog("topic", "create", "old", "--partitions=3")


def bytes_max(live_bytes: int) -> float:
    """The aim for the size of the log: 16 segments are the threshold of relocation."""
    return 2.5 * live_bytes + (16 + 3) * SEGMENT_BYTES


class Writer:
    """A process `seedlog produce`, which goes on while nodes fail."""

    def __init__(self, cluster: SeedlogCluster, topic: str):
        command = [cluster.program, "produce", f"--addr={cluster.brokers}", "-t", topic, "-z", "none", "--timeout=2m"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        self.records = 0
        self.filler = base64.b64encode(os.urandom(RECORD_BYTES))[: RECORD_BYTES - 10]

    def write_until(self, records: int) -> None:
        """The value of each record begins with its number."""
        self.process.stdin.write(b"".join(b"%9d %s\n" % (it, self.filler) for it in range(self.records, records)))
        self.process.stdin.flush()
        self.records = max(self.records, records)

    def close(self) -> None:
        self.process.stdin.close()
        assert self.process.wait() == 0, "a writer has failed"
