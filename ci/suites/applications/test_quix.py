"""Quix Streams, a stream processor for Python."""

from applications.failover import leader_killed_under_load
from fixtures.apps.drivers import build_quix
from fixtures.apps.waiting import eventually
from fixtures.apps.workloads import WindowedCount, WordCount, check_all, write_all


def test_results_are_exact_after_a_killed_leader_and_a_restart_with_empty_state(cluster, client, start, tmp_path):
    command = [*build_quix(), cluster.brokers]
    workloads = [WordCount(client), WindowedCount(client)]

    def progress():
        return len(client.records_so_far("word-counts"))

    write_all(workloads, rounds=200)
    first = start("quix", [*command, tmp_path / "first"])
    eventually("the application has started", progress)

    with leader_killed_under_load(cluster, lambda: write_all(workloads), progress):
        check_all(workloads)
        first.stop()

        # The new instance has to restore all stores from their changelog topics.
        start("quix", [*command, tmp_path / "second"])
        write_all(workloads, rounds=50)
        check_all(workloads)
