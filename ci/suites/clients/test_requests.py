"""Requests that particular programs send, regardless of the versions that a node announces."""

import time
from struct import pack, unpack_from

import pytest

from fixtures import SeedlogCluster, until
from fixtures.libraries import native
from fixtures.libraries.common import Record
from fixtures.topics import describe_topic, unique_name
from fixtures.wire import Api, after, array, request, string

NO_ERROR = pack(">h", 0)
NULL_ARRAY = pack(">i", -1)
LATEST = -1
EARLIEST = -2

# The key of an API that seedlog lacks.
STREAMS_GROUP_HEARTBEAT = 88


@pytest.fixture
def leader(cluster):
    return cluster.wait_until_ready()


def test_a_committed_offset_of_earliest_is_returned_unchanged(leader, topic):
    """KafkaJS resets a group by committing -2. If it fetched -1 instead, it would skip all records."""
    group = string(unique_name("group"))
    no_member = pack(">i", -1) + string("")
    default_retention = pack(">q", -1)
    offsets = array(string(topic) + array(pack(">iq", 0, EARLIEST) + string("")))
    assert request(leader, Api.OFFSET_COMMIT, 2, group + no_member + default_retention + offsets).endswith(NO_ERROR)

    response = request(leader, Api.OFFSET_FETCH, 1, group + array(string(topic) + array(pack(">i", 0))))
    _count, _partition, offset = unpack_from(">iiq", after(response, topic))
    assert offset == EARLIEST


def test_create_topics_1_as_sent_by_faust(cluster, leader):
    topic = unique_name()
    two_partitions = string(topic) + pack(">ih", 2, 1) + array() + array()
    response = request(leader, Api.CREATE_TOPICS, 1, array(two_partitions) + pack(">i?", 20_000, False))

    assert after(response, topic).startswith(NO_ERROR)
    assert len(describe_topic(cluster, topic)["partitions"]) == 2


def test_list_offsets_0_as_sent_by_burrow(cluster, leader, topic):
    native.write_http(cluster, topic, [Record()] * 3)
    no_replica = pack(">i", -1)
    query = array(string(topic) + array(pack(">iqi", 0, LATEST, 1)))
    response = request(leader, Api.LIST_OFFSETS, 0, no_replica + query)

    assert after(response, topic) == array(pack(">i", 0) + NO_ERROR + array(pack(">q", 3)))


def test_describe_configs_0_as_sent_by_sarama(leader, admin):
    topic = admin.create_topic({"retention.ms": "60000"})
    topic_resource = pack(">b", 2) + string(topic)
    response = request(leader, Api.DESCRIBE_CONFIGS, 0, array(topic_resource + NULL_ARRAY))

    assert after(response, "retention.ms").startswith(string("60000"))


def test_metadata_9_as_sent_by_sarama(leader, topic):
    all_topics = bytes(6)
    assert topic.encode() in request(leader, Api.METADATA, 9, all_topics)


def test_describe_cluster_as_sent_by_sarama(cluster, leader):
    no_options = bytes(3)
    response = request(leader, Api.DESCRIBE_CLUSTER, 0, no_options)

    for node in cluster.nodes:
        assert b"127.0.0.1" + pack(">i", node.port) in response


@pytest.mark.parametrize(
    ("api_key", "version"), [(STREAMS_GROUP_HEARTBEAT, 0), (Api.METADATA, 99)], ids=["api", "version"]
)
def test_an_unsupported_request_is_logged_with_the_client_name_at_a_limited_rate(api_key, version):
    with SeedlogCluster(1) as cluster:
        [node] = cluster.nodes
        started = time.monotonic()
        for _ in range(200):
            assert not request(node, api_key, version, bytes(8), client_id="exotic-client")
        seconds = time.monotonic() - started

        lines = until(
            "the log names the client", lambda: [line for line in node.log().splitlines() if "exotic-client" in line]
        )
        assert len(lines) <= 1 + seconds
