"""What clients and monitors learn about brokers and topics."""

import json

import pytest

from fixtures import until, wire
from fixtures.libraries.common import SECONDS_MAX
from fixtures.libraries.kcat import kcat
from fixtures.topics import unique_name


def metadata(node) -> dict:
    return json.loads(kcat(node.address, "-L", "-J", "-t", "default"))


def partition(node) -> dict:
    return metadata(node)["topics"][0]["partitions"][0]


def broker_ids(node) -> dict[str, int]:
    return {broker["name"]: broker["id"] for broker in metadata(node)["brokers"]}


def test_each_node_names_all_nodes_and_the_leader(cluster):
    addresses = sorted(node.address for node in cluster.nodes)
    for node in cluster.nodes:
        assert sorted(broker["name"] for broker in metadata(node)["brokers"]) == addresses
        assert partition(node)["leader"] == broker_ids(node)[cluster.leader().address]


def test_asking_for_consumer_offsets_does_not_create_that_topic(cluster, admin):
    """A lag monitor would read the empty topic, and show neither groups nor an error."""
    ordinary = unique_name()
    for name in "__consumer_offsets", ordinary:
        assert wire.request(cluster.nodes[0], wire.Api.METADATA, 1, wire.array(wire.string(name)))

    until("the ordinary topic is created", lambda: ordinary in admin.list_topics(timeout=SECONDS_MAX).topics)
    assert "__consumer_offsets" not in admin.list_topics(timeout=SECONDS_MAX).topics


@pytest.mark.parametrize("index", range(3))
def test_the_leader_is_the_first_replica(cluster, index):
    """Otherwise monitors report that the partition is not on its preferred leader."""
    leader = cluster.nodes[index]
    ids = broker_ids(leader)
    cluster.transfer_leadership(leader)

    for node in cluster.nodes:
        until(f"{node} knows the new leader", lambda: partition(node)["leader"] == ids[leader.address])
        replicas = [replica["id"] for replica in partition(node)["replicas"]]
        assert replicas[0] == ids[leader.address]
        assert sorted(replicas) == sorted(ids.values())
