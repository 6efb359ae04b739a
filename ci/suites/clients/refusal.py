"""An expectation that fits the exceptions of all libraries."""

import contextlib
import re
import time

import pytest

from fixtures.libraries.common import SECONDS_MAX


@contextlib.contextmanager
def refused(pattern: str):
    """Expects an exception whose type or message matches."""
    deadline = time.monotonic() + SECONDS_MAX
    with pytest.raises(Exception) as raised:
        yield

    assert re.search(pattern, repr(raised.value)), repr(raised.value)
    assert time.monotonic() < deadline, "the client retried until its timeout, so it did not understand the refusal"
