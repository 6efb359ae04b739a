"""Real clients keep working while nodes and other clients fail."""

import pytest

from fixtures import need


@pytest.fixture(scope="session", autouse=True)
def tools():
    need("kcat")
