"""Message classes for the APIs that kafka-python lacks. Their schemas come from the jar of Kafka's Java client."""

import functools
import importlib
import sys
import types
import zipfile
from pathlib import Path

from kafka.protocol import admin, consumer, metadata, producer, sasl
from kafka.protocol.api_message import ApiMessage

from fixtures.java import build_once, class_path

BUILT_IN = {
    name: getattr(module, name) for module in (admin, consumer, metadata, producer, sasl) for name in module.__all__
}
PACKAGE = "kafka_schemas"


@functools.cache
def message_class(name: str) -> type:
    """The class for a name such as `ProduceRequest`."""
    return BUILT_IN.get(name) or types.new_class(name, (ApiMessage,), {"load_json": schema_package()})


@functools.cache
def schema_package() -> types.ModuleType:
    [jar] = Path(class_path("kafka")).parent.glob("kafka-clients-*.jar")

    def extract(directory: Path) -> None:
        package = directory / PACKAGE
        package.mkdir()
        (package / "__init__.py").touch()
        for schema in zipfile.Path(jar, "common/message/").iterdir():
            (package / schema.name).write_bytes(schema.read_bytes())

    sys.path.append(str(build_once("schemas", jar.name.encode(), extract)))
    return importlib.import_module(PACKAGE)
