"""The parts of the public APIs and the formats that the .proto files do not describe, as one line of text for each."""

import json
import re
import struct
from collections.abc import Iterator

from fixtures import ROOT, SeedlogCluster, wire


def public_api() -> set[str]:
    return {*kafka_versions(), *error_reasons(), *http_api(), *stored_types()}


def kafka_versions() -> Iterator[str]:
    with SeedlogCluster(1) as cluster:
        response = wire.request(cluster.nodes[0], wire.Api.API_VERSIONS, version=0)
    # The list follows an error code and its own length.
    for key, oldest, newest in struct.iter_unpack(">hhh", response[6:]):
        for version in range(oldest, newest + 1):
            yield f"Kafka API {key:02} version {version:02}"


def error_reasons() -> Iterator[str]:
    """A unit test keeps the page equal to the code."""
    page = (ROOT / "docs/reference/errors.md").read_text()
    for reason, code, status in re.findall(r"^\| `(\w+)` \| `(\w+)`, (\d+) ", page, re.MULTILINE):
        yield f"error {reason} {code} {status}"


def http_api() -> Iterator[str]:
    document = json.loads((ROOT / "proto/log/v1/openapi.json").read_text())
    for path, operations in document["paths"].items():
        for method in operations.keys() & {"get", "put", "post", "patch", "delete"}:
            yield f"HTTP {method.upper()} {path}"
    for name, schema in document["components"]["schemas"].items():
        for field in schema.get("properties", {}):
            yield f"HTTP field {name}.{field}"


def stored_types() -> Iterator[str]:
    """A unit test keeps the file equal to the code."""
    for line in (ROOT / "crates/state/src/schema.txt").read_text().splitlines():
        yield f"stored type {line}"
