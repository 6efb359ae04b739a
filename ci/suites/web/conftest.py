"""The web UI in the system's Chromium, against real nodes."""

import contextlib
import shutil
from pathlib import Path

import pytest
from playwright.sync_api import expect, sync_playwright

from fixtures import STABLE_LEADER, SeedlogCluster, need
from fixtures.topics import unique_name
from web.ui import TIMEOUT_MS, WIDE, Ui


def pytest_addoption(parser):
    parser.addoption("--screenshots", type=Path, metavar="DIR", help="save pictures of all views in this directory")


def pytest_configure():
    expect.set_options(timeout=TIMEOUT_MS)


@pytest.fixture(scope="session")
def browser():
    need("browser")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--disable-gpu"])


@pytest.fixture
def connect(browser, request):
    """Opens a window for a node's URL. The test fails if a script throws or violates the content security policy."""
    errors = []
    with contextlib.ExitStack() as contexts:

        def connect(url: str, **options) -> Ui:
            # A zone other than UTC shows mistakes in the conversion of times.
            context = browser.new_context(base_url=url, viewport=WIDE, timezone_id="Europe/Berlin", **options)
            contexts.enter_context(context)
            page = context.new_page()
            page.set_default_timeout(TIMEOUT_MS)
            page.on("pageerror", lambda error: errors.append(error.stack or error.message))
            page.on("console", lambda message: message.type == "error" and errors.append(message.text))
            return Ui(page, request.config.getoption("screenshots"))

        yield connect
    assert [error for error in errors if not error.startswith("Failed to load resource")] == []


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(1, [STABLE_LEADER]) as cluster:
        yield cluster


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


@pytest.fixture
def ui(connect, node) -> Ui:
    return connect(f"http://{node.http_address}")


@pytest.fixture
def topic(node) -> str:
    """A new topic with three partitions."""
    name = unique_name("orders")
    node.http(f"/v1/topics/{name}", {"partitions": 3}, "PUT")
    return name
