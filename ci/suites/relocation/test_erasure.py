"""An erasure on three nodes, whose leader is killed meanwhile. LIVE_MIB sets the size of the live records."""

import os
import subprocess

from fixtures import SeedlogCluster, running, until
from fixtures.probes import files_containing
from relocation.workload import FLAGS, RECORD_BYTES, Writer

LIVE_RECORDS = (int(os.environ.get("LIVE_MIB", "256")) << 20) // RECORD_BYTES
PARTITIONS = 20
STEPS = 64
SECRET = "a-record-of-the-deleted-topic"


def test_no_file_has_the_deleted_topic_and_each_live_record_keeps_its_offset():
    with SeedlogCluster(3, FLAGS) as cluster:
        write_and_delete(cluster)
        before = digests(cluster)
        assert len(files_containing(cluster, SECRET)) >= 3

        leader = cluster.wait_until_ready()
        erase = [cluster.program, "cluster", "erase-deleted", "--yes", f"--addr={leader.address}"]
        with running(*erase) as command:
            live_bytes = LIVE_RECORDS * RECORD_BYTES
            until("a part is relocated", lambda: leader.http("/v1/topics")["relocated_bytes"] > live_bytes / 4, 300)
            leader.kill()
            until("another node leads", cluster.leader)
            assert command.poll() is None
            leader.start()
            assert command.wait(1200) == 0

        assert files_containing(cluster, SECRET) == []
        assert digests(cluster) == before


def write_and_delete(cluster):
    cluster.seedlog("topic", "create", "live", f"--partitions={PARTITIONS}")
    live = Writer(cluster, "live")
    for step in range(1, STEPS + 1):
        cluster.seedlog("produce", "-t", "patients", "-z", "none", "-m", SECRET)
        live.write_until(LIVE_RECORDS * step // STEPS)
    live.close()
    cluster.seedlog("topic", "delete", "patients", "--yes")


def digests(cluster):
    """The checksum and the length of each partition's offsets, timestamps and values."""
    found = []
    for partition in range(PARTITIONS):
        consume = [
            cluster.program,
            "consume",
            "live",
            f"-p{partition}",
            "--format=%o %T %s\n",
            f"--addr={cluster.brokers}",
        ]
        with running(*consume, stdout=subprocess.PIPE) as records:
            checksum, length = subprocess.check_output(["cksum"], stdin=records.stdout).split()
            assert records.wait() == 0
        found.append((checksum, int(length)))
    assert sum(length for _, length in found) > LIVE_RECORDS * RECORD_BYTES
    return found
