"""Random Protobuf schemas and messages. Protobuf's own JSON printer gives the expected values."""

import random

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import json_format, message_factory
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from fixtures.orders import compile_protos, serializer_settings
from schemas.samples import Sample, integer, real, text

MAP_KEYS = "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string".split()
SCALARS = [*MAP_KEYS, "float", "double", "bytes"]
# The serializers register none of these files.
BUILT_IN_TYPES = {
    "google/protobuf/timestamp.proto": "google.protobuf.Timestamp",
    "google/protobuf/duration.proto": "google.protobuf.Duration",
    "google/protobuf/empty.proto": "google.protobuf.Empty",
    "google/protobuf/struct.proto": "google.protobuf.Struct",
    "google/protobuf/wrappers.proto": "google.protobuf.Int64Value",
    "google/type/dayofweek.proto": "google.type.DayOfWeek",
    "google/type/datetime.proto": "google.type.DateTime",
    "google/type/timeofday.proto": "google.type.TimeOfDay",
    "google/type/latlng.proto": "google.type.LatLng",
    **{
        f"google/type/{name}.proto": f"google.type.{name.title().replace('_', '')}"
        for name in "calendar_period color date decimal expr fraction interval money month phone_number".split()
        + ["postal_address", "quaternion"]
    },
}


class FileGenerator:
    def __init__(self, rng: random.Random, package: str, imports: dict[str, str]):
        self.rng = rng
        self.is_proto3 = rng.random() < 0.7
        self.types = list(imports.values())
        self.messages: list[str] = []
        self.name_count = 0

        header = [f'syntax = "proto{3 if self.is_proto3 else 2}";', f"package {package};"]
        header += [f'import "{file}";' for file in imports]
        self.text = "\n".join(header + [self.message(package, 2) for _ in range(rng.randint(1, 3))])

    def new_name(self, prefix: str) -> str:
        self.name_count += 1
        return f"{prefix}{self.name_count}"

    def message(self, scope: str, depth: int) -> str:
        name = self.new_name("M")
        full_name = f"{scope}.{name}"
        self.types.append(full_name)
        self.messages.append(full_name)

        numbers = self.rng.sample([*range(1, 20), 2048, 536_870_911], 12)
        parts = [self.field, self.field, self.map, self.oneof, lambda _: self.enum(full_name)]
        if depth:
            parts += 2 * [lambda _: self.message(full_name, depth - 1)]
        return (
            f"message {name} {{ {' '.join(self.rng.choice(parts)(numbers) for _ in range(self.rng.randint(1, 6)))} }}"
        )

    def enum(self, scope: str) -> str:
        name = self.new_name("E")
        self.types.append(f"{scope}.{name}")
        return f"enum {name} {{ {name}_A = 0; {name}_B = -1; {name}_C = 300; }}"

    def value_type(self) -> str:
        return self.rng.choice(self.rng.choice([SCALARS, self.types]))

    def field(self, numbers: list[int]) -> str:
        label = self.rng.choice(["repeated", "optional", *([""] if self.is_proto3 else [])])
        return f"{label} {self.value_type()} {self.new_name('a_field')} = {numbers.pop()};"

    def map(self, numbers: list[int]) -> str:
        return f"map<{self.rng.choice(MAP_KEYS)}, {self.value_type()}> {self.new_name('a_map')} = {numbers.pop()};"

    def oneof(self, numbers: list[int]) -> str:
        fields = [f"{self.value_type()} {self.new_name('choice')} = {numbers.pop()};" for _ in range(2)]
        return f"oneof {self.new_name('kind')} {{ {' '.join(fields)} }}"


def scalar(rng: random.Random, field: FieldDescriptor) -> object:
    match field.cpp_type:
        case field.CPPTYPE_INT32 | field.CPPTYPE_UINT32:
            return integer(rng, 32, field.cpp_type == field.CPPTYPE_INT32)
        case field.CPPTYPE_INT64 | field.CPPTYPE_UINT64:
            return integer(rng, 64, field.cpp_type == field.CPPTYPE_INT64)
        case field.CPPTYPE_FLOAT | field.CPPTYPE_DOUBLE:
            return real(rng)
        case field.CPPTYPE_BOOL:
            return rng.random() < 0.5
        case field.CPPTYPE_ENUM:
            return rng.choice(field.enum_type.values).number
    return text(rng) if field.type == field.TYPE_STRING else rng.randbytes(rng.randrange(5))


def fill(rng: random.Random, message: Message, depth: int) -> None:
    message.SetInParent()
    match message.DESCRIPTOR.full_name:
        case "google.protobuf.Timestamp" | "google.protobuf.Duration":
            # Protobuf pads a fraction with zeros, and seedlog does not.
            message.seconds, message.nanos = rng.randrange(10**10), rng.choice([0, rng.randrange(10**8) * 10 + 1])
            return
        case "google.protobuf.Struct":
            message.update({text(rng): [None, True, real(rng), {"a": text(rng)}]})
            return

    for field in message.DESCRIPTOR.fields:
        if rng.random() < 0.3 or (field.message_type and not depth):
            continue
        value = getattr(message, field.name)
        count = rng.randrange(3)
        if field.message_type and field.message_type.GetOptions().map_entry:
            key_field, value_field = field.message_type.fields
            for key in [scalar(rng, key_field) for _ in range(count)]:
                if value_field.message_type:
                    fill(rng, value[key], depth - 1)
                else:
                    value[key] = scalar(rng, value_field)
        elif field.is_repeated and field.message_type:
            for _ in range(count):
                fill(rng, value.add(), depth - 1)
        elif field.is_repeated:
            value.extend(scalar(rng, field) for _ in range(count))
        elif field.message_type:
            fill(rng, value, depth - 1)
        else:
            setattr(message, field.name, scalar(rng, field))


def protobuf_sample(rng: random.Random, client: SchemaRegistryClient, name: str) -> Sample:
    files = {}
    imports = dict(rng.sample(sorted(BUILT_IN_TYPES.items()), rng.randrange(3)))
    if rng.random() < 0.2:
        shared = FileGenerator(rng, f"{name}.shared", {})
        files[f"{name}_shared.proto"] = shared.text
        imports[f"{name}_shared.proto"] = rng.choice(shared.messages)
    own = FileGenerator(rng, name, imports)
    files[f"{name}.proto"] = own.text

    pool = compile_protos(files)
    message_type = message_factory.GetMessageClass(pool.FindMessageTypeByName(rng.choice(own.messages)))
    message = message_type()
    fill(rng, message, 3)

    serializer = ProtobufSerializer(message_type, client, serializer_settings(name))
    expected = json_format.MessageToDict(
        message, always_print_fields_with_no_presence=True, preserving_proto_field_name=True, descriptor_pool=pool
    )
    return Sample(
        "\n".join(files.values()), serializer(message, SerializationContext(name, MessageField.VALUE)), expected
    )
