"""Killing the leader under load."""

import contextlib
from collections.abc import Callable

from fixtures import Cluster
from fixtures.apps.waiting import eventually, wait_for_growth
from fixtures.background import repeating

WRITE_INTERVAL = 0.25


@contextlib.contextmanager
def leader_killed_under_load(cluster: Cluster, write: Callable[[], None], progress: Callable[[], int]):
    """Calls `write` repeatedly, and kills the leader as soon as the application's `progress` grows.

    The body of the `with` statement runs when the writes have ended. Some of them began after the kill, and the old
    leader stays dead until the body ends. So a body that sees all results has seen the application use the new leader.
    """
    try:
        with repeating(write, WRITE_INTERVAL):
            wait_for_growth("the application is at work", progress)
            cluster.wait_until_ready().kill()
            eventually("another node leads", cluster.leader)
            wait_for_growth("the application continues without the old leader", progress)

        write()
        yield
    finally:
        cluster.start()
