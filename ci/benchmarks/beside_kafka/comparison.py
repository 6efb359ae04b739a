"""The order of the measurements."""

import contextlib
import json
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from functools import partial
from pathlib import Path

from . import client, loads
from .progress import log
from .render import render
from .results import KAFKA, SYNCING_KAFKA, Figures, Results
from .systems import System, Topic, in_turns
from .warm_up import repeat_until_warm

# A restarted broker has lost its warm-up, so `kill` comes last.
LOADS = ["read-large", "read-small", *loads.WRITERS, "java-producer", "java-latency", "kill"]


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
                self.take_warm_turns(load, self.systems, write)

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
                self.take_warm_turns(load, self.default_systems, lambda it: reader(topics[it.name], self.seconds))

    def take_warm_turns(self, load: str, systems: list[System], measure: Callable[[System], Figures]) -> None:
        for system in systems:
            if system.name in (KAFKA, SYNCING_KAFKA):
                repeat_until_warm(load, partial(measure, system))
        self.take_turns(load, systems, measure)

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
