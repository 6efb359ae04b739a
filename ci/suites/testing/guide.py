"""The examples of docs/guides/testing.md and of examples/testcontainers as programs."""

import functools
import os
import sys
from pathlib import Path

from fixtures.java import class_path, compile_java, java_command
from fixtures.pages import Page
from fixtures.processes import run
from fixtures.tools import ROOT, TARGET, need

EXAMPLES = ROOT / "examples/testcontainers"
BUILD = TARGET / "testing-guide"


def code(heading: str, language: str) -> str:
    [block] = Page("guides/testing.md").take(heading, language)
    return block.code


def saved(name: str, text: str) -> Path:
    BUILD.mkdir(parents=True, exist_ok=True)
    (BUILD / name).write_text(text)
    return BUILD / name


def pytest_command(file: Path) -> list:
    return [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--config-file", os.devnull, file]


@functools.cache
def container_example(language: str) -> list:
    """Builds the example for this language, with downloads the first time. Returns the command that runs it."""
    if language == "Python":
        return pytest_command(EXAMPLES / "test_orders.py")
    if language == "Java":
        classes = compile_java(class_path("testcontainers"), EXAMPLES / "OrdersTest.java")
        arguments = ["execute", "--select-class=OrdersTest", "--fail-if-no-tests"]
        return java_command(classes, "org.junit.platform.console.ConsoleLauncher", *arguments)

    need("go")
    caches = {"GOCACHE": str(TARGET / "go/cache"), "GOMODCACHE": str(TARGET / "go/modules")}
    program = BUILD / "orders"
    run("go", "test", "-c", "-buildvcs=false", "-o", program, cwd=EXAMPLES, env={**os.environ, **caches}, timeout=900)
    return [program, "-test.timeout=2m"]
