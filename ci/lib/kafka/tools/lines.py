"""What the tests of Sarama and of Java's client share. Each client has a program with these arguments:

    write BROKERS TOPIC CODEC     writes each line of stdin with its number as the key, and prints each offset
    read BROKERS TOPIC COUNT      prints the first records of partition 0 as `OFFSET KEY VALUE`
"""

import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from common import CODECS, RUNNING, cluster, new_topic, stored_codecs

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
SCRATCH = Path(RUNNING.enter_context(tempfile.TemporaryDirectory()))
# The lines of the project's documentation that are not empty.
LINES = [line for page in sorted(ROOT.glob("docs/**/*.md")) for line in page.read_bytes().splitlines() if line.strip()]


def joined(lines: list[bytes]) -> bytes:
    return b"".join(line + b"\n" for line in lines)


def run(*command: object, input: bytes = b"", **options) -> list[bytes]:
    """The lines that the command prints. Raises RuntimeError with its stderr if it fails."""
    done = subprocess.run(list(map(str, command)), input=input, capture_output=True, timeout=300, **options)
    if done.returncode:
        raise RuntimeError(done.stderr.decode())
    return done.stdout.splitlines()


def example(language: str, topic: str) -> str:
    """The example of docs/kafka.md, for the test's nodes and `topic`."""
    (code,) = re.findall(rf"```{language}\n(.*?)```", (ROOT / "docs/kafka.md").read_text(), re.DOTALL)
    return code.replace("localhost:8400", cluster().nodes[0].address).replace('"orders"', f'"{topic}"')


class Case(unittest.TestCase):
    def assert_same_lines(self, found: list[bytes], wanted: list[bytes]) -> None:
        """Names the first difference. assertEqual would take minutes to list all of them."""
        for number, pair in enumerate(zip(found, wanted)):
            self.assertEqual(*pair, f"line {number}")
        self.assertEqual(len(found), len(wanted))

    def assert_written(self, offsets: list[bytes], stored: bytes, lines: list[bytes]) -> None:
        self.assert_same_lines(offsets, [b"%d" % offset for offset in range(len(lines))])
        self.assert_same_lines(stored.splitlines(), lines)

    def check_each_codec(self, *program: object) -> None:
        """The client and then `seedlog produce` write the documentation, and the client reads both copies."""
        self.assertGreater(len(LINES), 1000)
        for codec in CODECS:
            with self.subTest(codec):
                topic, brokers, count = new_topic(), cluster().brokers, len(LINES)
                offsets = run(*program, "write", brokers, topic, codec, input=joined(LINES))
                self.assert_written(offsets, cluster().seedlog("consume", "-t", topic), LINES)
                self.assertEqual(stored_codecs(topic), {codec})
                cluster().seedlog("produce", "-t", topic, "-z", codec, input=joined(LINES))
                wanted = [b"%d %d %s" % (at, at, line) for at, line in enumerate(LINES)]
                wanted += [b"%d  %s" % (at, line) for at, line in enumerate(LINES, count)]
                self.assert_same_lines(run(*program, "read", brokers, topic, 2 * count), wanted)
        print(f"{len(LINES)} lines of {len(joined(LINES))} bytes with each codec", end=" ", flush=True)
