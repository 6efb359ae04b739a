"""Real clients keep working while nodes and other clients fail."""

import ctypes
import os

import pytest

from fixtures import need, run

CLONE_NEWNET = 0x40000000


@pytest.fixture(scope="session", autouse=True)
def tools():
    need("kcat")


@pytest.fixture
def private_network():
    """Runs the test, with the threads and processes that it starts, in a new network namespace. Requires root."""
    need("network")
    # os.unshare and os.setns require Python 3.12.
    libc = ctypes.CDLL(None, use_errno=True)

    def check(result: int) -> None:
        if result != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))

    with open("/proc/thread-self/ns/net") as original:
        check(libc.unshare(CLONE_NEWNET))
        try:
            run("ip", "link", "set", "lo", "up")
            yield
        finally:
            check(libc.setns(original.fileno(), CLONE_NEWNET))
