"""A worker of Kafka Connect in distributed mode."""

import json
import urllib.request
from pathlib import Path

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


def source(brokers: str) -> dict:
    """A connector that copies the topic `events` to `copied.events`."""
    return {
        "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
        "tasks.max": 2,
        "topics": "events",
        "source.cluster.alias": "copied",
        "source.cluster.bootstrap.servers": brokers,
        "target.cluster.bootstrap.servers": brokers,
    }


class Worker:
    def __init__(self, cluster, start, more_settings: str = ""):
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"

        file = cluster.directory / f"worker-{port}.properties"
        file.write_text(WORKER_SETTINGS.format(brokers=cluster.brokers, url=self.url) + more_settings)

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

    def wait_for_tasks(self, count: int, state: str) -> None:
        eventually_equal("the states of the tasks", lambda: [task["state"] for task in self.tasks()], count * [state])
