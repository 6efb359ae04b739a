"""Runs each case against Kafka and against seedlog."""

import itertools
import json
from pathlib import Path

import pytest

from . import cases  # noqa: F401 (the import registers the cases)
from .comparison import Difference, IntendedDifferences
from .registry import API_CASES, TOOL_CASES, Case
from .run import Run
from .tool_run import ToolRun

PREFIXES = (f"case{number:04}-" for number in itertools.count(1))


@pytest.fixture(scope="module")
def unfinished_cases():
    return {case.name for case in API_CASES + TOOL_CASES}


@pytest.fixture(scope="module")
def intended(unfinished_cases):
    """The intended differences. After the last case, it fails if one of them has gone."""
    differences = IntendedDifferences(Path(__file__).with_name("differences.toml").read_text())
    yield differences

    fail_if_any("differences.toml lists differences that have gone", differences.gone(unfinished_cases))


def fail_if_any(heading: str, findings: list) -> None:
    if findings:
        pytest.fail("\n  ".join([f"{heading}:", *map(str, findings)]), pytrace=False)


def run_on_both(case: Case, kafka: Run, seedlog: Run, intended: IntendedDifferences) -> list[Difference]:
    for run in (kafka, seedlog):
        if case.secured:
            run.system.delete_all_acls()
        case.function(run)
        assert run.requests_sent and run.observations, f"the case does not test {case.subject}"

        with (run.system.cluster.directory / "observations.jsonl").open("a") as file:
            entry = {"case": case.name, "version": run.version, "observations": run.observations}
            print(json.dumps(entry, default=repr), file=file)

    return intended.unintended(case.name, kafka.observations, seedlog.observations)


def parameter(case: Case):
    marks = [] if case.short else [pytest.mark.nightly]
    if case.secured:
        marks.append(pytest.mark.secured)
    return pytest.param(case, id=case.name, marks=marks)


def test_each_announced_api_has_cases_for_its_lowest_and_highest_version(common_versions):
    assert {case.subject for case in API_CASES if case.short} == set(common_versions)

    for api, common in common_versions.items():
        tested = {version for case in API_CASES if case.subject == api for version in case.versions(common)}
        assert {common[0], common[-1]} <= tested, api


@pytest.mark.secured
def test_each_announced_api_is_compared_with_kafkas_authorizer(secured_systems):
    compared = {case.subject for case in API_CASES if case.compares_rights}
    assert compared == set(secured_systems[0].versions) - {"SaslHandshake", "SaslAuthenticate"}


@pytest.mark.parametrize("case", [parameter(case) for case in API_CASES])
def test_api(case, systems, intended, unfinished_cases):
    findings = []
    for version in case.versions(systems[0].versions[case.subject]):
        prefix = next(PREFIXES)
        runs = [Run(system, prefix, case.subject, version) for system in systems]
        findings += [f"version {version}: {difference}" for difference in run_on_both(case, *runs, intended)]

    unfinished_cases.remove(case.name)
    fail_if_any("the responses differ", findings)


@pytest.mark.parametrize("case", [parameter(case) for case in TOOL_CASES])
def test_tool(case, systems, tool_runner, intended, unfinished_cases):
    prefix = next(PREFIXES)
    runs = [ToolRun(system, prefix, case.subject, tool_runner) for system in systems]
    findings = run_on_both(case, *runs, intended)

    unfinished_cases.remove(case.name)
    fail_if_any("the output differs", findings)
