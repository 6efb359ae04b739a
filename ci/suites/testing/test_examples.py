"""The applications of examples/chaos: `--chaos` finds each mistake, and no seed fails a corrected version."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from fixtures.tools import ROOT
from testing.dev import seedlog_dev

EXAMPLES = ["producer", "consumer", "copier"]
# The applications mostly wait.
CONCURRENT_RUNS = 5


def is_correct(example: str, *options: str) -> bool:
    """Runs an example against a new broker. Any failure other than a wrong result is an error."""
    with seedlog_dev(*options) as dev:
        # An example that hangs prints its stack.
        python = ["timeout", "--signal=ABRT", "150", sys.executable, "-X", "faulthandler"]
        command = [*python, ROOT / f"examples/chaos/{example}.py", dev.brokers]
        result = subprocess.run(command, capture_output=True, text=True)
    is_wrong = result.stderr.startswith("FAILED: found ")
    assert result.returncode == 0 or is_wrong, f"{options}\n{result.stdout}{result.stderr}{dev.log_file.read_text()}"
    return not is_wrong


def failing_seeds(example: str, seeds, *options: str) -> list[int]:
    with ThreadPoolExecutor(CONCURRENT_RUNS) as pool:
        results = pool.map(lambda seed: is_correct(example, "--chaos", f"--seed={seed}", *options), seeds)
        return [seed for seed, passed in zip(seeds, results, strict=True) if not passed]


def test_the_run_that_the_readme_shows():
    assert not is_correct("producer_faulty", "--chaos", "--seed=1")
    assert is_correct("producer_corrected", "--chaos", "--seed=1")


@pytest.mark.nightly
@pytest.mark.parametrize("example", EXAMPLES)
def test_a_mistake_shows_only_with_faults(example):
    assert is_correct(f"{example}_faulty")
    failing = failing_seeds(f"{example}_faulty", range(10))
    assert failing

    repeats = len(failing_seeds(f"{example}_faulty", [failing[0]] * 10))
    print(f"{example}: the seeds {failing} fail; seed {failing[0]} fails again in {repeats} of 10 runs")
    assert repeats >= 7


@pytest.mark.nightly
@pytest.mark.parametrize("example", EXAMPLES)
def test_a_corrected_version_passes_every_seed(example):
    assert failing_seeds(f"{example}_corrected", range(30)) == []


@pytest.mark.nightly
@pytest.mark.parametrize("example", EXAMPLES)
def test_a_corrected_version_passes_with_three_nodes(example):
    assert failing_seeds(f"{example}_corrected", range(3), "--nodes=3") == []
