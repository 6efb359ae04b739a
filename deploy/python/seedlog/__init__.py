"""Runs a seedlog broker for tests. The program itself is part of this package."""

import json
import os
import shutil
import subprocess
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

__all__ = ["Broker", "dev", "find_program"]

_STOP_SECONDS = 30


@dataclass(frozen=True)
class Broker:
    """The addresses of a running `seedlog dev`, each as HOST:PORT."""

    bootstrap_servers: str
    """For Kafka clients, and for the `--addr` of seedlog's commands. A cluster has several, separated by commas."""
    control_addr: str | None
    """The HTTP API that triggers faults. Only with `--chaos`."""


def find_program() -> str:
    """The path of the program. It is found even if its virtual environment is not activated."""
    user_scripts = sysconfig.get_path("scripts", sysconfig.get_preferred_scheme("user"))
    directories = [sysconfig.get_path("scripts"), user_scripts, *os.get_exec_path()]
    program = shutil.which("seedlog", path=os.pathsep.join(directories))
    if program is None:
        raise FileNotFoundError("the program seedlog is neither installed beside this Python nor in the PATH")
    return program


@contextmanager
def dev(*options: str) -> Iterator[Broker]:
    """Runs `seedlog dev` on free ports, and deletes its data afterwards. Its log goes to stderr."""
    given = {option.partition("=")[0] for option in options}
    free_ports = {"--rpc-port": "0", "--http-addr": "127.0.0.1:0"}
    defaults = [f"{flag}={value}" for flag, value in free_ports.items() if flag not in given]
    command = [find_program(), "dev", "--output=json", *defaults, *options]

    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        try:
            first_line = process.stdout.readline()
            if not first_line:
                raise RuntimeError(f"seedlog dev has exited with code {process.wait()}; its stderr says why")
            ready = json.loads(first_line)
            yield Broker(ready["bootstrap_servers"], ready["control_addr"])
        finally:
            process.terminate()
            try:
                process.wait(_STOP_SECONDS)
            finally:
                process.kill()
