"""One round of measurements in one cluster."""

import contextlib
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from kafka.errors import KafkaError

from fixtures import Node, until
from fixtures.operations import followers
from fixtures.probes import anonymous_bytes, cpu_seconds, metric, metrics_text, state_files
from fixtures.raw.connection import Connection, Request, call_all
from fixtures.raw.partitions import list_offsets
from fixtures.raw.records import batch, fetch_request, fetched_records, produce

from .build import BUSY, FilledCluster, Position
from .report import BUSY_READ, PAUSE, QUIET_READ, Figures, progress
from .writes import WriteLoad

IDLE_SECONDS = 3
READS = 1000
KILLS = 2


def read_cost_ms(node: Node, positions: list[Position]) -> float:
    """Each read returns one batch."""
    requests = [fetch_request(position.partition, position.offset, max_bytes=1) for position in positions]

    before = cpu_seconds(node)
    responses = list(call_all(node, requests, in_flight=1))
    seconds = cpu_seconds(node) - before

    for position, response in zip(positions, responses, strict=True):
        assert position.offset in [record.offset for record in fetched_records(response)], position
    return 1000 * seconds / len(positions)


def measure_reads(cluster: FilledCluster, leader: Node, figures: Figures) -> None:
    end = list_offsets(leader, [BUSY])[BUSY]
    figures.add(BUSY_READ, read_cost_ms(leader, [Position(BUSY, cluster.random.randrange(end)) for _ in range(READS)]))
    figures.add(QUIET_READ, read_cost_ms(leader, cluster.random.choices(cluster.quiet_records, k=READS)))


def measure_at_rest(cluster: FilledCluster, leader: Node, figures: Figures) -> None:
    before = {node: cpu_seconds(node) for node in cluster.nodes}
    time.sleep(IDLE_SECONDS)
    percent = {node: 100 * (cpu_seconds(node) - before[node]) / IDLE_SECONDS for node in cluster.nodes}

    figures.add("idle CPU of the leader, % of a core", percent.pop(leader))
    figures.add("idle CPU of a follower, % of a core", statistics.mean(percent.values()))
    figures.add("anonymous memory of the leader after the load, MiB", anonymous_bytes(leader) / (1 << 20))
    figures.add("newest `.state` file, MB", state_files(leader)[-1].stat().st_size / 1e6)


def measure_overviews(cluster: FilledCluster, leader: Node, figures: Figures) -> None:
    request = Request("Metadata", 8, topics=None)
    with Connection(leader) as connection, figures.timing("Metadata for all topics"):
        connection.send(request)
        connection.receive_frame()

    with figures.timing("`/metrics`"):
        metrics_text(leader)

    for command in "topic list", "group list":
        with figures.timing(f"`seedlog {command}`"):
            cluster.seedlog(*command.split())

    # These two also exit with an error if they have only found something to report.
    for command in "status", "doctor":
        with figures.timing(f"`seedlog {command}`"):
            result = cluster.try_seedlog(command)
        assert result.stdout, result.stderr
        if result.returncode:
            progress(f"`seedlog {command}` reports:\n{result.stdout.decode()[:1000]}")


def pause_after_kill(cluster: FilledCluster) -> float:
    """Starts a write every 25 ms, each on a new connection, so that no client's timeout or backoff is measured."""
    leader = cluster.wait_until_ready()
    survivor = followers(cluster)[0]
    acknowledged = threading.Event()

    def write() -> None:
        with contextlib.suppress(KafkaError, OSError):
            produce(survivor, [BUSY], batch(b"probe"))
            acknowledged.set()

    def probe() -> bool:
        writers.submit(write)
        return acknowledged.wait(0.025)

    with ThreadPoolExecutor(400) as writers:
        killed = time.monotonic()
        leader.kill()
        until("a write succeeds", probe, interval=0)
        return time.monotonic() - killed


def measure_round(cluster: FilledCluster, load: WriteLoad, figures: Figures) -> None:
    """The cluster runs only during its round, so that it takes nothing from the other one."""
    with figures.timing("restart of all nodes after SIGKILL"):
        cluster.start()
    figures.add("anonymous memory of a node after its start, MiB", max(map(anonymous_bytes, cluster.nodes)) / (1 << 20))

    load.measure(cluster, figures)

    leader = cluster.wait_until_ready()
    measure_at_rest(cluster, leader, figures)
    measure_reads(cluster, leader, figures)
    measure_overviews(cluster, leader, figures)
    for name in "topics", "partitions", "segments", "producers", "groups":
        figures.add(name, metric(leader, name))

    for _ in range(KILLS):
        figures.add(PAUSE, pause_after_kill(cluster))
        with figures.timing("restart of one node after SIGKILL"):
            cluster.start()

    cluster.kill()
