"""Measures what a command or a series of HTTP requests costs."""

import contextlib
import http.client
import json
import resource
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from fixtures import SeedlogCluster
from fixtures.probes import cpu_seconds, process_counter


@dataclass
class Cost:
    # Of the node and the command together.
    cpu_seconds: float = 0
    node_mib: float = 0
    command_mib: float = 0


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Timer:
    """Collects the costs in a cluster of one node."""

    def __init__(self, cluster: SeedlogCluster):
        self.cluster = cluster
        self.node = cluster.nodes[0]
        # It is removed with the node's data.
        self.scratch = self.node.data_directory / "scratch"
        self.scratch.mkdir()
        self.costs: dict[str, Cost] = {}
        if cluster.certs:
            self.connection = http.client.HTTPSConnection(self.node.address, context=cluster.root_tls_context())
        else:
            self.connection = http.client.HTTPConnection(self.node.http_address)

    @contextlib.contextmanager
    def timed(self, title: str) -> Iterator[Cost]:
        # The node may have closed an idle connection.
        self.connection.close()
        # This resets the node's peak memory.
        Path(f"/proc/{self.node.process.pid}/clear_refs").write_text("5")
        cost = Cost()
        before = cpu_seconds(self.node) + children_cpu_seconds()
        yield cost
        cost.cpu_seconds = cpu_seconds(self.node) + children_cpu_seconds() - before
        cost.node_mib = process_counter(self.node, "status", "VmHWM") / 1024
        self.costs[title] = cost

    def command(self, title: str, *arguments: object, lines: int | None = None, codes: tuple[int, ...] = (0,)) -> None:
        """Runs `seedlog TITLE ARGUMENT..`, which must print `lines`. A remark may follow a comma in the title."""
        words = [*title.partition(",")[0].split(), *map(str, arguments)]
        # The kernel would count this process's memory for a direct child.
        memory_file = self.scratch / "memory"
        command = ["/usr/bin/time", "--quiet", "--format=%M", f"--output={memory_file}", self.cluster.program, *words]
        name, comma, remark = title.partition(",")
        with self.timed(f"`{name}`{comma}{remark}") as cost:
            environment = self.cluster.client_environment()
            result = subprocess.run(command, env=environment, capture_output=True, cwd=self.scratch, timeout=900)
        if result.returncode not in codes:
            raise RuntimeError(f"seedlog {title} exited with {result.returncode}: {result.stderr.decode()}")
        if lines is not None and (printed := result.stdout.count(b"\n")) != lines:
            raise RuntimeError(f"seedlog {title} printed {printed} lines instead of {lines}")
        cost.command_mib = int(memory_file.read_text()) / 1024

    def request(self, method: str, path: str, body: dict | None = None, headers: Mapping[str, str] = {}) -> bytes:
        self.connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = self.connection.getresponse()
        content = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.status} {content!r}")
        return content

    def get(self, *paths: str) -> None:
        for path in paths:
            with self.timed(f"`GET {path}`"):
                self.request("GET", path)

    def get_pages(self, path: str, count: int, key: str = "name") -> None:
        """Reads a whole list, which must have at least `count` elements."""
        names: list[str] = []
        with self.timed(f"`GET {path}`, all pages"):
            has_more = True
            while has_more:
                page = json.loads(self.request("GET", f"{path}?after={names[-1]}" if names else path))
                names += [element[key] for element in page[path.rpartition("/")[2]]]
                has_more = page.get("has_more", False)
        if len(names) < count:
            raise RuntimeError(f"{path} lists {len(names)} of {count}")
