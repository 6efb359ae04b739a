"""What belongs to a Kafka cluster and not to its topics: the settings of its brokers, and share groups."""

import json
import shlex

import pytest

from fixtures import KafkaCluster, SeedlogCluster, running
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import eventually
from fixtures.java import class_path, java_command
from migration.mirror import Mirror

SETTINGS = {
    "offsets.retention.minutes": 60 * 24 * 60,
    "log.retention.hours": 72,
    "num.partitions": 6,
    "auto.create.topics.enable": "false",
    "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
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
        'group-retention = "60d"',
        'transaction-timeout-max = "15m"',
        "auto-create-topics = false",
        "kafka-partitions = 6",
    ]
    assert command.startswith("seedlog topic defaults --max-age 3d")
    assert all(line in text for line in [*settings, command])

    file = tmp_path / "seedlog.toml"
    file.write_text("\n".join(settings))
    with SeedlogCluster(1, [f"--config-file={file}"]) as seedlog:
        mirror = Mirror(kafka.brokers, seedlog)
        assert "no obstacles found" not in mirror.succeeds("--check")
        seedlog.seedlog(*shlex.split(command)[1:])
        assert "no obstacles found" in mirror.succeeds("--check")


def test_a_running_share_group_prevents_the_cutover(kafka):
    arguments = ["--bootstrap-server", kafka.brokers, "--topic", "jobs", "--group", "workers"]
    consumer = java_command(class_path("kafka"), "org.apache.kafka.tools.consumer.ConsoleShareConsumer", *arguments)
    with SeedlogCluster(1) as seedlog, running(*consumer):
        mirror = Mirror(kafka.brokers, seedlog)
        eventually("the group exists", lambda: '"workers"' in mirror.try_run("--check").stdout)
        mirror.fails("--cut-over", 'the share group "workers" has members')
        mirror.fails("--check", 'refused while these share groups have members: "workers"')
