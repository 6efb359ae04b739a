"""The program of `ci/bench search`. Each search must cover the whole topic, and find exactly one order."""

import base64
import json
import os
import random
import subprocess
import time
import urllib.request
from collections.abc import Callable
from functools import partial

import table
from fixtures import SeedlogCluster
from fixtures.registry import schema_registry

RECORDS = int(os.environ.get("RECORDS", 1_000_000))
ROUNDS = int(os.environ.get("ROUNDS", 3))
PARTITIONS = 12

WANTED_KEY = f"order-{RECORDS // 2}"
WANTED_TEXT = "leave at the lighthouse"
# Some records are not ASCII, which makes it harder to ignore the case.
CITIES = ["Amsterdam", "Berlin", "Dublin", "Kraków", "Lisbon", "Lyon", "Milan", "Zürich"]


def orders() -> bytes:
    """Lines with a key, a tab, and about 170 bytes of JSON."""
    rng = random.Random(1)
    lines = []
    for number in range(RECORDS):
        key = f"order-{number}"
        order = {
            "customer": f"{rng.getrandbits(64):016x}",
            "city": rng.choice(CITIES),
            "items": [{"sku": f"sku-{rng.randrange(10_000)}", "quantity": rng.randint(1, 5)}],
            "total_cents": rng.randrange(100_000),
            "note": WANTED_TEXT if key == WANTED_KEY else "leave at the front door",
        }
        lines.append(f"{key}\t{json.dumps(order, ensure_ascii=False)}\n")
    return "".join(lines).encode()


def avro_record(name: str, **fields: object) -> dict:
    return {"type": "record", "name": name, "fields": [{"name": it, "type": kind} for it, kind in fields.items()]}


def register_order_schema(registry: str) -> int:
    items = {"type": "array", "items": avro_record("Item", sku="string", quantity="int")}
    schema = avro_record("Order", customer="string", city="string", items=items, total_cents="long", note="string")
    body = json.dumps({"schema": json.dumps(schema)}).encode()
    request = urllib.request.Request(f"{registry}/subjects/orders/versions", body, {"content-type": "application/json"})
    with urllib.request.urlopen(request) as response:
        return json.load(response)["id"]


def to_avro(value: dict | list | str | int) -> bytes:
    """Encodes a value whose fields are in the order of its schema, and whose numbers are not negative."""
    if isinstance(value, dict):
        return b"".join(map(to_avro, value.values()))
    if isinstance(value, list):
        return to_avro(len(value)) + b"".join(map(to_avro, value)) + to_avro(0)
    if isinstance(value, str):
        return to_avro(len(value.encode())) + value.encode()
    zigzag = 2 * value
    groups = [zigzag >> shift & 0x7F for shift in range(0, zigzag.bit_length() or 1, 7)]
    return bytes([0x80 | group for group in groups[:-1]] + groups[-1:])


def avro_orders(lines: bytes, schema_id: int) -> bytes:
    """The same orders in Avro, as input for `seedlog produce --json`."""
    header = b"\0" + schema_id.to_bytes(4)
    records = []
    for line in lines.decode().splitlines():
        key, order = line.split("\t")
        value = base64.b64encode(header + to_avro(json.loads(order))).decode()
        records.append(json.dumps({"key_text": key, "value": value}))
    return "\n".join(records).encode()


def consume(cluster: SeedlogCluster) -> None:
    command = [cluster.program, "consume", "-t", "orders"]
    subprocess.run(command, env=cluster.client_environment(), stdout=subprocess.DEVNULL, check=True)


def search_by_cli(cluster: SeedlogCluster, flag: str) -> None:
    found = cluster.seedlog("consume", "-t", "orders", flag).splitlines()
    assert [json.loads(value)["note"] for value in found] == [WANTED_TEXT], found


def search_by_http(cluster: SeedlogCluster, topic: str = "orders", decode: str = "false", **request: object) -> None:
    found = []
    searched = 0
    while True:
        step = cluster.nodes[0].http(f"/v1/topics/{topic}/search?values=text&decode={decode}", request)
        found += [record["key_text"] for record in step["records"]]
        searched += step["searched_offsets"]
        if not step["remaining"]:
            break
        request["ranges"] = step["remaining"]
    assert found == [WANTED_KEY], found
    assert searched == RECORDS, searched


SEARCHES = {
    "HTTP, key, oldest first": partial(search_by_http, key_text=WANTED_KEY),
    "HTTP, key, newest first": partial(search_by_http, key_text=WANTED_KEY, newest_first=True),
    "HTTP, text, oldest first": partial(search_by_http, text=WANTED_TEXT),
    "HTTP, text, newest first": partial(search_by_http, text=WANTED_TEXT, newest_first=True),
    "`consume --key`": partial(search_by_cli, flag=f"--key={WANTED_KEY}"),
    "`consume --search`": partial(search_by_cli, flag=f"--search={WANTED_TEXT}"),
}


def rate(scan: Callable[[SeedlogCluster], None], cluster: SeedlogCluster) -> float:
    began = time.monotonic()
    scan(cluster)
    return RECORDS / (time.monotonic() - began)


def measure(label: str, codec: str, lines: bytes) -> None:
    with SeedlogCluster(1) as cluster:
        cluster.seedlog("topic", "create", "orders", f"--partitions={PARTITIONS}")
        cluster.seedlog("produce", "-t", "orders", "-K", "\t", "-H", "source=web", "-z", codec, input=lines)
        # No measurement pays for the first read of the files.
        consume(cluster)
        scans = {"consume": consume, **SEARCHES}
        rounds = [{name: rate(scan, cluster) for name, scan in scans.items()} for _ in range(ROUNDS)]

    table.row(f"{label}: `consume` to /dev/null, records a second", [rates["consume"] for rates in rounds])
    for name in SEARCHES:
        table.row(f"{label}: {name}, records a second", [rates[name] for rates in rounds])
        table.row("the same, against `consume`", [rates[name] / rates["consume"] for rates in rounds], least=0.5)


def measure_decoding(lines: bytes) -> None:
    by_field = f"note = {WANTED_TEXT}"
    searches = {
        "plain text": partial(search_by_http, text=WANTED_TEXT),
        "plain text with `decode`, as in the web UI": partial(search_by_http, decode="true", text=WANTED_TEXT),
        "a field of plain JSON": partial(search_by_http, field_condition=by_field),
        "text in Avro": partial(search_by_http, topic="avro", decode="true", text=WANTED_TEXT),
        "a field of Avro": partial(search_by_http, topic="avro", field_condition=by_field),
    }
    with schema_registry() as registry, SeedlogCluster(1, [f"--schema-registry={registry}"]) as cluster:
        for topic in ["orders", "avro"]:
            cluster.seedlog("topic", "create", topic, f"--partitions={PARTITIONS}")
        cluster.seedlog("produce", "-t", "orders", "-K", "\t", "-z", "zstd", input=lines)
        records = avro_orders(lines, register_order_schema(registry))
        cluster.seedlog("produce", "-t", "avro", "--json", "-z", "zstd", input=records)
        # The first round reads the files and the schema.
        rounds = [{name: rate(scan, cluster) for name, scan in searches.items()} for _ in range(1 + ROUNDS)][1:]

    for name in searches:
        table.row(f"zstd: HTTP, {name}, records a second", [rates[name] for rates in rounds])
        if name == "text in Avro":
            table.row("the same, against plain text", [it[name] / it["plain text"] for it in rounds], least=0.33)


def main() -> None:
    lines = orders()
    table.head()
    measure("uncompressed", "none", lines)
    measure("zstd", "zstd", lines)
    measure_decoding(lines)


main()
