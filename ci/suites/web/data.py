"""Prepares and inspects the data of a node without the browser."""

import base64
from urllib.parse import quote

from fixtures import Node

# 2026-01-15 12:00:00 in Berlin, the browser's time zone.
NOON_MS = 1_768_474_800_000


def write(node: Node, topic: str, records: list[dict], partition: int = 0) -> None:
    node.http(f"/v1/topics/{topic}/records", {"partition": partition, "records": records})


def write_events(node: Node, topic: str, count: int) -> None:
    """Event N goes to partition N % 3, with a timestamp of N seconds after noon."""
    events = [
        {"key_text": f"k{n}", "value_text": f"event {n}", "timestamp_ms": NOON_MS + 1000 * n} for n in range(count)
    ]
    for partition in range(3):
        write(node, topic, events[partition::3], partition)


def record_count(node: Node, topic: str) -> int:
    return sum(it["next_offset"] - it["first_offset"] for it in node.http(f"/v1/topics/{topic}")["partitions"])


def commit(node: Node, group: str, topic: str, offsets: list[int]) -> None:
    rows = [{"topic": topic, "partition": partition, "offset": offset} for partition, offset in enumerate(offsets)]
    node.http(f"/v1/groups/{quote(group, safe='')}/offsets", {"offsets": rows}, "PUT")


def committed(node: Node, group: str) -> list[int]:
    return [it["offset"] for it in node.http(f"/v1/groups/{group}/offsets")["offsets"]]


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()
