"""Each alert fires on its real cause. The causes build on each other, and finally destroy the cluster."""

import contextlib
import json
import os
import shutil
import subprocess
from pathlib import Path

from confluent_kafka import AcknowledgeType

from fixtures import Node, running, until
from fixtures.background import repeating
from fixtures.faults import injected
from fixtures.libraries import confluent
from fixtures.seedlog_cluster import reports_ready
from fixtures.share_groups import FROM_THE_START, produce, work, worker
from fixtures.tiering import EVICT_ALL


def test_each_alert_fires_on_its_cause(cluster, prometheus, refused_requests):
    leader = cluster.wait_until_ready()
    second, third = [node for node in cluster.nodes if node is not leader]

    cluster.seedlog("group", "seek", "idle", "--to=end", "--topic=default", "--yes")
    prometheus.wait_for_alert("SeedlogGroupLagGrows", "idle", seconds=300)

    consume_without_commits(cluster, prometheus)
    stall_group(cluster, prometheus)
    reject_job(cluster, prometheus)
    cluster.seedlog("backup", "create", cluster.directory / "backup", "--alert-after=5s")
    prometheus.wait_for_alert("SeedlogBackupTooOld", "seedlog")
    miss_records(cluster, prometheus)
    lose_bucket(cluster, prometheus, refused_requests, second)
    fill_partitions(cluster, prometheus)
    overload_compaction(cluster, prometheus)
    leave_transaction_open(cluster, prometheus)
    hold_up_erasure(cluster, prometheus, third)

    third.kill()
    prometheus.wait_for_alert("SeedlogNodeDown", third)

    degrade(cluster, prometheus, second)
    lose_entries(cluster, prometheus, third)
    fill_disk(cluster, prometheus, leader, third)
    lose_quorum(prometheus, leader, second, third)
    damage_log(cluster, prometheus, leader)

    leader.kill()
    segments(second)[-1].unlink()
    second.start()
    prometheus.wait_for_alert("SeedlogTailLost", second)

    # Only a bug makes a task panic.
    assert prometheus.fired == {rule["name"] for rule in prometheus.rules()} - {"SeedlogTaskPanicked"}


def miss_records(cluster, prometheus) -> None:
    def is_reported() -> bool:
        cluster.seedlog("bench", "-t", "default", "--yes", "--count=5000", "--size=1000", "--warm-up=0")
        cluster.seedlog("topic", "empty", "default", "--yes")
        return (
            b"lacks" in cluster.try_seedlog("backup", "create", cluster.directory / "backup", "--alert-after=5s").stderr
        )

    until("a backup misses records", is_reported)
    prometheus.wait_for_alert("SeedlogBackupGap", "seedlog")


def lose_bucket(cluster, prometheus, refused_requests: list[str], follower: Node) -> None:
    cluster.seedlog("topic", "create", "tiered", *EVICT_ALL)
    refused_requests.append("PUT .*/marks/")
    prometheus.wait_for_alert("SeedlogTierDeletionBlocked", "seedlog")

    refused_requests.append("PUT ")
    cluster.seedlog("produce", "-t", "tiered", input=b"waits for its upload\n")
    prometheus.wait_for_alert("SeedlogTierEvictionBlocked", "seedlog")

    refused_requests.append("GET ")
    prometheus.wait_for_alert("SeedlogTierUnavailable", follower)
    refused_requests.clear()
    cluster.seedlog("topic", "delete", "tiered", "--yes")


def fill_partitions(cluster, prometheus) -> None:
    query = 'seedlog_limit_max{limit="partitions"}'
    limit = int(prometheus.get("query", query=query)["result"][0]["value"][1])
    topics = [f"wide-{number}" for number in range(limit // 1000)]
    for topic in topics:
        cluster.seedlog("topic", "create", topic, "--partitions=900")
    prometheus.wait_for_alert("SeedlogLimitNear", "partitions")

    for topic in topics:
        cluster.seedlog("topic", "delete", topic, "--yes")


def overload_compaction(cluster, prometheus) -> None:
    """Each partition needs its own pass, which waits for slow disks."""
    cluster.seedlog("topic", "create", "table", "--partitions=200", "--cleanup-policy=compact")
    records = [json.dumps({"key_text": str(number), "value_text": "value"}) for number in range(500)]
    cluster.seedlog("produce", "-t", "table", "--json", input="\n".join(records).encode())

    with injected("slow", *cluster.nodes):
        cluster.seedlog("topic", "set", "table", "--config=max.compaction.lag.ms=1", "--yes")
        prometheus.wait_for_alert("SeedlogCompactionBehind", "seedlog")
    cluster.seedlog("topic", "delete", "table", "--yes")


def hold_up_erasure(cluster, prometheus, follower) -> None:
    """The earlier causes have deleted topics."""
    follower.kill()
    cluster.seedlog("cluster", "erasure", "--delay=1s", "--yes")
    prometheus.wait_for_alert("SeedlogErasureOverdue", "seedlog")
    cluster.seedlog("cluster", "erasure", "--delay=never")
    cluster.start()


def kcat_command(cluster) -> list[str]:
    settings = {
        "security.protocol": "SSL",
        "ssl.ca.location": cluster.certs / "ca.pem",
        "ssl.certificate.location": cluster.certs / "root-client.pem",
        "ssl.key.location": cluster.certs / "root-client-key.pem",
    }
    return ["kcat", "-b", cluster.brokers, *(f"-X{name}={value}" for name, value in settings.items())]


def consume_without_commits(cluster, prometheus) -> None:
    arguments = ["-Xenable.auto.offset.store=false", "-G", "forgetful", "default"]
    with running(*kcat_command(cluster), *arguments, stdout=subprocess.DEVNULL):
        prometheus.wait_for_alert("SeedlogGroupLagUnknown", "forgetful")


def stall_group(cluster, prometheus) -> None:
    """The group has an offset, which its member never advances. A node waits three minutes for a new group."""
    cluster.seedlog("group", "seek", "stuck", "--to=end", "--topic=default", "--yes")
    arguments = ["-Xenable.auto.offset.store=false", "-G", "stuck", "default"]
    with running(*kcat_command(cluster), *arguments, stdout=subprocess.DEVNULL):
        prometheus.wait_for_alert("SeedlogGroupStalled", "stuck", seconds=300)


def reject_job(cluster, prometheus) -> None:
    cluster.seedlog("group", "set", "workers", FROM_THE_START)
    produce(cluster, "jobs", 1)
    files = (str(cluster.certs / name) for name in ("ca.pem", "root-client.pem", "root-client-key.pem"))
    with worker(cluster.brokers, "workers", "jobs", confluent.tls(*files)) as consumer:
        until("the job is rejected", lambda: work(consumer, lambda _: AcknowledgeType.REJECT))
    prometheus.wait_for_alert("SeedlogGroupGaveUpRecords", "workers")


def leave_transaction_open(cluster, prometheus) -> None:
    """kcat commits only at the end of its input."""
    with running(*kcat_command(cluster), "-P", "-t", "held", "-Xtransactional.id=stuck", stdin=subprocess.PIPE) as kcat:
        # kcat reads its input in blocks.
        kcat.stdin.write(b"record\n" * 1000)
        kcat.stdin.flush()
        prometheus.wait_for_alert("SeedlogTransactionOpenLong", "seedlog")
    cluster.seedlog("topic", "delete", "held", "--yes")


def segments(node: Node) -> list[Path]:
    return sorted(node.data_directory.glob("raft/0/*.store"))


def degrade(cluster, prometheus, node: Node) -> None:
    certs = node.directory / "certs"
    cluster.seedlog("certs", "issue", certs, "server", "--host=127.0.0.1", "--valid-for=1d", "--force")

    policy = certs / "policy.csv"
    valid_policy = policy.read_text()
    policy.write_text("p, root\n")

    with injected("slow", node), injected("clock", node):
        for alert in "SeedlogDiskSlow", "SeedlogClockOffset", "SeedlogCertificateExpires", "SeedlogFileRejected":
            prometheus.wait_for_alert(alert, node)
    policy.write_text(valid_policy)


def lose_entries(cluster, prometheus, node: Node) -> None:
    """The node is down. It starts, acknowledges entries, and restarts with its old data."""
    old_data = shutil.copytree(node.data_directory, cluster.directory / "old")
    node.start()
    # The first new segment may come from a checkpoint, before the node has acknowledged any entry.
    for _ in range(3):
        newest = max(segments(node), default=node.data_directory)
        until("the node has new records", lambda: reports_ready(node) and any(it > newest for it in segments(node)))

    node.kill()
    shutil.rmtree(node.data_directory)
    shutil.move(old_data, node.data_directory)
    node.start()
    prometheus.wait_for_alert("SeedlogEntriesSilentlyLost", node)
    cluster.wait_until_ready()


def fill_disk(cluster, prometheus, leader: Node, node: Node) -> None:
    def occupy(size: int) -> None:
        with (node.directory / "ballast").open("ab") as file:
            os.posix_fallocate(file.fileno(), file.tell(), size)

    def occupy_the_rest() -> bool:
        # This fails if the node has started a segment since the measurement.
        with contextlib.suppress(OSError):
            occupy(shutil.disk_usage(node.directory).free - (1 << 20))
            return True
        return False

    with repeating(lambda: occupy(512 << 10), 0.2):
        prometheus.wait_for_alert("SeedlogDiskFullSoon", node)

    until("the disk is full", occupy_the_rest)
    load = ["-t", "default", "--yes", "--count=2000", "--size=10", "--warm-up=0"]
    cluster.seedlog("bench", f"--addr={leader.address}", *load)
    prometheus.wait_for_alert("SeedlogDiskFull", node)
    prometheus.wait_for_alert("SeedlogFollowerBehind", node)


def lose_quorum(prometheus, leader: Node, second: Node, third: Node) -> None:
    with injected("stall", second):
        third.kill()
        prometheus.wait_for_alert("SeedlogUnavailable", "seedlog")
        prometheus.wait_for_alert("SeedlogNodeNotReady", leader)
        prometheus.wait_for_alert("SeedlogDiskStalled", second)
        second.kill()


def damage_log(cluster, prometheus, node: Node) -> None:
    """No peer is left to repair the damage. Without a leader there is no scrub, but a consumer runs into it."""
    # The oldest segment may have only trimmed records, which no consumer reads.
    for segment in segments(node)[:-1]:
        segment.write_bytes(bytes(byte ^ 0x55 for byte in segment.read_bytes()))

    assert cluster.try_seedlog("consume", "--follow", f"--addr={node.address}", "--timeout=1s").returncode == 1
    prometheus.wait_for_alert("SeedlogDamage", node)
