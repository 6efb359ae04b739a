"""The examples of the guide that need no Docker, and the builds for test_containers.py."""

import os

import pytest

from fixtures.processes import run
from fixtures.tools import ROOT
from testing.guide import code, container_example, pytest_command, saved


def test_the_pytest_examples_pass(tmp_path):
    text = code("pytest", "python") + code("Trigger a fault", "python")
    (tmp_path / "seedlog").symlink_to(os.environ["SEEDLOG"])
    environment = os.environ | {"PATH": str(tmp_path), "PYTHONPATH": str(ROOT / "deploy/python")}
    output = run(*pytest_command(saved("test_fixture.py", text)), "-p", "seedlog.pytest_plugin", env=environment)
    assert "2 passed" in output


@pytest.mark.nightly
@pytest.mark.parametrize("language", ["Java", "Go"])
def test_an_example_compiles(language):
    assert container_example(language)
