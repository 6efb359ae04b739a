"""seedlog's own protocols: gRPC through the command `seedlog`, and HTTP. Both have the same JSON for a record."""

import base64
import json

from fixtures import SeedlogCluster

from .common import Record


def as_json(record: Record) -> dict:
    def text(data):
        return None if data is None else base64.b64encode(data).decode()

    headers = [{"name": name, "value": text(value)} for name, value in record.headers]
    return {
        "key": text(record.key),
        "value": text(record.value),
        "headers": headers,
        "timestamp_ms": record.timestamp_ms,
    }


def from_json(records: list[dict]) -> dict[int, Record]:
    def data(parent, name):
        if f"{name}_text" in parent:
            return parent[f"{name}_text"].encode()
        return None if parent.get(name) is None else base64.b64decode(parent[name])

    def record(it):
        headers = tuple((header["name"], data(header, "value")) for header in it.get("headers", []))
        return Record(data(it, "key"), data(it, "value"), headers, it["timestamp_ms"])

    return {it["offset"]: record(it) for it in records}


def write_grpc(cluster: SeedlogCluster, topic: str, records: list[Record], codec: str) -> None:
    lines = "".join(json.dumps(as_json(record)) + "\n" for record in records)
    cluster.seedlog("produce", "-t", topic, "--json", "-z", codec, input=lines.encode())


def read_grpc(cluster: SeedlogCluster, topic: str) -> dict[int, Record]:
    return from_json([json.loads(line) for line in cluster.seedlog("consume", "-t", topic, "--json").splitlines()])


def write_http(cluster: SeedlogCluster, topic: str, records: list[Record]) -> None:
    cluster.nodes[1].http(f"/v1/topics/{topic}/records", {"records": [as_json(record) for record in records]})


def read_http(cluster: SeedlogCluster, topic: str) -> dict[int, Record]:
    return from_json(cluster.nodes[2].http(f"/v1/topics/{topic}/records?max_records=1000")["records"])
