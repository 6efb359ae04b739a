"""What a node's metrics, its files and the kernel report about it."""

import re
import time
import urllib.request
from pathlib import Path

from fixtures import Node


def metrics_text(node: Node) -> str:
    with urllib.request.urlopen(f"http://{node.http_address}/metrics", timeout=60) as response:
        return response.read().decode()


def metric(node: Node, series: str) -> float:
    """`series` is a name without the prefix `seedlog_`, followed by its labels."""
    sample = re.search(rf"^seedlog_{re.escape(series)} (\S+)$", metrics_text(node), re.MULTILINE)
    assert sample, f"{node} has no metric seedlog_{series}"
    return float(sample[1])


def share_used(node: Node, limit: str) -> float:
    """Refusals begin at 1."""
    return metric(node, f'limit_used{{limit="{limit}"}}') / metric(node, f'limit_max{{limit="{limit}"}}')


def state_files(node: Node) -> list[Path]:
    """The checkpoint of each segment, oldest first."""
    return sorted(node.data_directory.glob("raft/0/*.state"))


def process_counter(node: Node, file: str, name: str) -> int:
    counter = re.search(rf"^{name}:\s*(\d+)", Path(f"/proc/{node.process.pid}/{file}").read_text(), re.MULTILINE)
    if not counter:
        raise ProcessLookupError(f"{node} has exited")
    return int(counter[1])


def bytes_read(node: Node) -> int:
    """Includes reads that the page cache has served."""
    return process_counter(node, "io", "rchar")


def anonymous_bytes(node: Node) -> int:
    return process_counter(node, "status", "RssAnon") * 1024


def cpu_seconds(node: Node) -> float:
    # The clock of clock_getcpuclockid(3), which Python lacks. The times in /proc have a resolution of only 10 ms.
    return time.clock_gettime(~node.process.pid << 3 | 2)
