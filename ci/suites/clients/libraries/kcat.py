"""The command-line client kcat."""

from fixtures import run

from .common import SECONDS_MAX


def kcat(brokers: str, *arguments: str, input: bytes = b"") -> bytes:
    return run("kcat", "-b", brokers, *arguments, input=input, text=False, timeout=SECONDS_MAX)
