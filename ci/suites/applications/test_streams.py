"""Kafka Streams, with its default settings. Most of the time goes into waiting for its commit interval of 30 s."""

from pathlib import Path

from applications.failover import leader_killed_under_load
from fixtures.apps.waiting import eventually
from fixtures.apps.workloads import ForeignKeyJoin, VersionedJoin, WindowedCount, WordCount, check_all, write_all
from fixtures.java import class_path, compile_java, java_command

SOURCE = Path(__file__).parent / "java/StreamsApplication.java"


def test_results_are_exact_after_a_killed_leader_and_a_restart_with_empty_state(cluster, client, start, tmp_path):
    """At-least-once processing counts a record twice only if a task fails, and a leader change must not cause that."""
    workloads = [kind(client) for kind in (VersionedJoin, WordCount, WindowedCount, ForeignKeyJoin)]
    command = java_command(compile_java(class_path("kafka"), SOURCE), "StreamsApplication", cluster.brokers)

    def progress():
        return len(client.records_so_far("word-counts"))

    write_all(workloads, rounds=200)
    first = start("streams", [*command, tmp_path / "first"])
    eventually("the application has started", progress)

    with leader_killed_under_load(cluster, lambda: write_all(workloads), progress):
        check_all(workloads)
        first.stop()

        # The new instance has to restore all stores from their changelog topics.
        start("streams", [*command, tmp_path / "second"])
        write_all(workloads, rounds=50)
        check_all(workloads)

    eventually("Streams purges processed records", lambda: all(client.start_offsets("shop-words-repartition").values()))
