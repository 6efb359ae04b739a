"""One topic that Kafka cannot serve does not stop the others."""

import contextlib
import os
import signal

import pytest
from confluent_kafka.admin import NewTopic

from fixtures import KafkaCluster, SeedlogCluster, run
from fixtures.apps.reference_client import ReferenceClient
from fixtures.apps.waiting import eventually
from fixtures.java import class_path, java_command
from migration.mirror import Mirror


@pytest.fixture(scope="module")
def kafka():
    with KafkaCluster(3, {"broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500}) as cluster:
        yield cluster


@contextlib.contextmanager
def mirroring(kafka, placement):
    """Creates topics with one replica on the given brokers. Yields a client of Kafka, the mirror, and a function that
    writes a record and waits for its copy."""
    client = ReferenceClient(kafka)
    topics = [NewTopic(name, 1, replica_assignment=[[broker]]) for name, broker in placement.items()]
    for created in client.admin.create_topics(topics).values():
        created.result()

    with SeedlogCluster(1) as seedlog:

        def assert_copies(topic, value):
            client.send(topic, "key", value)
            client.flush()
            eventually(f"{value} is copied", lambda: value.encode() in seedlog.try_seedlog("consume", topic).stdout)

        mirror = Mirror(kafka.brokers, seedlog, *(f"--topic={name}" for name in placement))
        with mirror.running():
            for topic in placement:
                assert_copies(topic, "first")
            yield client, mirror, assert_copies


def test_a_partition_without_a_leader_fails_only_its_topic(kafka):
    with mirroring(kafka, {"orders": 1, "scratch": 3}) as (_, mirror, assert_copies):
        kafka.nodes[2].kill()
        eventually("the log names the topic", lambda: '"scratch" is unavailable' in mirror.log())
        assert_copies("orders", "during the outage")
        assert mirror.try_run("--status").returncode == 1

        kafka.start()
        assert_copies("scratch", "after the outage")


def test_a_broker_that_does_not_respond_fails_only_its_topic():
    # The controller does not notice the pause, just as it would not notice a firewall in front of the mirror.
    with KafkaCluster(3, {"broker.session.timeout.ms": 600_000}) as kafka:
        silent, working = [node for node in kafka.nodes if node is not kafka.leader()]
        with mirroring(kafka, {"orders": working.number, "scratch": silent.number}) as (_, mirror, assert_copies):
            silent.process.send_signal(signal.SIGSTOP)
            eventually("the log names the topic", lambda: '"scratch" is unavailable' in mirror.log())
            assert_copies("orders", "during the outage")


def test_a_batch_beyond_the_quota_fails_only_its_topic(kafka):
    def change_quota(*change):
        arguments = ["--bootstrap-server", kafka.brokers, "--alter", "--entity-type=clients", "--entity-default"]
        run(*java_command(class_path("kafka"), "org.apache.kafka.tools.ConfigCommand", *arguments, *change))

    with mirroring(kafka, {"payments": 1, "images": 1}) as (client, mirror, assert_copies):
        change_quota("--add-config=consumer_byte_rate=50000")
        client.send("images", "key", os.urandom(450_000).hex())
        client.flush()
        eventually("the log names the quota", lambda: "consumer_byte_rate" in mirror.log())
        assert_copies("payments", "beside the large batch")

        change_quota("--add-config=consumer_byte_rate=200000")
        assert_copies("images", "under the higher quota")
        change_quota("--delete-config=consumer_byte_rate")
