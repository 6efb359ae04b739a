"""The admin clients create, describe, change, grow, trim and delete a topic. HTTP shows the effect of each step."""

import contextlib

import aiokafka.admin
import kafka.admin
import pytest
from aiokafka.admin.config_resource import ConfigResource as AioConfigResource
from confluent_kafka import KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import ConfigResource, NewPartitions, NewTopic

from fixtures.libraries import aio, confluent, native
from fixtures.libraries.admin import result
from fixtures.libraries.common import SECONDS_MAX, Record
from fixtures.topics import describe_topic, unique_name

SETTINGS = {"retention.ms": "86400000", "cleanup.policy": "compact,delete"}
INVALID = {"cleanup.policy": "merge"}
REASON = "compact or delete"


def assert_topic(cluster, topic: str, partitions: int, age_ms_max: int, bytes_max: int):
    description = describe_topic(cluster, topic)
    assert len(description["partitions"]) == partitions
    assert description["age_ms_max"] == age_ms_max
    assert description["bytes_max"] == bytes_max


def assert_missing(cluster, topic: str):
    with pytest.raises(OSError, match="404"):
        describe_topic(cluster, topic)


@contextlib.contextmanager
def trims_before_offset_2(cluster, topic: str):
    native.write_http(cluster, topic, [Record(key=key, value=b"v") for key in (b"a", b"b", b"c")])
    yield
    assert list(confluent.read(cluster.brokers, topic, 1)) == [2]


def test_confluent_kafka_manages_a_topic(cluster, admin):
    topic = unique_name()
    with pytest.raises(KafkaException, match=REASON):
        result(admin.create_topics([NewTopic(topic, config=INVALID)]))
    result(admin.create_topics([NewTopic(topic)], validate_only=True))
    assert_missing(cluster, topic)

    result(admin.create_topics([NewTopic(topic, 1, 3, config=SETTINGS)]))
    with pytest.raises(KafkaException, match="TOPIC_ALREADY_EXISTS"):
        result(admin.create_topics([NewTopic(topic)]))
    assert admin.settings(topic).items() >= SETTINGS.items()

    with trims_before_offset_2(cluster, topic):
        assert result(admin.delete_records([TopicPartition(topic, 0, 2)])).low_watermark == 2

    admin.change_settings(topic, {"retention.bytes": "1000000"})
    with pytest.raises(KafkaException, match=REASON):
        admin.change_settings(topic, INVALID)
    result(admin.create_partitions([NewPartitions(topic, 4)]))
    assert_topic(cluster, topic, partitions=4, age_ms_max=86400000, bytes_max=1000000)
    assert len(result(admin.describe_topics(TopicCollection([topic]))).partitions) == 4

    result(admin.delete_topics([topic]))
    assert_missing(cluster, topic)


def test_kafka_python_manages_a_topic(cluster):
    topic = unique_name()
    with contextlib.closing(kafka.admin.KafkaAdminClient(bootstrap_servers=cluster.brokers.split(","))) as admin:
        with pytest.raises(kafka.errors.KafkaError, match=REASON):
            admin.create_topics({topic: {"configs": INVALID}})

        admin.create_topics({topic: {"configs": SETTINGS}})
        configs = admin.describe_configs([kafka.admin.ConfigResource("topic", topic)], config_filter="all")
        assert {name: configs["topic"][topic][name]["value"] for name in SETTINGS} == SETTINGS

        with trims_before_offset_2(cluster, topic):
            admin.delete_records({kafka.TopicPartition(topic, 0): 2})

        admin.alter_configs([kafka.admin.ConfigResource("topic", topic, {"retention.bytes": "1000000"})])
        admin.create_partitions({topic: 4})
        assert_topic(cluster, topic, partitions=4, age_ms_max=86400000, bytes_max=1000000)
        assert len(admin.describe_topics([topic])[0]["partitions"]) == 4
        assert topic in str(admin.describe_log_dirs())

        admin.delete_topics([topic])
        assert_missing(cluster, topic)


@aio.blocking
async def test_aiokafka_manages_a_topic(cluster):
    topic = unique_name()
    async with contextlib.AsyncExitStack() as stack:
        admin = aiokafka.admin.AIOKafkaAdminClient(bootstrap_servers=cluster.brokers)
        stack.push_async_callback(admin.close)
        await admin.start()

        refusal = await admin.create_topics([aiokafka.admin.NewTopic(topic, 1, 3, topic_configs=INVALID)])
        assert REASON in str(refusal)

        await admin.create_topics([aiokafka.admin.NewTopic(topic, 1, 3, topic_configs=SETTINGS)])
        [response] = await admin.describe_configs([AioConfigResource("topic", topic)])
        configs = {name: value for name, value, *_ in response.resources[0][4]}
        assert configs.items() >= SETTINGS.items()

        with trims_before_offset_2(cluster, topic):
            await admin.delete_records({aiokafka.TopicPartition(topic, 0): aiokafka.admin.RecordsToDelete(2)})

        # AlterConfigs replaces all settings.
        await admin.alter_configs([AioConfigResource("topic", topic, {"retention.bytes": "1000000"})])
        await admin.create_partitions({topic: aiokafka.admin.NewPartitions(4)})
        assert_topic(cluster, topic, partitions=4, age_ms_max=0, bytes_max=1000000)
        assert len((await admin.describe_topics([topic]))[0]["partitions"]) == 4

        await admin.delete_topics([topic])
        assert_missing(cluster, topic)


def test_a_topic_can_show_append_times(cluster, admin):
    topic = admin.create_topic({"message.timestamp.type": "LogAppendTime"})
    confluent.write(cluster.brokers, topic, [Record()])

    [stored] = cluster.nodes[0].http(f"/v1/topics/{topic}/records")["records"]
    records = confluent.read(cluster.brokers, topic, 1, {"check.crcs": True})
    assert records == {0: Record(timestamp_ms=stored["append_time_ms"])}


def test_a_broker_describes_its_settings(admin):
    controller = admin.describe_cluster().result(SECONDS_MAX).controller
    configs = result(admin.describe_configs([ConfigResource("broker", str(controller.id))]))
    assert configs["min.insync.replicas"].value == "2"
