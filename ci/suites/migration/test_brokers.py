"""What belongs to a Kafka cluster and not to its topics: the settings of its brokers, and share groups."""

import json
import shlex

import pytest
from confluent_kafka import AcknowledgeType, Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType

from fixtures import KafkaCluster, SeedlogCluster, until
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import eventually
from fixtures.share_groups import finish, level_6_cluster, work, worker
from migration.mirror import Mirror, read_committed

SETTINGS = {
    "offsets.retention.minutes": 60 * 24 * 60,
    "log.retention.hours": 72,
    "num.partitions": 6,
    "auto.create.topics.enable": "false",
    "group.share.record.lock.duration.ms": 20_000,
}


@pytest.fixture(scope="module")
def kafka():
    with KafkaCluster(1, SETTINGS) as cluster:
        ReferenceClient(cluster).create_topic("jobs", 1)
        yield cluster


def test_the_check_prints_the_settings_that_match_the_brokers(kafka, tmp_path):
    with SeedlogCluster(1) as seedlog:
        mirror = Mirror(kafka.brokers, seedlog)
        text = mirror.fails("--check", "group-retention is 7d, and Kafka's offsets.retention.minutes amounts to 60d")
        [report] = [line for line in mirror.try_run("--check", "--output=json").stdout.splitlines() if line[0] == "{"]

    settings, [command] = json.loads(report)["node_settings"], json.loads(report)["setting_commands"]
    assert settings == [
        "group-retention: 60d",
        "transaction-timeout-max: 15m",
        "auto-create-topics: false",
        "kafka-partitions: 6",
    ]
    assert command.startswith("seedlog topic defaults --max-age 3d")
    assert all(line in text for line in [*settings, command])

    file = tmp_path / "seedlog.yaml"
    file.write_text("\n".join(settings))
    with SeedlogCluster(1, [f"--config-file={file}"]) as seedlog:
        mirror = Mirror(kafka.brokers, seedlog)
        assert "no obstacles found" not in mirror.succeeds("--check")
        seedlog.seedlog(*shlex.split(command)[1:])
        assert "no obstacles found" in mirror.succeeds("--check")


def test_a_share_group_moves_with_its_settings_and_repeats_no_job(kafka):
    admin = AdminClient({"bootstrap.servers": kafka.brokers})
    letters = NewTopic("dlq.jobs", 1, config={"errors.deadletterqueue.group.enable": "true"})
    admin.create_topics([letters])["dlq.jobs"].result()
    settings = {"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": "dlq.jobs"}
    changes = [ConfigEntry(*setting, incremental_operation=AlterConfigOpType.SET) for setting in settings.items()]
    group = ConfigResource(ResourceType.GROUP, "workers", incremental_configs=changes)
    eventually("Kafka has the settings", lambda: admin.incremental_alter_configs([group])[group].exception() is None)
    producer = Producer({"bootstrap.servers": kafka.brokers})
    for number in range(20):
        producer.produce("jobs", b"%d" % number)
        producer.flush()

    with level_6_cluster() as seedlog:
        mirror = Mirror(kafka.brokers, seedlog)
        with worker(kafka.brokers, "workers", "jobs") as consumer:
            finish(consumer, 20)
            mirror.fails("--cut-over", 'the group "workers" still has members')
        mirror.fails("--check", 'too old for the share groups: "workers"')
        mirror.fails("--cut-over", 'the share groups ["workers"] need feature level 7')

        seedlog.seedlog("cluster", "raise-level", "--yes")
        assert 'the group "workers" writes its dead letters as' in mirror.succeeds("--cut-over")
        described = json.loads(seedlog.seedlog("group", "describe", "workers", "--output=json"))
        assert described["share"]["settings"] == settings | {"share.record.lock.duration.ms": "20000"}

        seedlog.seedlog("produce", "-t", "jobs", "-m", "20")
        with worker(seedlog.brokers, "workers", "jobs") as consumer:
            assert until("a job is rejected", lambda: work(consumer, lambda _: AcknowledgeType.REJECT)) == [20]
        eventually("the job has a dead letter", lambda: read_committed(seedlog, "dlq.jobs").records)
