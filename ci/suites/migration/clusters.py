"""Kafka clusters that differ from the usual one: old versions, and one with TLS, logins and ACLs."""

from collections.abc import Mapping

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from fixtures import TARGET, Cluster, KafkaCluster, Node, free_port, need, until
from fixtures.java import class_path, java_command
from fixtures.kafka_cluster import known_broker_count

PASSWORD = "a password, with=signs"


class ZooKeeperKafkaCluster(Cluster):
    """`count` brokers of the `version` in maven/kafka-VERSION.xml, on Java 8."""

    name = "kafka"

    def __init__(self, count: int, version: str, settings: Mapping[str, object]):
        super().__init__(count)
        need("java8")
        self.jars = class_path(f"kafka-{version}")
        self.zookeeper = Node(0, self.directory)
        zookeeper_arguments = [self.zookeeper.port, self.zookeeper.data_directory]
        self.zookeeper.command = self._java("org.apache.zookeeper.server.ZooKeeperServerMain", *zookeeper_arguments)

        for node in self.nodes:
            properties = {
                "broker.id": node.number,
                "log.dirs": node.data_directory,
                "listeners": f"PLAINTEXT://{node.address}",
                "zookeeper.connect": self.zookeeper.address,
                "zookeeper.session.timeout.ms": 6000,
                "zookeeper.connection.timeout.ms": 120_000,
                "default.replication.factor": count,
                "transaction.state.log.min.isr": 1,
                **KafkaCluster.SMALL_MACHINE_SETTINGS,
                **settings,
            }
            file = node.directory / "server.properties"
            file.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))
            node.command = self._java("kafka.Kafka", file)

    def _java(self, main_class: str, *arguments: object) -> list[str]:
        _, *rest = java_command(self.jars, main_class, *arguments, options=["-Dzookeeper.admin.enableServer=false"])
        return [str(TARGET / "conda/java8/bin/java"), *rest]

    def start(self) -> None:
        if not self.zookeeper.is_running():
            self.zookeeper.start()
        # A broker does not start while ZooKeeper has its earlier session.
        running = [node for node in self.nodes if node.is_running()]
        if running:
            until("the sessions have expired", lambda: known_broker_count(running[0]) == len(running))
        super().start()

    def kill(self) -> None:
        super().kill()
        self.zookeeper.kill()

    def leader(self) -> Node | None:
        return self.nodes[0]

    def is_ready(self) -> bool:
        return all(known_broker_count(node) == len(self.nodes) for node in self.nodes)


class SecuredKafka(KafkaCluster):
    """One broker with ACLs. Clients without a login use the usual address and may do everything. The other listeners
    use TLS 1.2 with a login or with a client certificate, or SCRAM without TLS. `certs` has their files."""

    def __init__(self, certs):
        self.certs = certs
        self.listeners = {name: f"127.0.0.1:{free_port()}" for name in ("login", "certificate", "unencrypted")}
        super().__init__(1)

    def _default_settings(self, node: Node) -> dict[str, object]:
        key_store = node.directory / "key-store.pem"
        key_store.write_text((self.certs / "server-key.pem").read_text() + (self.certs / "server.pem").read_text())
        settings = super()._default_settings(node)
        listeners = [f"{name.upper()}://{address}" for name, address in self.listeners.items()]
        protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_SSL,CERTIFICATE:SSL,UNENCRYPTED:SASL_PLAINTEXT"
        scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
        plain = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_plain="{PASSWORD}";'
        for listener in "login", "unencrypted":
            for mechanism, module in ("plain", plain), ("scram-sha-256", scram), ("scram-sha-512", scram):
                settings[f"listener.name.{listener}.{mechanism}.sasl.jaas.config"] = module
        return settings | {
            "listeners": ",".join([settings["listeners"], *listeners]),
            "listener.security.protocol.map": protocols,
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            "ssl.enabled.protocols": "TLSv1.2",
            "ssl.protocol": "TLSv1.2",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": key_store,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": self.certs / "ca.pem",
            "listener.name.certificate.ssl.client.auth": "required",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
        }


def is_fully_replicated(cluster: Cluster) -> bool:
    try:
        topics = AdminClient({"bootstrap.servers": cluster.brokers, "log_level": 0}).list_topics(timeout=10).topics
    except KafkaException:
        return False
    return all(len(it.isrs) == len(cluster.nodes) for topic in topics.values() for it in topic.partitions.values())
