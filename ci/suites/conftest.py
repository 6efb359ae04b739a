"""Options, fixtures and rules that apply to all suites."""

import os
import signal

import pytest

pytest.register_assert_rewrite("fixtures")

from fixtures import STABLE_LEADER, KafkaCluster, SeedlogCluster  # noqa: E402


def pytest_addoption(parser):
    parser.addoption(
        "--broker", choices=["seedlog", "kafka"], default="seedlog", help="what the fixture `cluster` starts"
    )


def pytest_configure():
    # A step that reaches its time limit gets SIGTERM. Treat it like Ctrl-C, so that the fixtures clean up.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # No test may reach the cluster of a developer's connection profile.
    os.environ["SEEDLOG_PROFILE"] = "none"


def fail_if_skipped(report):
    if report.skipped:
        report.outcome = "failed"
        report.longrepr = f"no test may be skipped or expected to fail: {report.longrepr}"
        vars(report).pop("wasxfail", None)
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    return fail_if_skipped((yield))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    return fail_if_skipped((yield))


@pytest.fixture(scope="module")
def cluster(request):
    """Three nodes, shared by the tests of a file. A test that kills a node must start it again."""
    is_kafka = request.config.getoption("broker") == "kafka"
    with KafkaCluster(3) if is_kafka else SeedlogCluster(3, [STABLE_LEADER]) as running:
        yield running
