"""One run of a case against one system."""

import socket

from fixtures import Node
from fixtures.raw.protocol import Exchange

from .normalizer import Normalizer
from .system import System

CHANGES_METADATA = {
    "CreateTopics",
    "DeleteTopics",
    "CreatePartitions",
    "AlterConfigs",
    "IncrementalAlterConfigs",
    "CreateAcls",
    "DeleteAcls",
    "AlterUserScramCredentials",
}


class Run:
    """Collects the observations that are compared with those of the other system.

    All cases share the clusters, so the names of their topics and groups begin with a unique prefix.
    """

    def __init__(self, system: System, prefix: str, api: str | None = None, version: int | None = None):
        self.system = system
        self.prefix = prefix
        self.api = api
        self.version = version
        self.normalizer = Normalizer(system, prefix)
        self.observations: dict[str, object] = {}
        self.requests_sent = 0

        self.topic = self.name("topic")
        self.group = self.name("group")
        self.missing = self.name("missing")

    def name(self, name: str) -> str:
        return self.prefix + name

    def create_topic(self, partitions: int = 1, settings: dict[str, str] | None = None) -> None:
        self.system.create_topic(self.topic, partitions, settings)

    def send(self, node: Node | None = None, **fields) -> Exchange:
        """Sends a request of the API and version under test."""
        self.requests_sent += 1
        return self.system.send(self.api, node, self.version, **fields)

    def send_on(self, connection: socket.socket, **fields) -> Exchange:
        """Like `send`, but on a connection of the case, which need not have all rights."""
        self.requests_sent += 1
        return Exchange(connection, self.api, self.version, fields)

    def compare(self, label: str, node: Node | None = None, **fields) -> dict:
        """Sends a request of the API and version under test, and observes the response."""
        response = self.send(node, **fields).response()
        if self.api in CHANGES_METADATA:
            self.system.settle()
        return self.observe(label, response)

    def compare_effect(self, label: str, api: str, **fields) -> dict:
        """Observes the response of another API, which shows what the requests so far have done."""
        return self.observe(label, self.system.send(api, **fields).response())

    def observe(self, label: str, value):
        assert label not in self.observations, f"the label {label!r} is used twice"
        self.observations[label] = self.normalizer.normalize(value)
        return value
