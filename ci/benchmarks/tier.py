"""The program of `ci/bench tier`. docs/benchmarks/tier.md explains the measurements."""

import argparse
import contextlib
import json
import random
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import table
from fixtures import STABLE_LEADER, run, until
from fixtures.bucket import S3Server, s3_server
from fixtures.bucket_proxy import Fault, Request, proxy_of
from fixtures.probes import state_files
from fixtures.tiering import EVICT_ALL, TieredCluster

MB = 1e6
RECORD_BYTES = 1024
FLAGS = [STABLE_LEADER, "--memory=1GiB"]
AIMED_LATENCY_MS = 50
SEEKS = 5


@dataclass
class SlowBucket:
    """Decides what the proxy does with each request."""

    latency_ms: int = AIMED_LATENCY_MS
    hangs: bool = False
    # An upper bound: a request for an object includes the largest possible head.
    requested_bytes: int = 0

    def __call__(self, request: Request) -> Fault | None:
        time.sleep(self.latency_ms / 1000)
        self.requested_bytes += int(request.headers.get("Range", "-0").split("-")[1])
        return Fault.STALL if self.hangs else None


@contextlib.contextmanager
def cluster_with(server: S3Server, bucket: SlowBucket, *flags: str) -> Iterator[TieredCluster]:
    with (
        proxy_of(server, bucket) as proxy,
        TieredCluster(3, proxy, "s3://archive/tier", flags or FLAGS) as cluster,
    ):
        yield cluster


def write(cluster: TieredCluster, topic: str, mib: float, partitions: int = 1, batch: int = 64) -> int:
    """Returns the number of records."""
    leader = cluster.wait_until_ready()
    load = ["--mode=batch", f"--batch={batch}", "--in-flight=16", f"--size={RECORD_BYTES}", "--warm-up=0"]
    load += [f"--count={round(mib * 1024)}", f"--partitions={partitions}"]
    cluster.seedlog("bench", f"--addr={leader.address}", "-t", topic, "--yes", *load)
    return sum(partition["next_offset"] for partition in cluster.partitions(topic))


def evict(cluster: TieredCluster, topic: str) -> None:
    cluster.seedlog("topic", "set", topic, *EVICT_ALL, "--yes")
    cluster.wait_until_evicted(topic, seconds=900)


def seconds_of(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def consume(cluster: TieredCluster, topic: str, count: int, *options: str) -> None:
    # By default, kcat pauses for a second whenever its queue is full.
    queue = ["-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=2000000"]
    output = run("kcat", "-C", "-b", cluster.brokers, "-t", topic, "-q", "-f", ".", "-c", count, *queue, *options)
    assert len(output) == count, f"kcat has read {len(output)} of {count} records"


def measure_throughput(server: S3Server, scale: float) -> None:
    for latency_ms in AIMED_LATENCY_MS, 150:
        with cluster_with(server, SlowBucket(latency_ms)) as cluster:
            measure_at_latency(cluster, latency_ms, scale)


def measure_at_latency(cluster: TieredCluster, latency_ms: int, scale: float) -> None:
    def row(what: str, values: list[float], **aim: float) -> None:
        table.row(f"{latency_ms} ms: {what}", values, **(aim if latency_ms == AIMED_LATENCY_MS else {}))

    began_ms = round(time.time() * 1000)
    count = write(cluster, "one", 512 * scale)
    ended_ms = round(time.time() * 1000)
    megabytes = count * RECORD_BYTES / MB
    row("upload of one partition, MB/s", [megabytes / seconds_of(lambda: evict(cluster, "one"))], least=50)

    def first_record_seconds(start: str) -> float:
        # The old leader would have all heads in its cache.
        leader = cluster.wait_until_ready()
        leader.kill()
        until("another node leads", cluster.leader)
        cluster.start()
        cluster.transfer_leadership(leader)
        until("the restarted node leads", lambda: cluster.leader() is leader)
        return seconds_of(lambda: consume(cluster, "one", 1, "-o", start))

    offsets = [str(random.randrange(count)) for _ in range(SEEKS)]
    times = [f"s@{random.randrange(began_ms, (began_ms + ended_ms) // 2)}" for _ in range(SEEKS)]
    row("first record at an offset, s", list(map(first_record_seconds, offsets)), most=0.5)
    row("first record at a time, s", list(map(first_record_seconds, times)), most=0.5)
    row("replay of one partition, MB/s", [megabytes / seconds_of(lambda: consume(cluster, "one", count))], least=25)

    count = write(cluster, "many", 512 * scale, partitions=16)
    evict(cluster, "many")
    row("replay of 16 partitions, MB/s", [megabytes / seconds_of(lambda: consume(cluster, "many", count))], least=100)


def measure_wide(server: S3Server, scale: float) -> None:
    bucket = SlowBucket()
    with cluster_with(server, bucket) as cluster:
        count = write(cluster, "wide", 1000 * scale, partitions=1000, batch=16)
        evict(cluster, "wide")
        bucket.requested_bytes = 0
        seconds = seconds_of(lambda: consume(cluster, "wide", count))
    table.row("replay of 1,000 partitions, MB/s", [count * RECORD_BYTES / MB / seconds])
    table.row("bytes loaded for each byte served there", [bucket.requested_bytes / count / RECORD_BYTES], most=1.2)


def measure_hanging(server: S3Server, scale: float) -> None:
    bucket = SlowBucket()
    with cluster_with(server, bucket) as cluster:
        cluster.seedlog("topic", "set", "default", "--local-max-bytes=1MiB")
        load = ["--rate=2000", "--in-flight=1024", f"--duration={max(1, round(5 * scale))}", "--output=json"]

        def p99_us(hangs: bool) -> float:
            bucket.hangs = hangs
            leader = cluster.wait_until_ready()
            figures = cluster.seedlog("bench", f"--addr={leader.address}", "-t", "default", "--yes", *load)
            return json.loads(figures)["p99_us"]

        usual = [p99_us(hangs=False) for _ in range(3)]
        ratios = [p99_us(hangs=True) / before for before in usual]
    table.row("a producer's p99 while the bucket hangs, against the usual", ratios, most=1.2)


def measure_replacement(server: S3Server, scale: float) -> None:
    with cluster_with(server, SlowBucket()) as cluster:
        write(cluster, "orders", 1024 * scale, partitions=4)

        def replace_node(name: str) -> None:
            began = time.monotonic()
            node = cluster.add_node()
            cluster.wait_until_ready()
            table.row(f"replacement {name}: seconds until the new node votes", [time.monotonic() - began])
            table.row(f"replacement {name}: MB on its disk", [int(run("du", "-sB1", node.directory).split()[0]) / MB])
            node.kill()
            cluster.nodes.remove(node)
            cluster.seedlog("cluster", "remove", node.name, "--yes")

        replace_node("without tiering")
        cluster.seedlog("topic", "set", "orders", "--local-max-bytes=8MiB")
        leader = cluster.wait_until_ready()
        until("the log is purged", lambda: leader.http("/v1/topics")["bytes"] < 200 * MB, seconds=300)
        replace_node("with 32 MiB of local records")


def measure_checkpoint(server: S3Server, scale: float) -> None:
    topics = [f"wide-{number}" for number in range(max(1, round(20 * scale)))]
    with cluster_with(server, SlowBucket(0), STABLE_LEADER, "--memory=4GiB", "--segment-bytes-max=16MiB") as cluster:

        def checkpoint_bytes() -> int:
            # Only a new segment gets a new checkpoint.
            write(cluster, "default", 40)
            return state_files(cluster.wait_until_ready())[-1].stat().st_size

        for topic in topics:
            write(cluster, topic, 1000 / 1024, partitions=1000, batch=1)
        before = checkpoint_bytes()
        for topic in topics:
            evict(cluster, topic)
        growth = checkpoint_bytes() - before
    table.row(f"checkpoint growth with {1000 * len(topics):,} partitions of one object, MB", [growth / MB], most=3)


LOADS = {
    "throughput": measure_throughput,
    "wide": measure_wide,
    "hanging": measure_hanging,
    "replacement": measure_replacement,
    "checkpoint": measure_checkpoint,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="ci/bench tier")
    parser.add_argument("loads", nargs="*", metavar="LOAD")
    parser.add_argument("--scale", type=float, default=1)
    options = parser.parse_args()
    for name in options.loads:
        if name not in LOADS:
            parser.error(f"unknown load {name!r}: choose from {', '.join(LOADS)}")

    table.head()
    with tempfile.TemporaryDirectory() as directory, s3_server(Path(directory), "archive") as server:
        for name in options.loads or LOADS:
            LOADS[name](server, options.scale)


main()
