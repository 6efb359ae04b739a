"""Kafka Connect in distributed mode. A source connector copies a topic, and a sink connector prints the copy."""

import json
import urllib.request
from pathlib import Path

from applications.failover import leader_killed_under_load
from applications.waiting import eventually, eventually_equal
from fixtures import free_port
from fixtures.java import class_path, compile_java, java_command

# Only the settings that have no default, and the port.
WORKER_SETTINGS = """
bootstrap.servers={brokers}
listeners={url}
group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.converters.ByteArrayConverter
value.converter=org.apache.kafka.connect.converters.ByteArrayConverter
"""

SINK = {
    "connector.class": "PrintingSink",
    "tasks.max": 2,
    "topics": "copied.events",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
}


def source(brokers: str) -> dict:
    return {
        "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
        "tasks.max": 2,
        "topics": "events",
        "source.cluster.alias": "copied",
        "source.cluster.bootstrap.servers": brokers,
        "target.cluster.bootstrap.servers": brokers,
    }


class Worker:
    def __init__(self, cluster, start):
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"

        file = cluster.directory / f"worker-{port}.properties"
        file.write_text(WORKER_SETTINGS.format(brokers=cluster.brokers, url=self.url))

        # MirrorMaker's connectors only run on their own version of Connect.
        classes = compile_java(class_path("mirror"), Path(__file__).parent / "java/PrintingSink.java")
        command = java_command(classes, "org.apache.kafka.connect.cli.ConnectDistributed", file)
        self.process = start("connect", command)

    def call(self, method: str, path: str, body: dict | None = None) -> dict:
        """Calls the REST API. Repeats the call if it fails, as it does while the workers start or rebalance."""
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)

        def attempt() -> bytes | None:
            try:
                with urllib.request.urlopen(request, timeout=120) as response:
                    return response.read() or b"{}"
            except OSError:
                return None

        return json.loads(eventually(f"{method} {path} succeeds", attempt))

    def tasks(self) -> list[dict]:
        connectors = self.call("GET", "/connectors?expand=status")
        return [task for connector in connectors.values() for task in connector["status"]["tasks"]]

    def wait_for_tasks(self, state: str) -> None:
        eventually_equal("the states of the tasks", lambda: [task["state"] for task in self.tasks()], 4 * [state])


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
    workers[0].wait_for_tasks("RUNNING")
    eventually("both workers have tasks", lambda: len({task["worker_id"] for task in workers[0].tasks()}) == 2)

    with leader_killed_under_load(cluster, write, lambda: len(printed())):
        # The producer of a source connector is not idempotent, so the leader change may have caused duplicates.
        eventually_equal("the records at the sink", lambda: set(printed()), set(sent))

        for name in "source", "sink":
            workers[0].call("PUT", f"/connectors/{name}/pause")
        workers[1].wait_for_tasks("PAUSED")
        for worker in workers:
            worker.process.stop()

        # A new worker finds the connectors and their offsets in the cluster, and so repeats no record.
        delivered = len(sent)
        write()
        successor = Worker(cluster, start)
        for name in "source", "sink":
            successor.call("PUT", f"/connectors/{name}/resume")
        successor.wait_for_tasks("RUNNING")
        eventually_equal("the new records", lambda: sorted(successor.process.lines()), sorted(sent[delivered:]))
