"""The examples of docs/guides/testing.md as programs."""

import functools
import os
import sys
from pathlib import Path

from fixtures.java import class_path, compile_java, java_command
from fixtures.pages import Page
from fixtures.processes import run
from fixtures.tools import TARGET, need

HERE = Path(__file__).parent
BUILD = TARGET / "testing-guide"


def code(heading: str, language: str) -> str:
    [block] = Page("guides/testing.md").take(heading, language)
    return block.code


def saved(name: str, text: str) -> Path:
    BUILD.mkdir(parents=True, exist_ok=True)
    (BUILD / name).write_text(text)
    return BUILD / name


def pytest_command(name: str, text: str) -> list:
    return [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--config-file", os.devnull, saved(name, text)]


@functools.cache
def container_example(language: str) -> list:
    """Builds the example for this language, with downloads the first time. Returns the command that runs it."""
    text = code(language, language.lower())
    if language == "Python":
        return pytest_command("test_testcontainers.py", text)
    if language == "Java":
        classes = compile_java(class_path("testcontainers"), saved("OrdersTest.java", text))
        arguments = ["execute", "--select-class=OrdersTest", "--fail-if-no-tests"]
        return java_command(classes, "org.junit.platform.console.ConsoleLauncher", *arguments)

    need("go")
    saved("orders_test.go", text)
    for name in ["go.mod", "go.sum"]:
        saved(name, (HERE / name).read_text())
    caches = {"GOCACHE": str(TARGET / "go/cache"), "GOMODCACHE": str(TARGET / "go/modules")}
    run("go", "test", "-c", "-buildvcs=false", "-o", "orders", cwd=BUILD, env={**os.environ, **caches}, timeout=900)
    return [BUILD / "orders", "-test.timeout=2m"]
