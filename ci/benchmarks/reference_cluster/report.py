"""Progress on stderr, and tables in Markdown on stdout."""

import collections
import contextlib
import statistics
import sys
import time

import table

STARTED = time.monotonic()

THROUGHPUT = "write throughput, records of 1 KiB a second"
P99 = "p99 write latency at the fixed rate, ms"
BUSY_READ = "CPU for a read at a random offset of the busy topic, ms"
QUIET_READ = "CPU for a read at a random offset of a quiet partition, ms"
PAUSE = "pause after the leader is killed, s"

AIMS = {
    THROUGHPUT: {"least": 0.8},
    P99: {"most": 2},
    BUSY_READ: {"most": 2},
    QUIET_READ: {"most": 2},
    PAUSE: {"most": 1.5},
}


def progress(message: str) -> None:
    print(f"[{time.monotonic() - STARTED:4.0f} s] {message}", file=sys.stderr, flush=True)


def rounded(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


class Figures:
    """The measurements of one cluster."""

    def __init__(self, name: str):
        self.name = name
        self.values: dict[str, list[float]] = collections.defaultdict(list)

    def add(self, what: str, value: float) -> None:
        self.values[what].append(value)
        progress(f"{self.name}: {what}: {rounded(value)}")

    @contextlib.contextmanager
    def timing(self, what: str):
        started = time.monotonic()
        yield
        self.add(f"{what}, s", time.monotonic() - started)

    def cell(self, what: str) -> str:
        """The median, and in brackets the range."""
        values = self.values.get(what)
        if not values:
            return "-"

        median = rounded(statistics.median(values))
        return median if min(values) == max(values) else f"{median} ({rounded(min(values))}..{rounded(max(values))})"


def print_aims(empty: Figures, reference: Figures) -> None:
    table.head()
    for what, bound in AIMS.items():
        ratios = [value / baseline for value, baseline in zip(reference.values[what], empty.values[what], strict=True)]
        without_unit = what.rpartition(",")[0]
        table.row(f"{without_unit}, against the empty cluster", ratios, **bound)


def print_figures(empty: Figures, reference: Figures) -> None:
    print("\n| | empty cluster | reference cluster |\n|---|--:|--:|")
    for what in reference.values:
        print(f"| {what} | {empty.cell(what)} | {reference.cell(what)} |", flush=True)
