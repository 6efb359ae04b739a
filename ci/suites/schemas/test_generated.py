"""Confluent's serializers write random values with random schemas, and seedlog must show these values.

SEED selects the schemas, and SCHEMAS their number for each format.
"""

import json
import os
import random
from decimal import Decimal

import pytest
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from fixtures import SeedlogCluster
from fixtures.orders import serializer_settings
from fixtures.registry import schema_registry
from schemas.avro_samples import avro_sample
from schemas.protobuf_samples import protobuf_sample
from schemas.samples import Sample, as_float32, integer, real, text

SEED = int(os.environ.get("SEED", 0))
SCHEMAS = int(os.environ.get("SCHEMAS", 1000))


def json_value(rng, depth):
    """Returns a schema and a value."""
    kinds = {"null": None, "boolean": True, "integer": integer(rng, 70), "number": real(rng), "string": text(rng)}
    kind = rng.choice([*kinds, *(3 * ["array", "object"] if depth else [])])
    if kind == "array":
        schema, value = json_value(rng, depth - 1)
        return {"type": kind, "items": schema}, [value] * rng.randrange(3)
    if kind == "object":
        fields = {text(rng): json_value(rng, depth - 1) for _ in range(3)}
        properties = {name: schema for name, (schema, _) in fields.items()}
        return {"type": kind, "properties": properties}, {name: value for name, (_, value) in fields.items()}
    return {"type": kind}, kinds[kind]


def json_sample(rng, client, name):
    field, value = json_value(rng, 3)
    schema = json.dumps({"title": name, "type": "object", "properties": {"field": field}})
    serializer = JSONSerializer(schema, client, conf=serializer_settings(name))
    return Sample(
        schema, serializer({"field": value}, SerializationContext(name, MessageField.VALUE)), {"field": value}
    )


def shows(shown, expected, has_quoted_integers):
    if isinstance(expected, dict) and isinstance(shown, dict):
        return shown.keys() == expected.keys() and all(
            shows(shown[key], expected[key], has_quoted_integers) for key in shown
        )
    if isinstance(expected, list) and isinstance(shown, list):
        return len(shown) == len(expected) and all(
            shows(*pair, has_quoted_integers) for pair in zip(shown, expected, strict=True)
        )
    if isinstance(expected, float) and isinstance(shown, Decimal):
        # A `float` has only the digits that its 32 bits need.
        return float(shown) == expected or (abs(shown) < 1e38 and as_float32(float(shown)) == expected)
    if has_quoted_integers and isinstance(expected, str) and isinstance(shown, int):
        return str(shown) == expected
    return shown == expected and isinstance(shown, bool) == isinstance(expected, bool)


@pytest.fixture(scope="module")
def registry():
    with schema_registry() as url:
        yield url


@pytest.mark.parametrize("new_sample", [avro_sample, protobuf_sample, json_sample])
def test_each_record_shows_the_value_that_was_written(registry, new_sample):
    client = SchemaRegistryClient({"url": registry})
    names = [f"{new_sample.__name__}_{SEED}_{number}" for number in range(SCHEMAS)]
    samples = [new_sample(random.Random(name), client, name) for name in names]

    with SeedlogCluster(1, [f"--schema-registry={registry}"]) as cluster:
        producer = Producer({"bootstrap.servers": cluster.brokers})
        for sample in samples:
            producer.produce("default", sample.payload)
        assert producer.flush(60) == 0

        decoded = []
        while len(decoded) < len(samples):
            page = cluster.nodes[0].http(f"/v1/topics/default/records?offset={len(decoded)}&decode=true")
            decoded += [record["value_decoded"] for record in page["records"]]

    wrong = [
        f"{name}: {sample.schema}\n  expected {sample.expected}\n  got {found}"
        for name, sample, found in zip(names, samples, decoded, strict=True)
        if "json" not in found
        or not shows(json.loads(found["json"], parse_float=Decimal), sample.expected, new_sample is protobuf_sample)
    ]
    assert len(wrong) == 0, "The shortest differences:\n" + "\n".join(sorted(wrong, key=len)[:3])
