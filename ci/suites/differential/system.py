"""One of the two clusters under comparison."""

import itertools
import socket

from fixtures import Cluster, KafkaCluster, Node, until
from fixtures.raw.protocol import Exchange, connect, succeeded, version_ranges

TOPIC_RESOURCE = 2
TRANSACTION_KEY = 1
TRANSACTION_COORDINATOR_APIS = {
    "InitProducerId",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "EndTxn",
    "DescribeTransactions",
    "ListTransactions",
}
BARRIER_TOPIC = "case0-barrier"


def announced_versions(cluster: Cluster) -> dict[str, range]:
    connection = connect(cluster.nodes[0], cluster.tls_context())
    return version_ranges(Exchange(connection, "ApiVersions", 0, {}).response())


def versions_in_common(kafka_cluster: Cluster, seedlog_cluster: Cluster) -> dict[str, range]:
    """For each API that seedlog announces, the versions that Kafka announces as well."""
    kafka = announced_versions(kafka_cluster)
    return {
        api: range(max(versions.start, kafka[api].start), min(versions.stop, kafka[api].stop))
        for api, versions in announced_versions(seedlog_cluster).items()
    }


class System:
    """A cluster in which one node, `leader`, coordinates all groups and leads the topics of `create_topic`.

    That is always true of seedlog. Kafka is set up likewise, so that a request can name any set of partitions.
    One node, which may be another, coordinates all transactions. `follower` has none of these roles.
    `versions` has the versions of each API that both systems announce.
    """

    def __init__(self, cluster: Cluster, versions: dict[str, range]):
        self.cluster = cluster
        self.versions = versions
        self.barrier_values = itertools.count(1)

        metadata = self.call("Metadata", cluster.nodes[0], topics=[])
        nodes_by_port = {node.port: node for node in cluster.nodes}
        self.nodes = {broker["node_id"]: nodes_by_port[broker["port"]] for broker in metadata["brokers"]}
        self.cluster_id = metadata["cluster_id"]

        # Kafka creates its internal topics and reserves producer ids only on demand.
        self.leader_id = self.retry("FindCoordinator", cluster.nodes[0], key="any")["node_id"]
        self.leader = self.nodes[self.leader_id]
        found = self.retry("FindCoordinator", self.leader, key="any", key_type=TRANSACTION_KEY)
        self.transaction_coordinator = self.nodes[found["node_id"]]
        self.retry("OffsetFetch", self.leader, group_id="any", topics=None)
        for node in cluster.nodes:
            self.retry("InitProducerId", node, transactional_id=None)
        self.retry("ListTransactions", self.transaction_coordinator)

        self.create_topic(BARRIER_TOPIC)

    @property
    def follower(self) -> Node:
        return next(node for node in self.cluster.nodes if node not in (self.leader, self.transaction_coordinator))

    def connect(self, node: Node) -> socket.socket:
        """Opens a connection that has all rights."""
        return connect(node)

    def tool_options(self) -> list[str]:
        """The options with which Kafka's command-line tools connect."""
        return ["--bootstrap-server", self.cluster.brokers]

    def send(self, api: str, node: Node | None = None, version: int | None = None, **fields) -> Exchange:
        """Sends a request on a new connection, by default to the node in charge and in the highest common version."""
        if node is None:
            node = self.transaction_coordinator if api in TRANSACTION_COORDINATOR_APIS else self.leader
        if version is None:
            version = self.versions[api][-1]
        return Exchange(self.connect(node), api, version, fields)

    def call(self, api: str, node: Node | None = None, **fields) -> dict:
        """Returns the response to a request that must succeed."""
        response = self.send(api, node, **fields).response()
        assert succeeded(response), f"{api} failed on {self.cluster.name}: {response}"
        return response

    def retry(self, api: str, node: Node | None = None, **fields) -> dict:
        """Repeats a request until it succeeds."""

        def attempt() -> dict | None:
            response = self.send(api, node, **fields).response()
            return response if succeeded(response) else None

        return until(f"{api} succeeds on {self.cluster.name}", attempt, seconds=120, interval=0.02)

    def create_topic(self, name: str, partitions: int = 1, settings: dict[str, str] | None = None) -> None:
        configs = [{"name": setting, "value": value} for setting, value in (settings or {}).items()]
        topic = {"name": name, "num_partitions": partitions, "replication_factor": -1, "configs": configs}

        if isinstance(self.cluster, KafkaCluster):
            replicas = [self.leader_id, *(self.nodes.keys() - {self.leader_id})]
            topic["num_partitions"] = -1
            topic["assignments"] = [{"partition_index": index, "broker_ids": replicas} for index in range(partitions)]

        self.call("CreateTopics", topics=[topic])
        self.settle()

    def settle(self) -> None:
        """Waits until every node has applied all earlier changes of topics, settings, users and ACLs.

        A Kafka broker reports a batch of changes before it applies them to its partitions. It has finished with the
        batch of the first barrier when it reports the second one.
        """
        self.pass_barrier()
        self.pass_barrier()

    def pass_barrier(self) -> None:
        """Makes a change and waits until all nodes report it. They then report all earlier changes as well."""
        resource = {"resource_type": TOPIC_RESOURCE, "resource_name": BARRIER_TOPIC}
        value = str(next(self.barrier_values))
        self.call("AlterConfigs", resources=[resource | {"configs": [{"name": "retention.bytes", "value": value}]}])

        def has_passed(node: Node) -> bool:
            query = resource | {"configuration_keys": ["retention.bytes"]}
            response = self.retry("DescribeConfigs", node, resources=[query])
            return response["results"][0]["configs"][0]["value"] == value

        until("all nodes have the latest metadata", lambda: all(map(has_passed, self.cluster.nodes)), interval=0.01)
