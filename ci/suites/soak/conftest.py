"""The options and the directory of the soak tests. See ci/soak."""

import argparse
import contextlib
import os
import re
import shutil
import sys
import time
from pathlib import Path

import pytest

from fixtures import ROOT, TARGET, run

pytest.register_assert_rewrite("soak")


def seconds(text: str) -> int:
    if not (match := re.fullmatch(r"(\d+)([smh])", text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a time like 90s, 2m or 2h")
    return int(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]


def pytest_addoption(parser):
    parser.addoption("--time", type=seconds, default="8m", help="the length of the run, such as 8m or 2h")
    parser.addoption("--dir", type=Path, help="a new directory for all files (default: below target/soak)")
    parser.addoption("--gib", type=float, default=5, help="the archive of the aged cluster, in GiB")


def pytest_configure():
    # The load uses the client of the Python example.
    example = ROOT / "examples/python"
    run(example / "stubs", env=os.environ | {"PYTHON": sys.executable})
    sys.path.append(str(example))


@pytest.fixture
def directory(request, monkeypatch) -> Path:
    """A new directory for the cluster, with a copy of the program."""
    directory = (request.config.getoption("dir") or TARGET / "soak" / time.strftime("%Y-%m-%d-%H-%M-%S")).resolve()
    directory.mkdir(parents=True)

    # A build during the run must not change the program.
    monkeypatch.setenv("SEEDLOG", str(shutil.copy(os.environ["SEEDLOG"], directory / "seedlog")))
    # With a higher priority, other programs disturb the measurements less.
    with contextlib.suppress(PermissionError):
        os.nice(-10)
    return directory
