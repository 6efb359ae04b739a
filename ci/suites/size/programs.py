"""A consumer and a producer for each client library. Most of them belong to other suites."""

import json
import sys
from pathlib import Path

from applications.drivers import LIBRARIES
from applications.process import Process
from fixtures import ROOT
from fixtures.groups.consumers import PYTHON_MEMBER
from fixtures.java import class_path, compile_java, java_command

DRIVERS = {library.name: library for library in LIBRARIES}
SESSION_MS = "45000"

# For this line of input, each producer writes one record, and prints one line when it has the response.
ONE_RECORD = json.dumps([{"key": "key", "value": "value"}])


def java(main_class: str) -> list:
    return java_command(compile_java(class_path("kafka"), *ROOT.glob("ci/suites/java/*.java")), main_class)


def consumer_command(library: str, brokers: str, topic: str) -> list:
    group = f"readers-of-{topic}"
    if library in DRIVERS:
        return [*DRIVERS[library].build(library), brokers, "consume", topic, group]
    if library == "java":
        return [*java("Member"), brokers, group, topic, SESSION_MS]
    return [*PYTHON_MEMBER, library, brokers, group, topic, SESSION_MS]


def producer_command(library: str, brokers: str, topic: str) -> list:
    if library in DRIVERS:
        return [*DRIVERS[library].build(library), brokers, "produce", topic, "none"]
    if library == "java":
        return [*java("Lines"), "write", brokers, topic, "none"]
    return [sys.executable, Path(__file__).with_name("python_producer.py"), library, brokers, topic]


def consumed_offsets(consumer: Process) -> list[int]:
    lines = [line for line in consumer.lines() if not line.startswith("failed")]
    return [json.loads(line)["offset"] if line.startswith("{") else int(line.split()[1]) for line in lines]
