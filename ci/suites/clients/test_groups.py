"""Consumer groups. The suite `failover` has longer tests for each client."""

import json

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition

from fixtures import STABLE_LEADER, SeedlogCluster
from fixtures.groups.consumers import EAGER
from fixtures.groups.scenarios import check_member_failures
from fixtures.libraries import confluent
from fixtures.libraries.admin import result
from fixtures.libraries.common import Record
from fixtures.topics import unique_name


@pytest.fixture
def group() -> str:
    return unique_name("group")


def describe_group(cluster, group: str) -> dict:
    return json.loads(cluster.seedlog("group", "describe", group, "--output=json"))


def test_a_mixed_group_misses_no_record_while_its_members_fail(cluster):
    check_member_failures(cluster, EAGER)


def test_a_static_member_keeps_its_partitions_across_a_restart(cluster, topic, group):
    settings = {"group.id": group, "group.instance.id": "a", "auto.offset.reset": "earliest"}
    for offset in range(2):
        confluent.write(cluster.brokers, topic, [Record()])
        with confluent.consumer(cluster.brokers, settings) as consumer:
            consumer.subscribe([topic])
            assert confluent.poll(consumer).offset() == offset

        description = describe_group(cluster, group)
        assert description["generation"] == 1
        assert description["members"][0]["instance_id"] == "a"


def test_the_admin_client_lists_describes_moves_and_deletes_a_group(cluster, admin, topic, group):
    confluent.write(cluster.brokers, topic, [Record()] * 3)
    result(admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, 2)])]))

    with confluent.consumer(cluster.brokers, {"group.id": group}) as consumer:
        consumer.subscribe([topic])
        assert confluent.poll(consumer).offset() == 2

        assert [listed.group_id for listed in admin.list_consumer_groups().result().valid].count(group) == 1
        [member] = result(admin.describe_consumer_groups([group])).members
        assert [partition.topic for partition in member.assignment.topic_partitions] == [topic]
        with pytest.raises(KafkaException, match="NON_EMPTY"):
            result(admin.delete_consumer_groups([group]))

    assert describe_group(cluster, group)["lag"] == 0
    result(admin.delete_consumer_groups([group]))
    with pytest.raises(RuntimeError, match="there is no group"):
        describe_group(cluster, group)


def test_seedlog_consume_moves_a_group_back_from_an_offset_past_the_end(cluster, admin, topic, group):
    confluent.write(cluster.brokers, topic, [Record()] * 3)
    result(admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, 100)])]))
    assert cluster.seedlog("consume", "-t", topic, "-g", group) == b""

    confluent.write(cluster.brokers, topic, [Record()])
    assert cluster.seedlog("consume", "-t", topic, "-g", group, "--format=%o") == b"3"


def test_a_group_moves_to_a_mirror_and_continues_at_its_offset(cluster, topic, group):
    confluent.write(cluster.brokers, topic, [Record()] * 5)
    cluster.seedlog("consume", "-t", topic, "-g", group, "-n", "3")

    with SeedlogCluster(1, [STABLE_LEADER]) as destination:
        destination.seedlog("mirror", "--once", "--from", cluster.brokers, "-t", topic)
        with confluent.consumer(destination.brokers, {"group.id": group}) as consumer:
            consumer.subscribe([topic])
            assert confluent.poll(consumer).offset() == 3

        # The mirror does not move the group back.
        destination.seedlog("mirror", "--once", "--from", cluster.brokers, "-t", topic)
        assert destination.seedlog("consume", "-t", topic, "-g", group, "--format=%o") == b"4"
