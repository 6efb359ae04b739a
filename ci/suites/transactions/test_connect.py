"""A source connector of Kafka Connect with exactly-once support."""

from fixtures.apps.connect import Worker, source
from fixtures.apps.waiting import eventually, wait_for_growth
from fixtures.pipelines.events import Events
from transactions.crashes import block_commit

# By default, the tasks of a dead worker wait five minutes for its return.
WORKER_SETTINGS = """
exactly.once.source.support=enabled
scheduled.rebalance.max.delay.ms=0
"""

EXACTLY_ONCE = {
    "exactly.once.support": "required",
    "source.consumer.isolation.level": "read_committed",
    "transaction.boundary": "interval",
    "transaction.boundary.interval.ms": 500,
    # A new worker first reads the topic of offsets to its end, and so waits for the transactions of a dead one.
    "producer.override.transaction.timeout.ms": 10_000,
}


def test_a_source_connector_copies_each_record_once_through_a_killed_worker(cluster, proxy, client, start):
    events = Events(client)
    first = Worker(cluster, start, WORKER_SETTINGS)
    first.call("PUT", "/connectors/source/config", source(cluster.brokers) | EXACTLY_ONCE)
    first.wait_for_tasks(2, "RUNNING")

    def count_copies() -> int:
        return len(client.records_so_far("copied.events"))

    with events.flowing():
        eventually("the connector commits", count_copies)
        block_commit(proxy, client, "copied.events")
        first.process.kill()

        ends = client.end_offsets("copied.events")
        Worker(cluster, start, WORKER_SETTINGS)
        eventually("the new worker writes", lambda: client.end_offsets("copied.events") != ends)
        wait_for_growth("the new worker commits", count_copies)

    events.check_copied_once("copied.events")
