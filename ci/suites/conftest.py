"""Options, fixtures and rules that apply to all suites."""

import contextlib
import os
import signal

import pytest

pytest.register_assert_rewrite("fixtures")

from fixtures import STABLE_LEADER, KafkaCluster, SeedlogCluster, need, run  # noqa: E402
from fixtures.apps.process import Process  # noqa: E402
from fixtures.topics import unique_name  # noqa: E402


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


@pytest.fixture
def start(cluster):
    """A function that starts a process for the rest of the test. Its log is next to those of the nodes."""
    with contextlib.ExitStack() as processes:

        def start(name: str, command: list) -> Process:
            process = Process(command, cluster.directory / unique_name(name))
            processes.callback(process.kill)
            return process

        yield start


@pytest.fixture
def private_network():
    """Runs the test, with the threads and processes that it starts, in a new network namespace. Requires root."""
    need("network")
    with open("/proc/thread-self/ns/net") as original:
        os.unshare(os.CLONE_NEWNET)
        try:
            run("ip", "link", "set", "lo", "up")
            yield
        finally:
            os.setns(original, os.CLONE_NEWNET)
