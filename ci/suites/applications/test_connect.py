"""Kafka Connect in distributed mode. A source connector copies a topic, and a sink connector prints the copy."""

from applications.failover import leader_killed_under_load
from fixtures.apps.connect import Worker, source
from fixtures.apps.waiting import eventually, eventually_equal

SINK = {
    "connector.class": "PrintingSink",
    "tasks.max": 2,
    "topics": "copied.events",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
}


def test_connectors_survive_a_killed_leader_and_the_replacement_of_all_workers(cluster, client, start):
    client.create_topic("events", partitions=4)
    workers = [Worker(cluster, start) for _ in range(2)]
    sent = []

    def write():
        for partition in range(4):
            sent.append(f"event-{len(sent)}")
            client.send("events", "key", sent[-1], partition=partition)

    def printed():
        return [line for worker in workers for line in worker.process.lines()]

    for worker in workers:
        worker.call("GET", "/health")
    workers[0].call("PUT", "/connectors/source/config", source(cluster.brokers))
    eventually("the source connector creates its topic", lambda: client.partitions("copied.events"))
    workers[1].call("PUT", "/connectors/sink/config", SINK)
    workers[0].wait_for_tasks(4, "RUNNING")
    eventually("both workers have tasks", lambda: len({task["worker_id"] for task in workers[0].tasks()}) == 2)

    with leader_killed_under_load(cluster, write, lambda: len(printed())):
        # The producer of a source connector is not idempotent, so the leader change may have caused duplicates.
        eventually_equal("the records at the sink", lambda: set(printed()), set(sent))

        for name in "source", "sink":
            workers[0].call("PUT", f"/connectors/{name}/pause")
        workers[1].wait_for_tasks(4, "PAUSED")
        for worker in workers:
            worker.process.stop()

        # A new worker finds the connectors and their offsets in the cluster, and so repeats no record.
        delivered = len(sent)
        write()
        successor = Worker(cluster, start)
        for name in "source", "sink":
            successor.call("PUT", f"/connectors/{name}/resume")
        successor.wait_for_tasks(4, "RUNNING")
        eventually_equal("the new records", lambda: sorted(successor.process.lines()), sorted(sent[delivered:]))
