"""The APIs that describe the cluster and its topics."""

from fixtures import until
from fixtures.raw.fields import metadata_request
from fixtures.raw.protocol import error_codes, succeeded, version_ranges

from ..logs import UNKNOWN_TOPIC_ID, create_filled_topic, delete_topic, quorum_request, topic_id
from ..registry import case

CONTROLLER_ENDPOINT = 2


@case("ApiVersions", short=True)
def negotiation(run):
    response = run.send(client_software_name="suite", client_software_version="1.0").response()

    # seedlog has fewer APIs and versions, but each version of the response must announce the common ones.
    announced = version_ranges(response)
    response["api_keys"] = {api: set(common) & set(announced[api]) for api, common in run.system.versions.items()}
    run.observe("valid", response)

    refusal = run.system.send("ApiVersions", version=99).response()
    refusal["api_keys"] = {"offers this version": run.version in version_ranges(refusal)["ApiVersions"]}
    run.observe("future version", refusal)


@case("ApiVersions", first_version=3)
def invalid_software(run):
    run.compare("name with a space", client_software_name="a b", client_software_version="1")
    run.compare("empty version", client_software_name="suite", client_software_version="")


@case("Metadata", short=True)
def topics(run):
    run.create_topic(partitions=3)
    run.compare("one topic", **metadata_request(run.topic))
    run.compare("follower", run.system.follower, **metadata_request(run.topic))
    run.compare("topic twice", **metadata_request(run.topic, run.topic))
    run.compare("invalid names", **metadata_request("", "..", "a b", "x" * 250, create=True))
    run.compare("all topics", topics=None)


@case("Metadata", first_version=4)
def without_creation(run):
    run.compare("no topics", topics=[])
    run.compare("unknown topic", **metadata_request(run.missing))
    run.compare("invalid name", **metadata_request("a b"))
    run.system.settle()
    run.compare("still unknown", **metadata_request(run.missing))


@case("Metadata")
def automatic_creation(run):
    request = metadata_request(run.topic, create=True)
    until("the topic is created", lambda: succeeded(run.send(**request).response()))
    run.compare("created", **request)


@case("Metadata", short=True)
def internal_topic(run):
    run.compare("offsets", **metadata_request("__consumer_offsets", create=True))


@case("Metadata", first_version=8)
def authorized_operations(run):
    run.create_topic()
    run.compare("topic", **metadata_request(run.topic), include_topic_authorized_operations=True)
    run.compare("cluster", topics=[], include_cluster_authorized_operations=True)


@case("Metadata", first_version=12)
def topic_ids(run):
    run.create_topic()
    by_id = [{"name": None, "topic_id": topic_id(run)}]
    run.compare("known id", topics=by_id)
    run.compare("id and empty name", topics=[{"name": "", "topic_id": topic_id(run)}])
    run.compare("unknown id", topics=[{"name": None, "topic_id": UNKNOWN_TOPIC_ID}])

    delete_topic(run)
    run.create_topic()
    run.compare("old id", topics=by_id)
    run.compare("new id", **metadata_request(run.topic))


@case("DescribeCluster", short=True)
def brokers(run):
    run.compare("leader")
    run.compare("follower", run.system.follower)
    run.compare("fenced brokers", include_fenced_brokers=True)
    run.compare("operations", include_cluster_authorized_operations=True)
    run.compare("controllers", endpoint_type=CONTROLLER_ENDPOINT)
    run.compare("unknown endpoint type", endpoint_type=9)


@case("DescribeLogDirs", short=True)
def sizes(run):
    create_filled_topic(run)
    run.compare("known and unknown partitions", topics=[{"topic": run.topic, "partitions": [0, 1, 2]}])
    run.compare("no partitions", topics=[{"topic": run.topic, "partitions": []}])
    run.compare("unknown topic", topics=[{"topic": run.missing, "partitions": [0]}])
    run.compare("no topics", topics=[])
    run.compare("all topics", topics=None)


def compare_reassignment(run, label, lists, topic=None):
    partitions = [{"partition_index": number, "replicas": replicas} for number, replicas in lists.items()]
    run.compare(label, topics=[{"name": topic or run.topic, "partitions": partitions}])


@case("AlterPartitionReassignments", short=True)
def invalid_reassignments(run):
    run.create_topic()
    brokers = list(run.system.nodes)
    compare_reassignment(run, "the same brokers", {0: brokers})
    compare_reassignment(run, "unknown partition", {0: brokers, 1: brokers})
    compare_reassignment(run, "unknown topic", {0: brokers}, run.missing)
    for label, replicas in {"unknown broker": [99], "twice": brokers[:1] * 2, "none": [], "cancel": None}.items():
        compare_reassignment(run, label, {0: replicas})


@case("AlterPartitionReassignments")
def lengths(run):
    run.create_topic(partitions=2)
    brokers = list(run.system.nodes)
    compare_reassignment(run, "some partitions", {0: brokers[:2]})
    compare_reassignment(run, "all partitions", {0: brokers[:2], 1: brokers[1:]})


@case("ListPartitionReassignments", short=True)
def none_in_progress(run):
    run.create_topic()
    run.compare("all topics", topics=None)
    run.compare("known and unknown partitions", topics=[{"name": run.topic, "partition_indexes": [0, 1]}])
    run.compare("unknown topic", topics=[{"name": run.missing, "partition_indexes": [0]}])


@case("DescribeQuorum", short=True)
def quorum(run):
    response = run.send(**quorum_request()).response()
    [quorum] = response["topics"][0]["partitions"]
    assert quorum["leader_id"] in run.system.nodes and quorum["high_watermark"] > 0

    # The two logs have different entries, terms and leaders.
    run.observe(
        "the log",
        {
            "errors": sorted(error_codes(response)),
            "voters": {voter["replica_id"] for voter in quorum["current_voters"]} == set(run.system.nodes),
            "leader is ahead": log_end(quorum, quorum["leader_id"]) >= quorum["high_watermark"],
            "observers": quorum["observers"],
            "nodes": len(response.get("nodes", [])),
        },
    )
    run.compare("other partition", **quorum_request(partition=1))
    run.compare("other topic", **quorum_request(run.missing))


def log_end(quorum: dict, node_id: int) -> int:
    return next(voter["log_end_offset"] for voter in quorum["current_voters"] if voter["replica_id"] == node_id)
