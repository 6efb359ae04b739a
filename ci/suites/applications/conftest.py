import contextlib

import pytest

from fixtures.apps.reference_client import ReferenceClient


@pytest.fixture
def client(cluster):
    with contextlib.closing(ReferenceClient(cluster)) as client:
        yield client
