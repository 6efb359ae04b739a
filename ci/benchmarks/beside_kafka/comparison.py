"""The order of the measurements."""

import contextlib
import itertools
import json
import sys
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from functools import partial
from pathlib import Path

from . import client, loads
from .client import Writer
from .render import render
from .results import Figures, Results
from .systems import System, Topic, in_turns

# A restarted broker has lost its warm-up, so `kill` comes last.
LOADS = ["read-large", "read-small", *loads.WRITERS, "java-producer", "java-latency", "kill"]
STARTED = time.monotonic()


def log(message: str) -> None:
    print(f"[{time.monotonic() - STARTED:4.0f} s] {message}", file=sys.stderr, flush=True)


def warm_up(systems: list[System], seconds: float) -> None:
    """Runs all kinds of writes and reads. Small requests get more time, since the JVM compiles what it often calls."""
    small_requests = Writer(partitions=12, in_flight=100, linger_ms=0)
    deadline = time.monotonic() + seconds
    for writer, system in zip(itertools.cycle(loads.WRITERS.values()), itertools.cycle(systems)):
        if time.monotonic() >= deadline:
            return
        loads.write(system, writer, seconds=2)
        with Topic(systems[0], small_requests.partitions) as topic:
            figures = client.write(topic, small_requests, seconds=8)
            client.read(topic, seconds=1)
        compiling = figures["compiler_cpu_seconds"] / figures["server_cpu_seconds"]
        log(f"warm-up: {figures['records'] / figures['seconds']:.0f} records/s, {compiling:.0%} of the CPU compiles")


@dataclass
class Comparison:
    results: Results
    file: Path
    rounds: int
    seconds: float
    systems: list[System] = field(default_factory=list)

    @property
    def default_systems(self) -> list[System]:
        """One system for each cluster."""
        return [system for system in self.systems if not system.topic_settings]

    def start(self, system: System, stack: contextlib.ExitStack) -> None:
        stack.callback(system.remove_data)
        began = time.monotonic()
        stack.enter_context(system.cluster)
        self.record("start", system.name, {"seconds": time.monotonic() - began, "peak_mib": system.peak_memory_mib()})
        self.systems.append(system)

    def run(self, load: str) -> None:
        match load:
            case "read-large":
                self.read(8, loads.fill_with_large_batches, {load: loads.read_warm, "read-cold": loads.read_cold})
            case "read-small":
                self.read(16, loads.fill_with_small_batches, {load: loads.read_warm})
            case "java-producer":
                self.take_turns(load, self.default_systems, loads.java_producer)
            case "java-latency":
                self.take_turns(load, self.default_systems, loads.java_latency)
            case "kill":
                self.take_turns(load, self.default_systems, loads.kill)
            case _:
                write = partial(loads.write, writer=loads.WRITERS[load], seconds=self.seconds)
                self.take_turns(load, self.systems, write)

        if load != "kill":
            peaks = {system.name: [{"peak_mib": system.peak_memory_mib()}] for system in self.default_systems}
            self.results.measurements["memory"] = peaks

    def read(self, partitions: int, fill: Callable[[Topic], None], readers: dict[str, Callable]) -> None:
        with contextlib.ExitStack() as stack:
            topics = {system.name: stack.enter_context(Topic(system, partitions)) for system in self.default_systems}
            for topic in topics.values():
                log(f"filling a topic of {topic.system.name}")
                fill(topic)
                client.read(topic, seconds=1)
            for load, reader in readers.items():
                self.take_turns(load, self.default_systems, lambda system: reader(topics[system.name], self.seconds))

    def take_turns(self, load: str, systems: list[System], measure: Callable[[System], Figures]) -> None:
        for system in in_turns(systems, self.rounds):
            self.record(load, system.name, measure(system))

    def record(self, load: str, system: str, figures: Figures) -> None:
        rounded = {name: round(value, 4) for name, value in figures.items()}
        log(f"{load}, {system}: {' '.join(f'{name}={value}' for name, value in rounded.items() if value)}")
        self.results.add(load, system, rounded)
        self.save()

    def save(self) -> None:
        self.file.parent.mkdir(parents=True, exist_ok=True)
        partial_file = self.file.with_suffix(".partial")
        partial_file.write_text(json.dumps(asdict(self.results), indent=1) + "\n")
        partial_file.replace(self.file)
        render(self.file)
