"""The figures that the tables and the chart show, and their aims."""

import statistics
from collections.abc import Callable
from dataclasses import dataclass
from operator import itemgetter

from .results import DISK, Figures, Results

WARM_SHARE_FROM_DISK_MAX = 0.02


def compiler_percent(figures: Figures) -> float:
    return figures["compiler_cpu_seconds"] / figures["server_cpu_seconds"] * 100


def share_from_disk(read: Figures) -> float:
    return read["disk_read_bytes"] / (read["records"] * 1024)


def rate(figures: Figures) -> float:
    return figures["records"] / figures["seconds"]


def number(value: float) -> str:
    """Three significant digits."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.0f}" if rounded >= 100 else f"{rounded:#.3g}"


@dataclass(frozen=True)
class Row:
    load: str
    title: str
    unit: str = "records/s"
    value: Callable[[Figures], float] = rate
    # The aim: a bound for seedlog's median divided by Kafka's, or Kafka's time plus one sync.
    ratio_min: float | None = None
    ratio_max: float | None = None
    may_add_a_sync: bool = False
    # The size of a record, if the load writes as fast as it can.
    written_bytes: int | None = None

    def values(self, results: Results, system: str) -> list[float]:
        return [self.value(figures) for figures in results.rounds(self.load, system)]

    def median(self, results: Results, system: str) -> float | None:
        values = self.values(results, system)
        return statistics.median(values) if values else None


RATES = [
    Row("read-large", "Read large batches", ratio_min=1.1),
    Row("read-small", "Read small batches", ratio_min=1),
    Row("read-cold", "Read from a cold page cache"),
    Row("write-1k", "Write 1 KiB, 8 partitions", ratio_min=1.5, written_bytes=1024),
    Row("write-100b", "Write 100 B, 8 partitions", ratio_min=2, written_bytes=100),
    Row("write-wide", "Write 1 KiB, 100 partitions", ratio_min=2, written_bytes=1024),
]
LATENCIES = [
    Row("one-at-a-time", "One record at a time, p50", "ms", itemgetter("p50_ms"), may_add_a_sync=True),
    Row("fixed-rate", "2,000 records/s, p99", "ms", itemgetter("p99_ms"), ratio_max=1),
]
JAVA_PRODUCER = Row("java-producer", "ProducerPerformance")
JAVA_LATENCY = Row("java-latency", "EndToEndLatency, mean", "ms", itemgetter("mean_ms"))
OPERATION = [
    Row("memory", "Peak memory of a node", "MiB", itemgetter("peak_mib")),
    Row("start", "Start of a new cluster", "s", itemgetter("seconds")),
    Row("kill", "Pause after a node is killed", "s", itemgetter("pause_seconds")),
    Row("kill", "Restart of the killed node", "s", itemgetter("restart_seconds")),
]
IDLE_MEMORY = Row("start", "Memory of a new node", "MiB", itemgetter("peak_mib"))

DISK_WRITE = Row(DISK, "Sequential writes with a sync after each 8 MiB", "MB/s", itemgetter("write_mb_per_s"))
DISK_READ = Row(DISK, "Sequential reads from a cold page cache", "MB/s", itemgetter("read_mb_per_s"))
DISK_SYNC = Row(DISK, "Overwriting and syncing 1 KiB, p50", "ms", itemgetter("sync_ms"))
