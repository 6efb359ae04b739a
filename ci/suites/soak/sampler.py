"""Periodic measurements of latency and of the resources that the nodes use."""

import contextlib
import csv
import math
import os
import statistics
import time
from pathlib import Path

from fixtures import Node, SeedlogCluster
from soak.load import Load
from soak.supervisor import Supervisor

RESOURCES = ["memory MiB", "files", "threads", "disk MiB"]


class Sampler:
    def __init__(self, cluster: SeedlogCluster, load: Load, interval: float):
        self.cluster = cluster
        self.load = load
        self.interval = interval
        self.rows: list[dict] = []
        self.sync_seconds: list[float] = []

        self.started = time.monotonic()
        self.last_sampled = self.started
        self.calm_since = self.started
        self.last_fault = ""

    @contextlib.contextmanager
    def sampling(self, supervisor: Supervisor):
        """Collects `rows`, and writes them to samples.csv as well."""
        columns = ["seconds", "fault", "latency ms", "sync ms", "latency syncs"]
        columns += [f"{resource} {node.name}" for resource in RESOURCES for node in self.cluster.nodes]

        with (
            (self.cluster.directory / "samples.csv").open("w", newline="", buffering=1) as file,
            (self.cluster.directory / "probe").open("wb") as probe,
        ):
            table = csv.DictWriter(file, columns)
            table.writeheader()
            with (
                supervisor.repeating(lambda: self._probe_disk(probe.fileno()), 0.2),
                supervisor.repeating(lambda: table.writerow(self._sample()), self.interval),
            ):
                yield

    @contextlib.contextmanager
    def during_fault(self, name: str):
        self.last_fault = name
        self.calm_since = math.inf
        yield
        self.calm_since = time.monotonic()

    def is_calm(self) -> bool:
        return self.calm_since <= self.last_sampled

    def _probe_disk(self, descriptor: int) -> None:
        started = time.monotonic()
        os.pwrite(descriptor, os.urandom(4096), 0)
        os.fdatasync(descriptor)
        self.sync_seconds.append(time.monotonic() - started)

    def _sample(self) -> dict:
        row = {
            "seconds": round(self.last_sampled - self.started, 1),
            "fault": "" if self.is_calm() else self.last_fault,
        }
        self.last_sampled = time.monotonic()

        latencies = [latency for producer in self.load.small for latency in drain(producer.latencies)]
        syncs = drain(self.sync_seconds)
        if latencies and syncs:
            row["latency ms"] = statistics.median(latencies) * 1000
            row["sync ms"] = statistics.median(syncs) * 1000
            row["latency syncs"] = row["latency ms"] / row["sync ms"]

        for node in self.cluster.nodes:
            row |= {f"{resource} {node.name}": value for resource, value in usage(node).items()}
        self.rows.append(row)
        return row


def drain(values: list[float]) -> list[float]:
    return [values.pop() for _ in range(len(values))]


def usage(node: Node) -> dict[str, float]:
    """The resources that a node uses, or nothing if it is down."""
    process = Path(f"/proc/{node.process.pid}")
    try:
        status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
        used = {
            "memory MiB": int(status["RssAnon"].split()[0]) / 1024,
            "threads": int(status["Threads"]),
            "files": len(os.listdir(process / "fd")),
        }
    except OSError, KeyError:
        return {}

    blocks = 0
    for file in (node.data_directory / "raft/0").iterdir():
        # A trim may remove the file meanwhile.
        with contextlib.suppress(FileNotFoundError):
            blocks += file.stat().st_blocks
    return used | {"disk MiB": blocks / 2048}
