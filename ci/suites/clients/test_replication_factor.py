"""A topic is described with the replication factor that its creation has accepted, as declarative tools expect."""

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic
from kafka.errors import InvalidReplicationAssignmentError

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.operations import followers
from fixtures.raw.protocol import ask, connect, error_codes, succeeded
from fixtures.topics import unique_name


def create(admin, *arguments, **options):
    name = unique_name()
    admin.create_topics([NewTopic(name, *arguments, **options)])[name].result()
    return name


def replicas(admin, name):
    partitions = admin.list_topics(name, timeout=30).topics[name].partitions
    return [partitions[number].replicas for number in sorted(partitions)]


def factors(admin, name):
    return [len(set(ids)) for ids in replicas(admin, name)]


def reassign(node, name, lists):
    partitions = [{"partition_index": number, "replicas": ids} for number, ids in enumerate(lists)]
    with connect(node) as connection:
        topics = [{"name": name, "partitions": partitions}]
        return error_codes(ask(connection, "AlterPartitionReassignments", 0, topics=topics))


@pytest.fixture
def admin(cluster):
    return AdminClient({"bootstrap.servers": cluster.brokers})


def test_each_factor_and_assignment_reads_back(cluster, admin):
    for factor in 1, 2, 3:
        name = create(admin, 2, factor)
        assert factors(admin, name) == [factor] * 2
        [configs] = admin.describe_configs([ConfigResource("topic", name)]).values()
        assert configs.result()["min.insync.replicas"].value == str(min(factor, 2))

    first, second, third = admin.list_topics(timeout=30).brokers
    name = create(admin, 2, replica_assignment=[[first, second], [second, third]])
    admin.create_partitions([NewPartitions(name, 3, replica_assignment=[[third, first]])])[name].result()
    assert factors(admin, name) == [2] * 3
    assert b"all voters; Kafka clients see the declared factor of 2" in cluster.seedlog("topic", "describe", name)


def test_a_reassignment_of_all_partitions_changes_the_factor_and_keeps_the_records(cluster, admin):
    name = create(admin, 2, 1)
    cluster.seedlog("produce", "-t", name, "-m", "kept")
    brokers = list(admin.list_topics(timeout=30).brokers)

    assert reassign(cluster.nodes[0], name, [brokers]) == {InvalidReplicationAssignmentError.errno}
    assert reassign(cluster.nodes[0], name, [brokers, brokers[:2]]) == {InvalidReplicationAssignmentError.errno}
    assert not reassign(cluster.nodes[0], name, [brokers[1:2]])
    assert factors(admin, name) == [1, 1]

    assert not reassign(cluster.nodes[0], name, [brokers, brokers])
    assert factors(admin, name) == [3, 3]
    with connect(cluster.nodes[0]) as connection:
        # This is how kafka-reassign-partitions ends a reassignment.
        throttle = {"name": "leader.replication.throttled.rate", "config_operation": 1, "value": None}
        resources = [{"resource_type": 4, "resource_name": str(brokers[0]), "configs": [throttle]}]
        assert succeeded(ask(connection, "IncrementalAlterConfigs", 1, resources=resources))
    assert cluster.seedlog("consume", "-t", name) == b"kept\n"


def test_the_factor_outlasts_changes_of_the_membership():
    with SeedlogCluster(3, [STABLE_LEADER]) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.wait_until_ready().address})
        declared, undeclared, reassigned = create(admin, 1, 3), create(admin, 1), create(admin, 1)
        assert not reassign(cluster.nodes[0], reassigned, replicas(admin, reassigned))

        gone = followers(cluster)[0]
        gone.kill()
        cluster.nodes.remove(gone)
        until(
            "the node is removed", lambda: not cluster.try_seedlog("cluster", "remove", gone.name, "--yes").returncode
        )
        until("the topic without a factor has two replicas", lambda: factors(admin, undeclared) == [2])
        partition = admin.list_topics(declared, timeout=30).topics[declared].partitions[0]
        assert (len(partition.replicas), len(partition.isrs)) == (3, 2)
        assert factors(admin, reassigned) == [3]
        admin.create_partitions([NewPartitions(declared, 2, replica_assignment=[partition.replicas])])[
            declared
        ].result()


def test_behind_one_address_the_factor_reads_back_and_can_be_raised():
    cluster = SeedlogCluster(3, [STABLE_LEADER])
    address = cluster.nodes[0].address
    for node in cluster.nodes:
        node.command.append(f"--advertise-client-addr={address}")
    with cluster:
        admin = AdminClient({"bootstrap.servers": address})
        name = create(admin, 1, 2)
        assert replicas(admin, name) == [[0, 1]]
        assert list(admin.list_topics(timeout=30).brokers) == [0]
        assert len(admin.describe_cluster().result().nodes) == 1

        with connect(cluster.nodes[0]) as connection:
            ask(connection, "ApiVersions", 3, client_software_name="sarama", client_software_version="1.0")
            brokers = [broker["node_id"] for broker in ask(connection, "Metadata", 9, topics=[])["brokers"]]
        assert not reassign(cluster.nodes[0], name, [brokers])
        assert replicas(admin, name) == [[0, 1, 2]]


def test_the_factor_outlasts_an_erasure_and_a_restore(cluster, admin, tmp_path):
    name = create(admin, 1, 2)
    cluster.seedlog("topic", "delete", create(admin, 1, 1), "--yes")
    cluster.seedlog("cluster", "erase-deleted", "--yes")
    cluster.seedlog("backup", "create", tmp_path / "backup")

    restored = SeedlogCluster(1)
    restored.seedlog("backup", "restore", tmp_path / "backup", restored.nodes[0].data_directory)
    with restored:
        assert b"the declared factor of 2" in restored.seedlog("topic", "describe", name)
