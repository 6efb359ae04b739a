"""Waiting for applications, whose default settings include intervals of up to a minute."""

from collections.abc import Callable

from fixtures import until

PATIENCE = 300


def eventually(what: str, condition: Callable[[], object]):
    return until(what, condition, PATIENCE, interval=0.5)


def eventually_equal(what: str, actual: Callable[[], object], expected: object) -> None:
    """Waits until `actual` returns `expected`. A failure shows the difference."""
    try:
        eventually(what, lambda: actual() == expected)
    except TimeoutError:
        assert actual() == expected, what


def wait_for_growth(what: str, count: Callable[[], int]) -> None:
    before = count()
    eventually(what, lambda: count() > before)
