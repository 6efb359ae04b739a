"""Three nodes hold ten times the size of their disks. Requires root, to mount them, and 15 GB in TMPDIR."""

import contextlib
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

from bucket.history import HistoryWriter, assert_same_records, read_with_java, read_with_librdkafka
from fixtures import STABLE_LEADER, KafkaCluster, until
from fixtures.apps.reference_client import ReferenceClient
from fixtures.background import repeating
from fixtures.probes import anonymous_bytes, metric
from fixtures.tiering import TieredCluster, objects

MIB = 1 << 20
GIB = 1 << 30
MEMORY_BYTES = 512 * MIB
DELETE_DELAY_SECONDS = 40
FLAGS = [STABLE_LEADER, f"--memory={MEMORY_BYTES}", f"--tier-delete-delay={DELETE_DELAY_SECONDS}s"]
OUTAGE_SECONDS = 60


def test_ten_gib_on_disks_of_one(archive, prefix, tmp_path):
    with TieredCluster(3, archive, f"s3://{prefix}", FLAGS, disk_bytes=GIB) as cluster:
        cluster.seedlog("topic", "create", "orders", "--partitions=100", "--local-max-bytes=1MiB")
        writer = HistoryWriter(cluster, "orders", partitions=100)
        memory_samples = []
        with repeating(lambda: memory_samples.extend(memory_of(cluster)), pause_seconds=0.2):
            write_with_faults(cluster, archive, writer)
            assert_same_records(read_with_java(cluster, "orders"), writer.committed)
            assert_same_records(read_with_librdkafka(cluster, "orders"), writer.committed)
        print(f"{len(writer.committed)} records; the most memory of a node was {max(memory_samples) / MIB:.0f} MiB")
        assert max(memory_samples) <= MEMORY_BYTES

        restore_beside_the_source(cluster, archive, prefix, writer, tmp_path / "backup")

        cluster.seedlog("tier", "claim", "--yes")
        cluster.seedlog("topic", "set", "orders", "--max-age=1s", "--yes")
        until("the bucket is empty", lambda: not objects(archive, prefix), seconds=300, interval=1)


def write_with_faults(cluster, archive, writer):
    def after(gib):
        until(f"{gib} GiB are committed", lambda: writing.done() or writer.committed_bytes >= gib * GIB, seconds=600)

    def kill_leader():
        leader = cluster.wait_until_ready()
        leader.kill()
        until("another node leads", cluster.leader)
        cluster.start()

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(writer.write_until, 10 * GIB)
        for gib in 1, 2:
            after(gib)
            kill_leader()

        after(3)
        replaced = cluster.wait_until_ready()
        replaced.kill()
        shutil.rmtree(replaced.data_directory)
        cluster.nodes.remove(replaced)
        until("another node leads", cluster.leader)
        cluster.seedlog("cluster", "remove", replaced.name, "--yes")
        cluster.add_node()
        cluster.wait_until_ready()

        after(6)
        with archive.stopped():
            end = time.monotonic() + OUTAGE_SECONDS
            until("all nodes report the outage", lambda: all(metric(it, "tier_unavailable") for it in cluster.nodes))
            time.sleep(max(0, end - time.monotonic()))

        after(8)
        kill_leader()
        writing.result(timeout=600)


def restore_beside_the_source(source, archive, prefix, writer, backup):
    """Each cluster deletes one half of the history, and must still have the other."""
    source.seedlog("backup", "create", backup)
    copy = TieredCluster(1, archive, f"s3://{prefix}", FLAGS)
    [node] = copy.nodes
    source.seedlog("backup", "restore", backup, node.data_directory, f"--node-name={node.name}")
    with copy:
        for partition in source.partitions("orders"):
            number = partition["partition"]
            cluster = source if number % 2 else copy
            cluster.seedlog("topic", "trim", "orders", partition["next_offset"], "-p", number, "--yes")
        # Only time can show that nothing is deleted.
        time.sleep(2 * DELETE_DELAY_SECONDS)

        for cluster, remainder in (source, 0), (copy, 1):
            assert b"another cluster uses" in cluster.try_seedlog("status").stdout
            kept = {it for it in writer.committed if it.partition % 2 == remainder}
            assert_same_records(read_with_librdkafka(cluster, "orders"), kept)


def test_a_migration_copies_more_than_the_disks_hold_and_a_deletion_empties_the_bucket(archive, prefix):
    with KafkaCluster(1) as kafka, TieredCluster(3, archive, f"s3://{prefix}", FLAGS, disk_bytes=GIB) as cluster:
        ReferenceClient(kafka).create_topic("history", 10)
        writer = HistoryWriter(kafka, "history", partitions=10)
        writer.write_until(2 * GIB)

        cluster.seedlog("topic", "defaults", "--local-max-bytes=16MiB", "--yes")
        cluster.seedlog("mirror", f"--from=kafka://{kafka.brokers}", "--once")
        # A cutover writes a file to the working directory.
        with contextlib.chdir(cluster.directory):
            cluster.seedlog("mirror", f"--from=kafka://{kafka.brokers}", "--cut-over", "--yes")
        cluster.seedlog("tier", "verify")
        assert_same_records(read_with_librdkafka(cluster, "history"), writer.committed)

        began = time.monotonic()
        first_object = objects(archive, prefix)[0]
        cluster.seedlog("topic", "delete", "history", "--yes")
        until("deletion begins", lambda: objects(archive, prefix)[:1] != [first_object], seconds=300, interval=1)
        assert time.monotonic() - began >= DELETE_DELAY_SECONDS
        until("the bucket is empty", lambda: not objects(archive, prefix), seconds=300, interval=1)


def memory_of(cluster):
    for node in list(cluster.nodes):
        # The test kills nodes meanwhile.
        with contextlib.suppress(ProcessLookupError, FileNotFoundError, AttributeError):
            yield anonymous_bytes(node)
