"""Background work whose failure ends the test at once, instead of after hours."""

import contextlib
import math
import time
from collections.abc import Callable
from concurrent.futures import Future

from fixtures import until
from fixtures.background import repeating


class Supervisor:
    """While the test waits in `until` or `sleep`, they raise the exception of any repeated action."""

    def __init__(self):
        self.outcomes: list[Future] = []

    @contextlib.contextmanager
    def repeating(self, action: Callable[[], object], pause_seconds: float):
        with repeating(action, pause_seconds) as outcome:
            self.outcomes.append(outcome)
            yield

    def until(self, what: str, condition: Callable[[], object], seconds: float, interval: float = 0.2):
        def checked_condition():
            for outcome in self.outcomes:
                if outcome.done():
                    outcome.result()
            return condition()

        return until(what, checked_condition, seconds, interval)

    def sleep(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.until("the time has passed", lambda: time.monotonic() >= end, math.inf)
