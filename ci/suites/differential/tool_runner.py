"""Kafka's command-line tools. They share one JVM, because starting one takes much longer than a command."""

import contextlib
import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from fixtures import running
from fixtures.java import class_path, compile_java, java_command

MAIN_CLASSES = {
    "kafka-acls": "org.apache.kafka.tools.AclCommand",
    "kafka-topics": "org.apache.kafka.tools.TopicCommand",
    "kafka-configs": "org.apache.kafka.tools.ConfigCommand",
    "kafka-consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "kafka-get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "kafka-metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "kafka-transactions": "org.apache.kafka.tools.TransactionsCommand",
}

# The default timeout is too short for a busy machine.
EXTRA_ARGUMENTS = {"kafka-consumer-groups": ["--timeout", "60000"]}


class ToolRunner:
    def __init__(self, process: subprocess.Popen):
        self.process = process

    @classmethod
    @contextlib.contextmanager
    def start(cls) -> Iterator[Self]:
        classes = compile_java(class_path("kafka"), Path(__file__).with_name("ToolRunner.java"))
        command = java_command(classes, "ToolRunner", log_level="error")
        with running(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            yield cls(process)

    def run(self, tool: str, arguments: list[str]) -> subprocess.CompletedProcess:
        command = {"mainClass": MAIN_CLASSES[tool], "arguments": arguments + EXTRA_ARGUMENTS.get(tool, [])}
        print(json.dumps(command), file=self.process.stdin, flush=True)

        result = json.loads(self.process.stdout.readline())
        return subprocess.CompletedProcess(arguments, result["status"], result["stdout"], result["stderr"])
