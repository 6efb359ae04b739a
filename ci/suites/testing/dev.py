"""Runs `seedlog dev` on free ports, as a server or with a command."""

import contextlib
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen


@dataclass
class Dev:
    brokers: str
    control_addr: str | None
    log_file: Path

    def control(self, method: str, path: str, body: str = "") -> Any:
        with urlopen(
            Request(f"http://{self.control_addr}{path}", body.encode(), method=method), timeout=30
        ) as response:
            return json.load(response)

    def injected(self) -> dict[str, int]:
        """The number of faults so far, for each kind that has occurred."""
        return {kind: count for kind, count in self.control("GET", "/faults")["injected"].items() if count}


@contextlib.contextmanager
def seedlog_dev(*options: str) -> Iterator[Dev]:
    command = [os.environ["SEEDLOG"], "dev", "--rpc-port=0", "--http-addr=127.0.0.1:0", "--output=json", *options]
    with (
        tempfile.NamedTemporaryFile(prefix="dev-", suffix=".log", delete=False) as log,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log) as process,
    ):
        try:
            assert process.stdout
            line = process.stdout.readline()
            assert line, Path(log.name).read_text()
            ready = json.loads(line)
            yield Dev(ready["bootstrap_servers"], ready["control_addr"], Path(log.name))
        finally:
            process.terminate()
    assert process.returncode == 0, Path(log.name).read_text()


def dev_command(*arguments: str | Path) -> list[str | Path]:
    return [os.environ["SEEDLOG"], "dev", *arguments]


def run_dev(*arguments: str | Path, input: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(dev_command(*arguments), input=input, capture_output=True, text=True)


def run_printed_command(command_line: str) -> subprocess.CompletedProcess[str]:
    """Runs a command line as a user would paste it into a shell."""
    script = f'seedlog() {{ "$SEEDLOG" "$@"; }}; {command_line}'
    return subprocess.run(["bash", "-c", script], stdin=subprocess.DEVNULL, capture_output=True, text=True)
