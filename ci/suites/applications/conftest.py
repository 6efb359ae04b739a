import contextlib

import pytest

pytest.register_assert_rewrite("applications.waiting")

from applications.process import Process  # noqa: E402
from applications.reference_client import ReferenceClient  # noqa: E402
from fixtures.topics import unique_name  # noqa: E402


@pytest.fixture
def client(cluster):
    with contextlib.closing(ReferenceClient(cluster)) as client:
        yield client


@pytest.fixture
def start(cluster):
    """A function that starts a process for the rest of the test. Its log is next to those of the nodes."""
    with contextlib.ExitStack() as processes:

        def start(name: str, command: list) -> Process:
            process = Process(command, cluster.directory / unique_name(name))
            processes.callback(process.kill)
            return process

        yield start
