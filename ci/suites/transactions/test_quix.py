"""Quix Streams in its exactly-once mode."""

import json

from fixtures.apps.drivers import build_quix
from fixtures.apps.waiting import eventually
from fixtures.apps.workloads import WindowedCount, WordCount, check_all, write_all
from fixtures.background import repeating
from transactions.crashes import block_commit

# With the default intervals and timeouts, the successor of a killed instance would wait for a minute.
OPTIONS = {
    "processing_guarantee": "exactly-once",
    "commit_interval": 0.5,
    "producer_extra_config": {"transaction.timeout.ms": 10_000},
    "consumer_extra_config": {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000},
}


def test_counts_are_exact_after_a_kill_and_a_restart_with_empty_state(cluster, proxy, client, start, tmp_path):
    command = [*build_quix(), cluster.brokers]
    workloads = [WordCount(client), WindowedCount(client)]

    with repeating(lambda: write_all(workloads), pause_seconds=0.05):
        first = start("quix", [*command, tmp_path / "first", json.dumps(OPTIONS)])
        eventually("the application commits", lambda: client.records_so_far("word-counts"))
        block_commit(proxy, client, "word-counts")
        first.kill()

    write_all(workloads, rounds=50)
    start("quix", [*command, tmp_path / "second", json.dumps(OPTIONS)])
    check_all(workloads)

    # Each word has made its count grow by one.
    assert len(client.records_so_far("word-counts")) == workloads[0].counts.total()
    client.check_aborted_records_are_hidden("word-counts")
