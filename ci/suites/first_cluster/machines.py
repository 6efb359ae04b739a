"""Debian machines in containers of ci/lib/debian, and a user's shell on one of them."""

import contextlib
import os
import shlex
import subprocess
from dataclasses import dataclass

from fixtures import ROOT, run, running

NETWORK = f"seedlog-first-cluster-{os.getpid()}"
USER = "installer"
END_OF_OUTPUT = "--- exit code:"


@dataclass
class Result:
    exit_code: int
    output: str


class Shell:
    """A Bash session: variables and functions remain from one block of commands to the next."""

    def __init__(self, process: subprocess.Popen):
        self.process = process
        self.process.stdin.write("cd; set -o errtrace -o pipefail; trap 'exit_code=$?' ERR\n")

    def attempt(self, commands: str) -> Result:
        """The exit code is 0 only if all commands have succeeded."""
        self.process.stdin.write(
            f"exit_code=0\neval {shlex.quote(commands)} < /dev/null 2>&1\necho\necho {END_OF_OUTPUT} $exit_code\n"
        )
        self.process.stdin.flush()
        output = ""
        for line in self.process.stdout:
            if line.startswith(END_OF_OUTPUT):
                print(f"$ {commands}\n{output}")
                return Result(int(line.removeprefix(END_OF_OUTPUT)), output.strip())
            output += line
        raise RuntimeError(f"the shell has ended or reached its time limit during:\n{commands}\n{output}")

    def run(self, commands: str) -> str:
        result = self.attempt(commands)
        assert result.exit_code == 0, f"{commands}\nfailed with exit code {result.exit_code}:\n{result.output}"
        return result.output


@dataclass
class Machine:
    container: str

    def run(self, commands: str, user: str = USER) -> str:
        return run("docker", "exec", "--user", user, self.container, "bash", "-ec", commands)

    @contextlib.contextmanager
    def shell(self, seconds_max: int):
        command = ["docker", "exec", "--interactive", "--user", USER, self.container, "timeout", seconds_max, "bash"]
        with running(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            yield Shell(process)


@contextlib.contextmanager
def network(subnet: str):
    run("docker", "network", "create", "--internal", "--subnet", subnet, NETWORK)
    try:
        yield
    finally:
        run("docker", "network", "rm", NETWORK)


@contextlib.contextmanager
def machine(address: str, *docker_options: str):
    """A new machine with an ordinary user who may use sudo."""
    started = Machine(f"{NETWORK}-{address}")
    try:
        run(ROOT / "ci/lib/debian", "start", started.container, "--network", NETWORK, "--ip", address, *docker_options)
        started.run(f"useradd --create-home --shell /bin/bash {USER}", user="root")
        started.run(f"echo '{USER} ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/{USER}", user="root")
        yield started
    finally:
        subprocess.run(["docker", "exec", started.container, "journalctl", "--lines=20", "--unit=seedlog"], timeout=60)
        run("docker", "rm", "--force", "--volumes", started.container)


def allow_ssh(client: Machine, servers: list[Machine]) -> None:
    client.run("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519")
    client.run("echo StrictHostKeyChecking accept-new > ~/.ssh/config")
    key = client.run("cat ~/.ssh/id_ed25519.pub")
    for server in servers:
        server.run(f"mkdir ~/.ssh; echo {shlex.quote(key)} > ~/.ssh/authorized_keys")
