"""Builds and runs client.c."""

import functools
import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

import confluent_kafka

from fixtures import TARGET, need, run, running

from . import usage
from .results import Figures
from .systems import Topic, client_settings

KIB = 1024
# A write ends early at this size, so that a fast machine does not fill its disk.
WRITE_BYTES_MAX = 2 << 30


@dataclass(frozen=True)
class Writer:
    partitions: int
    size: int = KIB
    in_flight: int = 16_000
    # Records a second, or 0 for as many as possible.
    rate: int = 0
    linger_ms: int = 5
    # A latency ends when a consumer has the record, instead of at the acknowledgement. Needs a rate.
    has_consumer: bool = False


@functools.cache
def program() -> Path:
    """Links with the current librdkafka that confluent-kafka contains. Debian's old one supplies only the header."""
    need("gcc", "librdkafka-dev")
    libraries = Path(confluent_kafka.__file__).parent.with_name("confluent_kafka.libs")
    [library] = libraries.glob("librdkafka*")
    output = TARGET / "bench/kafka-client"
    output.parent.mkdir(exist_ok=True)
    run(
        "gcc",
        "-std=gnu23",
        "-O2",
        "-Wall",
        "-o",
        output,
        Path(__file__).with_suffix(".c"),
        library,
        f"-Wl,-rpath,{libraries}",
    )
    return output


def write(topic: Topic, writer: Writer, seconds: float, bytes_max: int = WRITE_BYTES_MAX) -> Figures:
    """Writes to an empty topic. Each partition first gets one record that does not count."""
    records = bytes_max // writer.size
    mode = "follow" if writer.has_consumer else "write"
    figures = measure(mode, topic, writer.size, records, seconds, writer.in_flight, writer.rate, writer.linger_ms)
    check_length(topic, figures["records"] + topic.partitions)
    return figures


def read(topic: Topic, seconds: float) -> Figures:
    """Reads a whole topic with records of 1 KiB, at least once."""
    return measure("read", topic, KIB, topic.length(), seconds)


def check_length(topic: Topic, written: int) -> None:
    stored = topic.length()
    if stored != written:
        raise RuntimeError(f"{topic.system.name} has {stored} records instead of {written}")


def measure(mode: str, topic: Topic, *arguments: object) -> Figures:
    command = [program(), mode, topic.brokers, topic.name, topic.partitions, *arguments]
    settings = "\n".join(f"{name}={value}" for name, value in client_settings(topic.system.cluster).items())
    environment = os.environ | {"CLIENT_SETTINGS": settings}
    with running(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as client:
        process = Path(f"/proc/{client.pid}")
        next_line(client)
        os.sync()
        servers_before = topic.system.used()
        threads_before = usage.thread_seconds(process)

        print(file=client.stdin, flush=True)
        figures = json.loads(next_line(client))

        servers = topic.system.used()
        servers.subtract(servers_before)
        threads = usage.thread_seconds(process) - threads_before
    busiest = max(threads.values(), default=0)
    return {**figures, **servers, "client_cpu_seconds": threads.total(), "client_thread_seconds": busiest}


def next_line(client: subprocess.Popen) -> str:
    line = client.stdout.readline()
    if not line:
        raise RuntimeError(f"{' '.join(client.args)} exited with code {client.wait()}")
    return line
