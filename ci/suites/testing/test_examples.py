"""The applications of examples/chaos: a sweep finds each mistake, and no seed fails a corrected version."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from fixtures.tools import ROOT
from testing.dev import run_dev, run_printed_command

# With the options that the README of the examples gives.
EXAMPLES = {
    "producer": [],
    "pipeline": [],
    "sender": ["--faults=default,outage,refused-write"],
    "consumer": [],
    "batcher": [],
    "worker": ["--faults=default,kill-command"],
    "copier": [],
}
# The applications mostly wait.
CONCURRENT_RUNS = 6


def sweep(example, version, seeds, *options):
    program = ROOT / f"examples/chaos/{example}_{version}.py"
    options = ["--chaos", f"--seeds={seeds}", "--output=json", *EXAMPLES[example], *options]
    result = run_dev(*options, "--", sys.executable, program)
    assert result.stdout, result.stderr
    return json.loads(result.stdout), result.stderr


def check_passes(example, ranges, *options):
    with ThreadPoolExecutor(CONCURRENT_RUNS) as pool:
        for report, log in pool.map(lambda seeds: sweep(example, "corrected", seeds, *options), ranges):
            assert report["result"] == "passed", f"{report}\n{log}"


def test_the_sweep_that_the_readme_shows():
    report, log = sweep("producer", "faulty", "0..20")
    assert "FAILED: found " in log
    assert [fault.split(":")[0] for fault in report["faults"]] == ["lost-response"]


@pytest.mark.nightly
@pytest.mark.parametrize("example", EXAMPLES)
def test_a_sweep_finds_the_mistake_and_a_command_that_repeats_it(example):
    report, log = sweep(example, "faulty", "0..20")
    while report["result"] == "not-shrunk":
        print(f"{example}: seed {report['seed']} fails again in {report['failures']} of {report['runs']} runs")
        report, log = sweep(example, "faulty", f"{report['seed'] + 1}..20")
    assert "FAILED: found " in log and report["result"] == "shrunk", f"{report}\n{log}"

    repeats = sum("FAILED: found " in run_printed_command(report["command"]).stderr for _ in range(10))
    print(f"{example}: seed {report['seed']} shrinks to {report['faults']}, which fail in {repeats} of 10 runs")
    # Heartbeats follow the clock, so a busy machine moves their faults to other records.
    assert repeats >= 5


@pytest.mark.nightly
@pytest.mark.parametrize("example", EXAMPLES)
def test_a_corrected_version_passes_30_seeds(example):
    check_passes(example, [f"{first}..{first + 5}" for first in range(0, 30, 5)])


@pytest.mark.nightly
@pytest.mark.parametrize("example", EXAMPLES)
def test_a_corrected_version_passes_with_three_nodes(example):
    check_passes(example, ["0..3"], "--nodes=3")
