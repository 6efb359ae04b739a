"""The same orders in Avro, Protobuf and JSON Schema, written by confluent-kafka's serializers.

Each encoding has two versions of its schema, and each version refers to a schema of the customer.
"""

import json
import tempfile
from collections.abc import Callable
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

import grpc_tools
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc

PLACED_AT = "2026-01-15T11:00:00Z"
# JavaScript would round numbers of this size.
FIRST_ID = 9_007_199_254_740_993

Serialize = Callable[[dict], bytes]


def order(number: int, version: int) -> dict:
    """The order as seedlog should show it."""
    fields = {
        "id": FIRST_ID + number,
        "customer": {"id": number % 100, "name": "Zoë"},
        "skus": [f"sku-{number}", "gift-wrap"],
        "total": 12.5,
        "placed_at": PLACED_AT,
    }
    return fields | ({"note": "ring twice"} if version == 2 else {})


def serializer_settings(topic: str) -> dict:
    return {"subject.name.strategy": lambda context, _: f"{topic}-{context.field}"}


def register_customer(client: SchemaRegistryClient, name: str, schema: dict, kind: str) -> list[SchemaReference]:
    subject = f"customer-{kind.lower()}"
    client.register_schema(subject, Schema(json.dumps(schema), kind))
    return [SchemaReference(name, subject, 1)]


def avro(client: SchemaRegistryClient, topic: str, version: int) -> Serialize:
    customer_fields = [{"name": "id", "type": "int"}, {"name": "name", "type": "string"}]
    customer = {"type": "record", "name": "shop.Customer", "fields": customer_fields}
    fields = [
        {"name": "id", "type": "long"},
        {"name": "customer", "type": "shop.Customer"},
        {"name": "skus", "type": {"type": "array", "items": "string"}},
        {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
        {"name": "placed_at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    ]
    if version == 2:
        fields.append({"name": "note", "type": ["null", "string"], "default": None})

    references = register_customer(client, "shop.Customer", customer, "AVRO")
    schema = Schema(json.dumps({"type": "record", "name": "shop.Order", "fields": fields}), "AVRO", references)
    serializer = AvroSerializer(client, schema, conf=serializer_settings(topic))
    logical = {"total": Decimal("12.50"), "placed_at": datetime.fromisoformat(PLACED_AT).astimezone(UTC)}
    return lambda value: serializer(value | logical, SerializationContext(topic, MessageField.VALUE))


def avro_key(client: SchemaRegistryClient, topic: str) -> Callable[[str], bytes]:
    serializer = AvroSerializer(client, '"string"', conf=serializer_settings(topic))
    return lambda key: serializer(key, SerializationContext(topic, MessageField.KEY))


def json_schema(client: SchemaRegistryClient, topic: str, version: int) -> Serialize:
    customer = {"title": "Customer", "type": "object", "properties": {"id": {"type": "integer"}}}
    properties = {"id": {"type": "integer"}, "customer": {"$ref": "customer.json"}}
    if version == 2:
        properties["note"] = {"type": "string"}

    references = register_customer(client, "customer.json", customer, "JSON")
    schema = Schema(json.dumps({"title": "Order", "type": "object", "properties": properties}), "JSON", references)
    serializer = JSONSerializer(schema, client, conf=serializer_settings(topic))
    return lambda value: serializer(value, SerializationContext(topic, MessageField.VALUE))


def protobuf(client: SchemaRegistryClient, topic: str, version: int) -> Serialize:
    note = "string note = 6;" if version == 2 else ""
    pool = compile_protos(
        {
            "customer.proto": 'syntax = "proto3"; package shop; message Customer { int32 id = 1; string name = 2; }',
            "order.proto": f"""
                syntax = "proto3";
                package shop;
                import "customer.proto";
                import "google/protobuf/timestamp.proto";
                message Refund {{ int64 id = 1; }}
                message Order {{
                  int64 id = 1;
                  Customer customer = 2;
                  repeated string skus = 3;
                  double total = 4;
                  google.protobuf.Timestamp placed_at = 5;
                  {note}
                }}""",
        }
    )
    message_type = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))
    serializer = ProtobufSerializer(message_type, client, serializer_settings(topic))
    context = SerializationContext(topic, MessageField.VALUE)
    return lambda value: serializer(json_format.ParseDict(value, message_type()), context)


def compile_protos(files: dict[str, str]) -> descriptor_pool.DescriptorPool:
    with tempfile.TemporaryDirectory() as directory:
        for name, text in files.items():
            Path(directory, name).write_text(text)
        output = Path(directory, "descriptors")
        # The well-known types, and those of `google/type`.
        tools = Path(grpc_tools.__file__).parent
        includes = [f"-I{path}" for path in (directory, tools / "_proto", tools.parent)]
        assert protoc.main(["protoc", *includes, "--include_imports", f"--descriptor_set_out={output}", *files]) == 0

        pool = descriptor_pool.DescriptorPool()
        for file in descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file:
            pool.AddSerializedFile(file.SerializeToString())
        return pool


ENCODINGS = {"Avro": avro, "Protobuf": protobuf, "JSON Schema": json_schema}
