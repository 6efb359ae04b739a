"""CreateTopics, CreatePartitions and DeleteTopics."""

from fixtures.raw.batches import batch
from fixtures.raw.fields import metadata_request

from ..groups import commit, compare_offsets
from ..logs import UNKNOWN_TOPIC_ID, append, compare_log, config_entries, delete_topics_request, overrides, topic_id
from ..registry import case


def new_topic(name, partitions=1, replicas=3, settings=None, **fields):
    configs = config_entries(settings or {})
    return {"name": name, "num_partitions": partitions, "replication_factor": replicas, "configs": configs, **fields}


def compare_metadata(run, label="metadata"):
    run.compare_effect(label, "Metadata", **metadata_request(run.topic))


@case("CreateTopics", short=True)
def creation(run):
    topic = new_topic(run.topic, partitions=2, settings={"retention.ms": "5000", "segment.bytes": "52428800"})
    run.compare("create", topics=[topic])
    compare_metadata(run)
    run.observe("settings", overrides(run))

    run.compare("again", topics=[topic])
    run.compare("validate again", topics=[topic], validate_only=True)
    run.compare("defaults", topics=[new_topic(run.name("defaults"), partitions=-1, replicas=-1)])
    run.compare("no topics", topics=[])


@case("CreateTopics")
def validation(run):
    run.compare("validate", topics=[new_topic(run.topic, settings={"retention.ms": "+5000"})], validate_only=True)
    compare_metadata(run)


@case("CreateTopics", short=True)
def names(run):
    run.compare("twice", topics=[new_topic(run.topic), new_topic(run.name("other")), new_topic(run.topic)])
    compare_metadata(run)

    run.compare("invalid", topics=[new_topic(name) for name in ("", ".", "..", "a b", "ü", "x" * 250)])
    run.compare("longest", topics=[new_topic(run.topic.ljust(249, "x"))])
    run.compare("period", topics=[new_topic(run.name("a.b"))])
    run.compare("underscore for the period", topics=[new_topic(run.name("a_b"))])


@case("CreateTopics")
def invalid_topics(run):
    topics = [
        new_topic(run.name("no-partitions"), partitions=0),
        new_topic(run.name("negative-partitions"), partitions=-2),
        new_topic(run.name("no-replicas"), replicas=0),
        new_topic(run.name("negative-replicas"), replicas=-2),
        new_topic(run.name("four-replicas"), replicas=4),
        new_topic(run.name("unknown-setting"), settings={"unknown": "1"}),
        new_topic(run.name("invalid-value"), settings={"segment.ms": "soon"}),
        new_topic(run.name("null-value"), settings={"retention.ms": None}),
    ]
    run.compare("validate", topics=topics, validate_only=True)
    run.compare("create", topics=topics)
    run.compare("a million partitions", topics=[new_topic(run.topic, partitions=1_000_000)])


@case("CreateTopics")
def repeated_setting(run):
    configs = [{"name": "retention.ms", "value": value} for value in ("1000", "2000")]
    run.compare("create", topics=[new_topic(run.topic, configs=configs)])
    run.observe("settings", overrides(run))


@case("CreateTopics")
def replicas(run):
    def assigned(name, brokers, partitions=-1):
        assignments = [{"partition_index": 0, "broker_ids": brokers}]
        return new_topic(run.name(name), partitions, replicas=-1, assignments=assignments)

    run.compare("one replica", topics=[new_topic(run.topic, replicas=1)])
    run.compare("assignment", topics=[assigned("assigned", list(run.system.nodes))])
    run.compare("unknown broker", topics=[assigned("unknown", [99])])
    run.compare("assignment and count", topics=[assigned("both", list(run.system.nodes), partitions=1)])


@case("CreatePartitions", short=True)
def counts(run):
    run.create_topic(partitions=2)
    run.compare("validate", topics=[{"name": run.topic, "count": 5}], validate_only=True)
    for count in (2, 1, -1, 3):
        run.compare(f"count {count}", topics=[{"name": run.topic, "count": count}])
    run.compare("unknown topics", topics=[{"name": name, "count": 2} for name in (run.missing, "a b")])
    run.compare("twice", topics=[{"name": run.topic, "count": count} for count in (4, 5)])
    compare_metadata(run)


@case("CreatePartitions")
def assignments(run):
    run.create_topic()
    for label, brokers in {"unknown brokers": [97, 98, 99], "assignment": list(run.system.nodes)}.items():
        run.compare(label, topics=[{"name": run.topic, "count": 2, "assignments": [{"broker_ids": brokers}]}])


@case("DeleteTopics", short=True)
def by_name(run):
    run.create_topic(settings={"retention.bytes": "1000000"})
    append(run, batch())
    commit(run, 1)
    compare_metadata(run, "before")

    run.compare("twice", **delete_topics_request(run.topic, run.topic))
    run.compare("known and unknown", **delete_topics_request(run.topic, run.missing, "a b"))
    run.compare("no topics", **delete_topics_request())
    compare_metadata(run, "after")

    run.create_topic(partitions=2)
    compare_log(run)
    run.observe("settings", overrides(run))

    # Kafka deletes the old offset in the background, but before this commit.
    commit(run, 0, partition=1)
    compare_offsets(run)


@case("DeleteTopics", first_version=6)
def by_id(run):
    run.create_topic()
    topic = {"topic_id": topic_id(run)}
    run.compare("unknown id", topics=[{"topic_id": UNKNOWN_TOPIC_ID}])
    run.compare("neither name nor id", topics=[{}])
    run.compare("name and id", topics=[topic | {"name": run.topic}])
    run.compare("twice", topics=[topic, topic])
    run.compare("known id", topics=[topic])
    compare_metadata(run)
