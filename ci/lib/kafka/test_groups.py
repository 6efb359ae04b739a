"""Consumer groups. ci/steps/kafka-groups has the longer tests for each client."""

import json
import unittest

import client_confluent
import groups
from common import NO_ELECTIONS, Record, cluster, new_name, new_topic
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient
from nodes import Cluster


def described(group: str) -> dict:
    return json.loads(cluster().seedlog("group", "describe", group, "--output=json"))


class Groups(unittest.TestCase):
    def test_a_mixed_group_misses_no_record_while_its_members_fail(self):
        print(groups.members_fail(cluster(), groups.MIXED), end=" ", flush=True)

    def test_a_static_member_keeps_its_partitions_over_a_restart(self):
        topic, group = new_topic(), new_name()
        settings = {"group.id": group, "group.instance.id": "a", "auto.offset.reset": "earliest"}
        for offset in range(2):
            client_confluent.write(cluster().brokers, topic, [Record()])
            with client_confluent.consumer(cluster().brokers, settings) as reader:
                reader.subscribe([topic])
                self.assertEqual(client_confluent.poll(reader).offset(), offset)
            self.assertEqual((described(group)["generation"], described(group)["members"][0]["instance_id"]), (1, "a"))

    def test_the_admin_client_lists_describes_moves_and_deletes_a_group(self):
        topic, group, admin = new_topic(), new_name(), AdminClient({"bootstrap.servers": cluster().brokers})
        client_confluent.write(cluster().brokers, topic, [Record()] * 3)
        moved = [ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, 2)])]
        admin.alter_consumer_group_offsets(moved)[group].result()
        with client_confluent.consumer(cluster().brokers, {"group.id": group}) as reader:
            reader.subscribe([topic])
            self.assertEqual(client_confluent.poll(reader).offset(), 2)
            self.assertEqual([it.group_id for it in admin.list_consumer_groups().result().valid].count(group), 1)
            (member,) = admin.describe_consumer_groups([group])[group].result().members
            self.assertEqual([it.topic for it in member.assignment.topic_partitions], [topic])
            self.assertRaisesRegex(KafkaException, "NON_EMPTY", admin.delete_consumer_groups([group])[group].result)
        self.assertEqual(described(group)["lag"], 0)
        admin.delete_consumer_groups([group])[group].result()
        self.assertRaisesRegex(RuntimeError, "there is no group", described, group)

    def test_a_group_moves_to_a_mirror_and_goes_on_at_its_place(self):
        topic, group = new_topic(), new_name()
        client_confluent.write(cluster().brokers, topic, [Record()] * 5)
        cluster().seedlog("consume", "-t", topic, "-g", group, "-n", "3")
        with Cluster(1, [NO_ELECTIONS]) as destination:
            destination.seedlog("mirror", "--once", "--from", cluster().brokers, "-t", topic)
            with client_confluent.consumer(destination.brokers, {"group.id": group}) as reader:
                reader.subscribe([topic])
                self.assertEqual(client_confluent.poll(reader).offset(), 3)
            # The mirror does not move the group back.
            destination.seedlog("mirror", "--once", "--from", cluster().brokers, "-t", topic)
            self.assertEqual(destination.seedlog("consume", "-t", topic, "-g", group, "--format=%o"), b"4")
