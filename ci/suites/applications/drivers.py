"""Builds and calls the drivers: small programs that give four client libraries the same command line.

A driver's arguments are BROKERS and one of the commands below. Each line of its input and output is JSON.

    produce TOPIC CODEC         sends each line, a list of {key, value}, and prints its length once it is acknowledged.
                                If the library gives up, the driver sends the list again, as an application would
    consume TOPIC GROUP         prints {partition, offset, key, value} for each record before committing it, and leaves
                                the group on SIGTERM. A new group starts at the earliest offset. A null value is ""
    list-brokers                prints their addresses
    create-topic TOPIC PARTITIONS SETTING VALUE
    alter-topic TOPIC SETTING VALUE
    describe-topic TOPIC        prints {partitions, settings}
    delete-topic TOPIC
    list-groups                 prints their names
    describe-group TOPIC GROUP  prints {state, members, committed}, where `committed` is the sum of the offsets
    rewind-group TOPIC GROUP    resets the group to the earliest offsets
    delete-group GROUP

If the environment has LOGIN_USER, LOGIN_PASSWORD, LOGIN_MECHANISM and LOGIN_CA_FILE, all drivers but that of kafka-go
use TLS and log in.

The libraries keep their default settings, except where a comment in the driver says otherwise.
"""

import functools
import json
import os
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from applications.process import Process
from applications.reference_client import Record
from applications.waiting import PATIENCE
from fixtures import ROOT, TARGET, locked, need, run, until
from fixtures.topics import CODECS

HERE = Path(__file__).parent


def go(*arguments: object) -> str:
    """Runs the Go tool with the modules of go/go.mod."""
    need("go")
    environment = os.environ | {
        "CGO_ENABLED": "0",
        "GOCACHE": str(TARGET / "go/cache"),
        "GOMODCACHE": str(TARGET / "go/modules"),
        "GOFLAGS": "-modcacherw -buildvcs=false",
    }
    return run("go", *arguments, cwd=HERE / "go", env=environment, timeout=900)


@functools.cache
def build_go(name: str) -> list:
    program = TARGET / "go/bin" / name
    go("build", "-o", program, f"./{name}")
    return [program]


@functools.cache
def build_node(name: str) -> list:
    need("npm")
    directory = TARGET / "node" / name
    with locked(name):
        shutil.copytree(HERE / name, directory, dirs_exist_ok=True)
        # `npm ci` would first delete the packages, which another run may be using.
        run("npm", "install", "--ignore-scripts", "--no-audit", f"--cache={TARGET / 'node/cache'}", cwd=directory)
    return ["node", directory / "driver.js"]


def build_quix() -> list:
    venv = run(ROOT / "ci/lib/venv", "quix", "-r", HERE / "quix/requirements.txt", timeout=900).strip()
    return [f"{venv}/bin/python", HERE / "quix/application.py"]


@dataclass(frozen=True)
class Library:
    name: str
    build: Callable[[str], list]
    codecs: tuple[str, ...] = tuple(CODECS)
    is_idempotent: bool = False


FRANZ_GO = Library("franz-go", build_go, is_idempotent=True)
SARAMA = Library("sarama", build_go)
KAFKA_GO = Library("kafka-go", build_go)
KAFKAJS = Library("kafkajs", build_node, codecs=("none", "gzip"))
LIBRARIES = [FRANZ_GO, SARAMA, KAFKA_GO, KAFKAJS]


class Producer:
    """A driver that runs `produce`. `sent` has the keys and values of its acknowledged records."""

    def __init__(self, process: Process):
        self.process = process
        self.sent: dict[str, str] = {}

    def send(self, count: int) -> None:
        first = len(self.sent)
        # The values are repetitive because some libraries compress a batch only if that makes it smaller.
        batch = {f"key-{number}": f"Grüße {number} " * 20 for number in range(first, first + count)}
        acknowledged = len(self.process.lines())

        self.process.write_line(json.dumps([{"key": key, "value": value} for key, value in batch.items()]))
        until("the records are acknowledged", lambda: len(self.process.lines()) > acknowledged, PATIENCE)
        self.sent |= batch


class Driver:
    def __init__(self, library: Library, brokers: str, start: Callable[[str, list], Process]):
        self.library = library
        self.command = [*library.build(library.name), brokers]
        self.start = start

    def call(self, *arguments: object):
        return json.loads(run(*self.command, *arguments) or "null")

    def producer(self, topic: str, codec: str = "none") -> Producer:
        return Producer(self.start(f"{self.library.name}-producer", [*self.command, "produce", topic, codec]))

    def consumer(self, topic: str, group: str) -> Process:
        return self.start(f"{self.library.name}-consumer", [*self.command, "consume", topic, group])


def consumed(*consumers: Process) -> list[Record]:
    return [Record(**json.loads(line)) for consumer in consumers for line in consumer.lines()]
