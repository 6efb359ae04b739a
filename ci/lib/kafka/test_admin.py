"""The admin clients create, describe, change, grow, trim and delete a topic. HTTP shows the effect of each step."""

import contextlib
import unittest

import aiokafka.admin
import aiokafka.admin.config_resource
import client_confluent
import client_seedlog
import confluent_kafka
import confluent_kafka.admin as confluent
import kafka.admin
from client_aiokafka import blocking
from common import SECONDS_MAX, Record, cluster, described, new_name

SETTINGS = {"retention.ms": "86400000", "cleanup.policy": "compact,delete"}
REFUSED = {"cleanup.policy": "merge"}
REASON = "expected `delete`, `compact`"


def result(futures: dict):
    [future] = futures.values()
    return future.result(SECONDS_MAX)


class Admin(unittest.TestCase):
    def assert_topic(self, topic: str, partitions: int, age_ms_max: int, bytes_max: int):
        found = described(topic)
        self.assertEqual(len(found["partitions"]), partitions)
        self.assertEqual((found["age_ms_max"], found["bytes_max"]), (age_ms_max, bytes_max))

    @contextlib.contextmanager
    def trims_before_2(self, topic: str):
        client_seedlog.write_http(topic, [Record()] * 3)
        yield
        self.assertEqual(list(client_confluent.read(cluster().brokers, topic, 1)), [2])

    def assert_missing(self, topic: str):
        self.assertRaisesRegex(OSError, "404", described, topic)

    def test_confluent_kafka(self):
        admin, topic = confluent.AdminClient({"bootstrap.servers": cluster().brokers}), new_name()

        def change(name, value):
            entry = confluent.ConfigEntry(name, value, incremental_operation=confluent.AlterConfigOpType.SET)
            result(
                admin.incremental_alter_configs([confluent.ConfigResource("topic", topic, incremental_configs=[entry])])
            )

        with self.assertRaisesRegex(Exception, REASON):
            result(admin.create_topics([confluent.NewTopic(topic, config=REFUSED)]))
        result(admin.create_topics([confluent.NewTopic(topic)], validate_only=True))
        self.assert_missing(topic)
        result(admin.create_topics([confluent.NewTopic(topic, 1, 3, config=SETTINGS)]))
        with self.assertRaisesRegex(Exception, "TOPIC_ALREADY_EXISTS"):
            result(admin.create_topics([confluent.NewTopic(topic)]))
        configs = result(admin.describe_configs([confluent.ConfigResource("topic", topic)]))
        self.assertEqual({name: configs[name].value for name in SETTINGS}, SETTINGS)
        with self.trims_before_2(topic):
            trimmed = result(admin.delete_records([confluent_kafka.TopicPartition(topic, 0, 2)]))
            self.assertEqual(trimmed.low_watermark, 2)
        change("retention.bytes", "1000000")
        self.assertRaisesRegex(Exception, REASON, change, "cleanup.policy", "merge")
        self.assertRaisesRegex(Exception, "seedlog lacks this setting", change, "segment.ms", "1000")
        result(admin.create_partitions([confluent.NewPartitions(topic, 4)]))
        self.assert_topic(topic, 4, 86400000, 1000000)
        self.assertEqual(len(result(admin.describe_topics(confluent_kafka.TopicCollection([topic]))).partitions), 4)
        result(admin.delete_topics([topic]))
        self.assert_missing(topic)

    def test_kafka_python(self):
        admin, topic = kafka.admin.KafkaAdminClient(bootstrap_servers=cluster().brokers.split(",")), new_name()
        self.addCleanup(admin.close)
        self.assertRaisesRegex(Exception, REASON, admin.create_topics, {topic: {"configs": REFUSED}})
        admin.create_topics({topic: {"configs": SETTINGS}})
        configs = admin.describe_configs([kafka.admin.ConfigResource("topic", topic)], config_filter="all")
        self.assertEqual({name: configs["topic"][topic][name]["value"] for name in SETTINGS}, SETTINGS)
        with self.trims_before_2(topic):
            admin.delete_records({kafka.TopicPartition(topic, 0): 2})
        admin.alter_configs([kafka.admin.ConfigResource("topic", topic, {"retention.bytes": "1000000"})])
        admin.create_partitions({topic: 4})
        self.assert_topic(topic, 4, 86400000, 1000000)
        self.assertEqual(len(admin.describe_topics([topic])[0]["partitions"]), 4)
        self.assertIn(topic, str(admin.describe_log_dirs()))
        admin.delete_topics([topic])
        self.assert_missing(topic)

    @blocking
    async def test_aiokafka(self):
        topic, resources = new_name(), aiokafka.admin.config_resource
        async with contextlib.AsyncExitStack() as stack:
            admin = aiokafka.admin.AIOKafkaAdminClient(bootstrap_servers=cluster().brokers)
            stack.push_async_callback(admin.close)
            await admin.start()
            refused = await admin.create_topics([aiokafka.admin.NewTopic(topic, 1, 3, topic_configs=REFUSED)])
            self.assertIn(REASON, str(refused))
            await admin.create_topics([aiokafka.admin.NewTopic(topic, 1, 3, topic_configs=SETTINGS)])
            [response] = await admin.describe_configs([resources.ConfigResource("topic", topic)])
            configs = {config[0]: config[1] for config in response.resources[0][4]}
            self.assertEqual({name: configs[name] for name in SETTINGS}, SETTINGS)
            with self.trims_before_2(topic):
                await admin.delete_records({aiokafka.TopicPartition(topic, 0): aiokafka.admin.RecordsToDelete(2)})
            # AlterConfigs replaces all settings.
            await admin.alter_configs([resources.ConfigResource("topic", topic, {"retention.bytes": "1000000"})])
            await admin.create_partitions({topic: aiokafka.admin.NewPartitions(4)})
            self.assert_topic(topic, 4, 0, 1000000)
            self.assertEqual(len((await admin.describe_topics([topic]))[0]["partitions"]), 4)
            await admin.delete_topics([topic])
            self.assert_missing(topic)

    def test_a_topic_can_show_append_times(self):
        admin, topic = confluent.AdminClient({"bootstrap.servers": cluster().brokers}), new_name()
        result(admin.create_topics([confluent.NewTopic(topic, config={"message.timestamp.type": "LogAppendTime"})]))
        client_confluent.write(cluster().brokers, topic, [Record()])
        [stored] = cluster().nodes[0].http(f"/v1/topics/{topic}/records")["records"]
        found = client_confluent.read(cluster().brokers, topic, 1, {"check.crcs": True})
        self.assertEqual(found, {0: Record(timestamp_ms=stored["append_time_ms"])})

    def test_a_broker_describes_its_settings(self):
        admin = confluent.AdminClient({"bootstrap.servers": cluster().brokers})
        controller = admin.describe_cluster().result(SECONDS_MAX).controller
        configs = result(admin.describe_configs([confluent.ConfigResource("broker", str(controller.id))]))
        self.assertEqual(configs["min.insync.replicas"].value, "2")
