"""The rights that requests about topics and their records need."""

import itertools

from fixtures import until
from fixtures.raw.acls import on_cluster, on_topic
from fixtures.raw.batches import batch
from fixtures.raw.fields import metadata_request, position
from fixtures.raw.protocol import succeeded

from ..logs import (
    EARLIEST,
    LATEST,
    UNKNOWN_TOPIC_ID,
    append,
    config_entries,
    delete_records_request,
    delete_topic,
    delete_topics_request,
    fetch_request,
    list_offsets_request,
    offset_at,
    overrides,
    produce_request,
    topic_id,
    topic_resource,
)
from ..registry import case, rights_case
from ..rights import compare_rights
from ..secured import SPARE_USERS, USER


def partition_count(run) -> int:
    """A topic that does not exist has 0 partitions."""
    run.system.pass_barrier()
    return len(run.system.send("Metadata", **metadata_request(run.topic)).response()["topics"][0]["partitions"])


def delete_if_created(run) -> bool:
    was_created = partition_count(run) > 0
    if was_created:
        delete_topic(run)
    return was_created


def create_if_deleted(run) -> bool:
    was_deleted = partition_count(run) == 0
    if was_deleted:
        run.create_topic()
    return was_deleted


def missing_topic_case(api: str, operation: str, request, **options) -> None:
    """Only some users may learn that a topic does not exist. `request` is a function of the topic's name."""

    @rights_case(api, **options)
    def rights_on_a_missing_topic(run):
        compare_rights(run, [on_topic(operation, run.missing)], request(run.missing), fails=True)


def partitions_request(topic: str, count: int = 2) -> dict:
    return {"topics": [{"name": topic, "count": count}]}


def describe_settings_request(topic: str) -> dict:
    return {"resources": [topic_resource(topic, configuration_keys=["retention.bytes"])]}


def alter_settings_request(topic: str, value: int = 1000) -> dict:
    return {"resources": [topic_resource(topic, configs=config_entries({"retention.bytes": str(value)}))]}


def producers_request(topic: str) -> dict:
    return {"topics": [{"name": topic, "partition_indexes": [0]}]}


def fetch_by_name_request(topic: str) -> dict:
    return {"topics": [{"topic": topic, "partitions": [position()]}]}


def create_request(topic: str) -> dict:
    return {"topics": [{"name": topic, "num_partitions": 1, "replication_factor": 1}]}


missing_topic_case("Produce", "WRITE", lambda topic: produce_request(topic, batch()), first_version=3)
missing_topic_case("Fetch", "READ", fetch_by_name_request, last_version=12)
missing_topic_case("ListOffsets", "DESCRIBE", lambda topic: list_offsets_request(topic, LATEST))
missing_topic_case("Metadata", "DESCRIBE", metadata_request, first_version=4)
missing_topic_case("DeleteTopics", "DELETE", delete_topics_request)
missing_topic_case("DeleteRecords", "DELETE", lambda topic: delete_records_request(topic, 0))
missing_topic_case("CreatePartitions", "ALTER", partitions_request)
missing_topic_case("DescribeConfigs", "DESCRIBE_CONFIGS", describe_settings_request)
missing_topic_case("AlterConfigs", "ALTER_CONFIGS", alter_settings_request)
missing_topic_case("IncrementalAlterConfigs", "ALTER_CONFIGS", alter_settings_request)
missing_topic_case("DescribeProducers", "READ", producers_request)


@rights_case("Produce", first_version=3, short=True)
def rights_to_write(run):
    run.create_topic()
    request = produce_request(run.topic, batch())
    compare_rights(run, [on_topic("WRITE", run.topic)], request, lambda: offset_at(run, LATEST))


@case("Produce", first_version=3, secured=True)
def principals_and_open_connections(run):
    other = run.name("other")
    run.create_topic()
    run.system.create_topic(other)
    request = produce_request(run.topic, batch())
    request["topic_data"] += produce_request(other, batch())["topic_data"]

    principals = {"user": USER, "other user": SPARE_USERS[0], "all": "*", "pattern": "a*", "certificate": f"CN={USER}"}
    with run.system.connect_as(USER) as connection:
        for label, principal in principals.items():
            run.system.delete_all_acls()
            run.system.create_acls(on_topic("WRITE", run.topic).of(principal))
            run.observe(label, run.send_on(connection, **request).receive())


@rights_case("Fetch", short=True)
def rights_to_read(run):
    run.create_topic()
    append(run, batch())
    compare_rights(run, [on_topic("READ", run.topic)], fetch_request(run, position()))


@rights_case("Fetch", first_version=13)
def rights_to_read_an_unknown_id(run):
    compare_rights(run, [], {"topics": [{"topic_id": UNKNOWN_TOPIC_ID, "partitions": [position()]}]}, fails=True)


@rights_case("ListOffsets")
def rights_to_list_offsets(run):
    run.create_topic()
    compare_rights(run, [on_topic("DESCRIBE", run.topic)], list_offsets_request(run.topic, LATEST))


@rights_case("Metadata")
def rights_to_describe(run):
    run.create_topic()
    request = metadata_request(run.topic) | {"include_topic_authorized_operations": True}
    compare_rights(run, [on_topic("DESCRIBE", run.topic)], request)


@rights_case("Metadata", first_version=12)
def rights_to_describe_by_id(run):
    run.create_topic()
    compare_rights(run, [on_topic("DESCRIBE", run.topic)], {"topics": [{"name": None, "topic_id": topic_id(run)}]})


@rights_case("Metadata", first_version=1)
def rights_to_list(run):
    run.create_topic()
    compare_rights(run, [on_topic("DESCRIBE", run.topic)], {"topics": None})


@case("Metadata", secured=True)
def rights_to_create_on_first_use(run):
    def ask_for_topic():
        return run.send_on(run.system.connect_as(USER), **metadata_request(run.topic, create=True)).response()

    insufficient = {
        "read": [on_topic("READ", run.topic)],
        "write": [on_topic("WRITE", run.topic)],
        "create": [on_topic("CREATE", run.topic)],
        "all on the cluster": [on_cluster("ALL")],
    }
    sufficient = {
        "describe and create": [on_topic("DESCRIBE", run.topic), on_topic("CREATE", run.topic)],
        "describe, and create on the cluster": [on_topic("DESCRIBE", run.topic), on_cluster("CREATE")],
    }
    for label, rights in (insufficient | sufficient).items():
        run.system.delete_all_acls()
        run.system.create_acls(*(right.of(USER) for right in rights))
        if label in sufficient:
            # Kafka answers before it has created the topic.
            until("the topic is created", lambda: succeeded(ask_for_topic()))
        run.observe(label, ask_for_topic())
        run.observe(f"{label}, effect", delete_if_created(run))


@rights_case("CreateTopics")
def rights_to_create(run):
    compare_rights(run, [on_topic("CREATE", run.topic)], create_request(run.topic), lambda: delete_if_created(run))


@rights_case("CreateTopics")
def rights_to_create_an_existing_topic(run):
    run.create_topic()
    compare_rights(run, [on_topic("CREATE", run.topic)], create_request(run.topic), fails=True)


@rights_case("DeleteTopics")
def rights_to_delete(run):
    run.create_topic()
    request = delete_topics_request(run.topic)
    compare_rights(run, [on_topic("DELETE", run.topic)], request, lambda: create_if_deleted(run))


@rights_case("DeleteTopics", first_version=6)
def rights_to_delete_by_id(run):
    def request():
        return {"topics": [{"name": None, "topic_id": topic_id(run)}]}

    run.create_topic()
    compare_rights(run, [on_topic("DELETE", run.topic)], request, lambda: create_if_deleted(run))


@rights_case("DeleteRecords")
def rights_to_trim(run):
    def request():
        append(run, batch())
        return delete_records_request(run.topic, LATEST)

    run.create_topic()
    compare_rights(run, [on_topic("DELETE", run.topic)], request, lambda: offset_at(run, EARLIEST))


@rights_case("CreatePartitions")
def rights_to_add_partitions(run):
    def request():
        return partitions_request(run.topic, next(counts))

    counts = itertools.count(2)
    run.create_topic()
    compare_rights(run, [on_topic("ALTER", run.topic)], request, lambda: partition_count(run))


@rights_case("DescribeConfigs")
def rights_to_describe_settings(run):
    run.create_topic()
    compare_rights(run, [on_topic("DESCRIBE_CONFIGS", run.topic)], describe_settings_request(run.topic))


@rights_case("AlterConfigs")
@rights_case("IncrementalAlterConfigs")
def rights_to_change_settings(run):
    def request():
        return alter_settings_request(run.topic, next(values))

    def settings():
        run.system.pass_barrier()
        return overrides(run)

    values = itertools.count(1000)
    run.create_topic()
    compare_rights(run, [on_topic("ALTER_CONFIGS", run.topic)], request, settings)


@rights_case("DescribeProducers")
def rights_to_describe_producers(run):
    run.create_topic()
    compare_rights(run, [on_topic("READ", run.topic)], producers_request(run.topic))
