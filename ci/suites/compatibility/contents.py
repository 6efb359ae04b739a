"""What a client sees of a cluster, in a form that can be stored as JSON."""

import hashlib
import json

from confluent_kafka import OFFSET_BEGINNING, Consumer, ConsumerGroupTopicPartitions, KafkaError, TopicPartition
from confluent_kafka import admin as kafka

from fixtures import SeedlogCluster
from fixtures.libraries import confluent
from fixtures.share_groups import describe

SECONDS_MAX = 60


def as_root(cluster: SeedlogCluster) -> dict:
    """The settings of a client with the certificate `root`."""
    files = (str(cluster.certs / name) for name in ("ca.pem", "root-client.pem", "root-client-key.pem"))
    return {"bootstrap.servers": cluster.brokers, "log_level": 0} | confluent.tls(*files)


def contents(cluster: SeedlogCluster) -> dict:
    admin = kafka.AdminClient(as_root(cluster))
    topics = admin.list_topics(timeout=SECONDS_MAX).topics
    groups = [group.group_id for group in admin.list_consumer_groups().result().valid]
    partitions = [TopicPartition(name, number) for name in topics for number in topics[name].partitions]
    return {
        "records": {label(each): summary(committed_records(as_root(cluster), each)) for each in partitions},
        "settings": {name: settings(admin, name, kafka.ConfigSource.DYNAMIC_TOPIC_CONFIG) for name in topics},
        "defaults": {name: settings(admin, name, kafka.ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG) for name in topics},
        "groups": {name: committed_offsets(admin, name) for name in groups},
        "users": sorted(admin.describe_user_scram_credentials().result()),
        "acls": acls(admin),
        "quotas": quotas(cluster),
        "replication_factors": {name: replication_factor(cluster, name) for name in topics},
        "share_groups": share_groups(cluster),
        "erasure_delay_ms": erasure_delay_ms(cluster),
    }


def label(partition: TopicPartition) -> str:
    return f"{partition.topic}/{partition.partition}"


def committed_records(connection: dict, partition: TopicPartition) -> list:
    options = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    records = []
    with Consumer(connection | options | {"isolation.level": "read_committed"}) as consumer:
        consumer.assign([TopicPartition(partition.topic, partition.partition, OFFSET_BEGINNING)])
        while (message := consumer.poll(SECONDS_MAX)) is not None and not message.error():
            records.append(message)

    assert message is not None, f"no response for {label(partition)}"
    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
    return records


def summary(records: list) -> str:
    if not records:
        return "empty"
    fields = [(each.offset(), each.timestamp(), each.key(), each.value(), each.headers()) for each in records]
    digest = hashlib.sha256(repr(fields).encode()).hexdigest()[:16]
    return f"{len(records)} records from offset {records[0].offset()} to {records[-1].offset()}, SHA-256 {digest}"


def settings(admin: kafka.AdminClient, topic: str, source: kafka.ConfigSource) -> dict[str, str]:
    [response] = admin.describe_configs([kafka.ConfigResource("topic", topic)]).values()
    return {name: entry.value for name, entry in response.result().items() if entry.source == source.value}


def committed_offsets(admin: kafka.AdminClient, group: str) -> dict[str, int]:
    response = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result()
    return {label(each): each.offset for each in response.topic_partitions}


def acls(admin: kafka.AdminClient) -> list[str]:
    everything = kafka.AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")
    return sorted(
        f"{acl.principal} {acl.operation.name} {acl.restype.name} {acl.resource_pattern_type.name} {acl.name}"
        for acl in admin.describe_acls(everything).result()
    )


def quotas(cluster: SeedlogCluster) -> list[dict]:
    fields = ["user", "client_id", "producer_byte_rate", "consumer_byte_rate"]
    listed = json.loads(cluster.seedlog("quota", "list", "--output=json"))["quotas"]
    return [{field: quota[field] for field in fields} for quota in listed]


def replication_factor(cluster: SeedlogCluster, topic: str) -> int | None:
    return json.loads(cluster.seedlog("topic", "describe", topic, "--output=json"))["declared_replication_factor"]


def share_groups(cluster: SeedlogCluster) -> dict[str, dict]:
    listed = json.loads(cluster.seedlog("group", "list", "--output=json"))["groups"]
    described = [describe(cluster, group["name"]) for group in listed if group["protocol"] == "share"]
    counters = ["settings", "redelivered_records", "given_up_records"]
    return {it["name"]: {"lag": it["lag"]} | {name: it["share"][name] for name in counters} for it in described}


def erasure_delay_ms(cluster: SeedlogCluster) -> int | None:
    """None below level 7, where the command fails."""
    result = cluster.try_seedlog("cluster", "erasure", "--output=json")
    return None if result.returncode else json.loads(result.stdout)["delay_ms"]
