"""The shell in which a reader of the page runs its commands."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

from fixtures import ROOT, KafkaCluster, SeedlogCluster, need, run, running, until
from fixtures.apps.waiting import PATIENCE
from fixtures.java import class_path, java_command
from fixtures.pages import Block, section


class Terminal:
    def __init__(self, kafka: KafkaCluster, seedlog: SeedlogCluster, directory: Path):
        need("jq")
        self.kafka = kafka
        self.directory = directory
        (directory / "migration.py").symlink_to(ROOT / "deploy/mirror-maker/migration.py")
        self.programs = self.directory / "bin"
        self.programs.mkdir()
        (self.programs / "seedlog").symlink_to(Path(seedlog.program).resolve())

        self._add_script("connect-mirror-maker.sh", "mirror", "connect.mirror.MirrorMaker")
        self._add_script("kafka-consumer-groups.sh", "kafka", "tools.consumer.group.ConsumerGroupCommand")

        path = f"{self.programs}:{Path(sys.executable).parent}:{os.environ['PATH']}"
        environment = seedlog.client_environment() | {"PATH": path}
        self.options = {"cwd": self.directory, "env": environment}

    def _add_script(self, name: str, libraries: str, main_class: str) -> None:
        """Maven has Kafka's programs, but not the scripts that start them."""
        command = java_command(class_path(libraries), f"org.apache.kafka.{main_class}")
        script = self.programs / name
        script.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        script.chmod(0o755)

    def _command(self, code: str) -> list[str]:
        return ["bash", "-euo", "pipefail", "-c", code.replace("kafka-1:9092", self.kafka.brokers)]

    def run(self, code: str, input: str = "") -> str:
        return run(*self._command(code), input=input, **self.options)

    def try_run(self, code: str) -> subprocess.CompletedProcess:
        return subprocess.run(self._command(code), stdout=subprocess.PIPE, text=True, timeout=PATIENCE, **self.options)

    def repeat(self, block: Block) -> None:
        """Runs the block until it prints what the page shows."""
        until(block.output, lambda: block.matches_output(self.try_run(block.code).stdout), PATIENCE, interval=2)

    @contextlib.contextmanager
    def running(self, name: str, code: str):
        """Runs the code for the duration of the `with` statement, with its output in NAME.log."""
        with (
            (self.directory / f"{name}.log").open("w") as log,
            running(*self._command(code), stdout=log, stderr=log, process_group=0, **self.options) as shell,
        ):
            try:
                yield
            finally:
                os.killpg(shell.pid, signal.SIGKILL)

    def use_one_replica(self) -> None:
        """Applies the special case of the MirrorMaker page for a cluster with fewer than three nodes."""
        factors = re.findall(r"`([\w.-]*replication\.factor)`", section("guides/mirror-maker.md", "Special cases"))
        self.run("cat >> common.properties", input="".join(f"{name}=1\n" for name in factors))

    def login(self, user: str) -> dict[str, str]:
        """The librdkafka settings of a user that the page has created."""
        return {
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": self.options["env"]["SEEDLOG_TLS_CA"],
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": user,
            "sasl.password": (self.directory / f"{user}.password").read_text().strip(),
        }
