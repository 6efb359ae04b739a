"""Random Avro schemas and values."""

import base64
import json
import random
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, time, timedelta
from decimal import Decimal

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from fixtures.orders import serializer_settings
from schemas.samples import Sample, integer, real, text

# A value as the serializer takes it, and as seedlog shows it.
Value = tuple[object, object]


@dataclass(frozen=True)
class AvroType:
    schema: object
    new_value: Callable[[], Value]


def same(value: object) -> Value:
    return value, value


def binary(value: bytes) -> Value:
    return value, base64.b64encode(value).decode()


def time_text(value: datetime | time) -> str:
    return value.replace(tzinfo=None).isoformat(timespec="microseconds").rstrip("0").rstrip(".")


class Generator:
    def __init__(self, rng: random.Random, namespace: str):
        self.rng = rng
        self.namespace = namespace
        self.name_count = 0
        # The named types so far, each with its full name as the schema.
        self.named: list[AvroType] = []

    def new_type(self, depth: int) -> AvroType:
        makers = [self.primitive, self.primitive, self.decimal, self.moment, self.enum, self.fixed]
        if self.named:
            makers.append(lambda: self.rng.choice(self.named))
        if depth:
            makers += 2 * [
                lambda kind=kind: kind(depth - 1) for kind in (self.record, self.array, self.map, self.union)
            ]
        return self.rng.choice(makers)()

    def primitive(self) -> AvroType:
        rng = self.rng
        values: dict[str, Callable[[], Value]] = {
            "boolean": lambda: same(rng.random() < 0.5),
            "int": lambda: same(integer(rng, 32)),
            "long": lambda: same(integer(rng, 64)),
            "float": lambda: same(real(rng)),
            "double": lambda: same(rng.uniform(-1e300, 1e300)),
            "string": lambda: same(text(rng)),
            "bytes": lambda: binary(rng.randbytes(rng.randrange(5))),
        }
        name = rng.choice(list(values))
        return AvroType(rng.choice([name, {"type": name}]), values[name])

    def decimal(self) -> AvroType:
        scale = self.rng.randrange(8)
        logical = {"logicalType": "decimal", "precision": 20, "scale": scale}

        def new_value() -> Value:
            return same(Decimal(integer(self.rng, 64)).scaleb(-scale))

        if self.rng.random() < 0.5:
            return AvroType({"type": "bytes", **logical}, new_value)
        return self.define({"type": "fixed", "size": 9, **logical}, new_value)

    def moment(self) -> AvroType:
        kind = self.rng.choice(["date", "time", "timestamp", "local-timestamp"])
        unit, microseconds = self.rng.choice([("millis", 1000), ("micros", 1)])

        def new_value() -> Value:
            elapsed = timedelta(microseconds=self.rng.randint(-(10**15), 10**16) // microseconds * microseconds)
            at = datetime(1970, 1, 1, tzinfo=UTC) + elapsed
            return {
                "date": (at.date(), at.date().isoformat()),
                "time": (at.time(), time_text(at.time())),
                "timestamp": (at, f"{time_text(at)}Z"),
                "local-timestamp": (at.replace(tzinfo=None), time_text(at)),
            }[kind]

        name = kind if kind == "date" else f"{kind}-{unit}"
        return AvroType({"type": "int" if name in ("date", "time-millis") else "long", "logicalType": name}, new_value)

    def enum(self) -> AvroType:
        symbols = [f"S{number}" for number in range(self.rng.randint(1, 70))]
        return self.define({"type": "enum", "symbols": symbols}, lambda: same(self.rng.choice(symbols)))

    def fixed(self) -> AvroType:
        size = self.rng.randint(1, 16)
        return self.define({"type": "fixed", "size": size}, lambda: binary(self.rng.randbytes(size)))

    def record(self, depth: int) -> AvroType:
        fields = {f"f{number}": self.new_type(depth) for number in range(self.rng.randint(1, 4))}
        schema = {"type": "record", "fields": [{"name": name, "type": it.schema} for name, it in fields.items()]}
        return self.define(schema, lambda: self.mapping({name: it.new_value() for name, it in fields.items()}))

    def array(self, depth: int) -> AvroType:
        item = self.new_type(depth)

        def new_value() -> Value:
            values = [item.new_value() for _ in range(self.rng.randrange(3))]
            return [written for written, _ in values], [shown for _, shown in values]

        return AvroType({"type": "array", "items": item.schema}, new_value)

    def map(self, depth: int) -> AvroType:
        item = self.new_type(depth)

        def new_value() -> Value:
            return self.mapping({text(self.rng): item.new_value() for _ in range(self.rng.randrange(3))})

        return AvroType({"type": "map", "values": item.schema}, new_value)

    def union(self, depth: int) -> AvroType:
        other = self.new_type(depth)
        if isinstance(other.schema, list):
            return other
        branches = self.rng.sample([other, AvroType("null", lambda: same(None))], 2)
        return AvroType([branch.schema for branch in branches], lambda: self.rng.choice(branches).new_value())

    def define(self, schema: dict, new_value: Callable[[], Value]) -> AvroType:
        self.name_count += 1
        name = f"T{self.name_count}"
        full_name = f"{self.namespace}.{name}"
        self.named.append(AvroType(full_name, new_value))
        naming = self.rng.choice([{"name": full_name}, {"name": name, "namespace": self.namespace}])
        return AvroType(schema | naming, new_value)

    @staticmethod
    def mapping(values: dict[str, Value]) -> Value:
        return {key: value[0] for key, value in values.items()}, {key: value[1] for key, value in values.items()}


def avro_sample(rng: random.Random, client: SchemaRegistryClient, name: str) -> Sample:
    generator = Generator(rng, name)
    references = []
    if rng.random() < 0.2:
        client.register_schema(f"{name}.shared", Schema(json.dumps(generator.record(1).schema), "AVRO"))
        generator.named = generator.named[-1:]
        references.append(SchemaReference(generator.named[0].schema, f"{name}.shared", 1))
        root = generator.record(2)
    else:
        root = generator.new_type(rng.randrange(4))

    written, shown = None, None
    # A null at the root would be a tombstone.
    while written is None:
        written, shown = root.new_value()
    # For the type `bytes`, the serializers of Java and Python take only bytes.
    if isinstance(written, Decimal) and isinstance(root.schema, dict) and root.schema["type"] == "bytes":
        written = int(written.scaleb(root.schema["scale"])).to_bytes(9, signed=True)

    # The serializer fails on a bare name.
    schema = Schema(
        json.dumps({"type": root.schema} if isinstance(root.schema, str) else root.schema), "AVRO", references
    )
    serializer = AvroSerializer(client, schema, conf=serializer_settings(name))
    return Sample(schema.schema_str, serializer(written, SerializationContext(name, MessageField.VALUE)), shown)
