"""An application that runs in the background."""

import signal
import subprocess
from pathlib import Path

from applications.waiting import PATIENCE


class Process:
    """Runs `command`, with its stdout in STEM.out and its stderr in STEM.log."""

    def __init__(self, command: list, stem: Path):
        self.output_file = stem.with_suffix(".out")
        self.log_file = stem.with_suffix(".log")

        with self.output_file.open("w") as output, self.log_file.open("w") as log:
            self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=log, bufsize=0)

    def write_line(self, line: str) -> None:
        self.child.stdin.write(f"{line}\n".encode())

    def close_input(self) -> None:
        self.child.stdin.close()

    def lines(self) -> list[str]:
        """The complete lines of the output so far."""
        return self.output_file.read_text().split("\n")[:-1]

    def check_running(self) -> None:
        assert self.child.poll() is None, f"the process has exited:\n{self.log_file.read_text()[-4000:]}"

    def pause(self) -> None:
        self.child.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self.child.send_signal(signal.SIGCONT)

    def stop(self) -> None:
        """Asks the application to shut down, and waits until it has. Fails if it had already exited."""
        self.check_running()
        self.child.terminate()
        self.child.wait(PATIENCE)

    def kill(self) -> None:
        with self.child:
            self.child.kill()
