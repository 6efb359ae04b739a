"""Runs uncounted loads on Kafka until its JVMs have compiled the code that these loads need."""

import itertools
from collections.abc import Callable

from . import client, loads
from .client import Writer
from .progress import log
from .results import Figures
from .rows import compiler_percent
from .systems import System, Topic

QUIET_COMPILER_PERCENT_MAX = 10
QUIET_RUNS = 3
RUNS_MAX = 100


def repeat_until_warm(name: str, measure: Callable[[], Figures]) -> None:
    """Ends when the compiler has been quiet in several runs in a row."""
    quiet_runs = 0
    for _ in range(RUNS_MAX):
        percent = compiler_percent(measure())
        log(f"warm-up, {name}: compiling took {percent:.0f}% of Kafka's CPU time")
        quiet_runs = quiet_runs + 1 if percent <= QUIET_COMPILER_PERCENT_MAX else 0
        if quiet_runs == QUIET_RUNS:
            return
    raise RuntimeError(f"Kafka is still compiling after {RUNS_MAX} runs of {name}")


def warm_up(systems: list[System]) -> None:
    """Runs all kinds of writes and reads. Small requests get more time, since the JVM compiles what it often calls."""
    small_requests = Writer(partitions=12, in_flight=100, linger_ms=0)
    turns = zip(itertools.cycle(systems), itertools.cycle(loads.WRITERS.values()))

    def write_and_read() -> Figures:
        system, writer = next(turns)
        loads.write(system, writer, seconds=2)
        with Topic(systems[0], small_requests.partitions) as topic:
            figures = client.write(topic, small_requests, seconds=8)
            client.read(topic, seconds=1)
        return figures

    repeat_until_warm("mixed loads", write_and_read)
