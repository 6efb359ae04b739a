"""The examples of the guide that need no Docker, and the builds for test_containers.py."""

import os

import pytest

from fixtures.processes import run
from testing.guide import code, container_example, pytest_command


def test_the_pytest_examples_pass(tmp_path):
    text = code("pytest without Docker", "python") + code("Sweep seeds, and trigger one fault", "python")
    (tmp_path / "seedlog").symlink_to(os.environ["SEEDLOG"])
    output = run(*pytest_command("test_fixture.py", text), env={**os.environ, "PATH": str(tmp_path)})
    assert "7 passed" in output


@pytest.mark.nightly
@pytest.mark.parametrize("language", ["Java", "Go"])
def test_an_example_compiles(language):
    assert container_example(language)
