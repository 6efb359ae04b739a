"""The cluster's defaults for retention and message size, and changes of a topic's timestamp type."""

import json
import subprocess

import pytest
from confluent_kafka import KafkaException

from fixtures import SeedlogCluster, until
from fixtures.libraries import confluent, native
from fixtures.libraries.common import Record


@pytest.fixture
def cluster():
    with SeedlogCluster(1) as running:
        yield running


def record_count(cluster, topic: str) -> int:
    return json.loads(cluster.seedlog("topic", "describe", topic, "--output=json"))["records"]


def test_a_default_retention_deletes_only_after_a_confirmation_and_only_where_it_is_inherited(cluster, admin):
    inheriting = admin.create_topic({})
    exempt = admin.create_topic({"retention.ms": "-1"})
    for topic in inheriting, exempt:
        confluent.write(cluster.brokers, topic, [Record()])
    with SeedlogCluster(1) as source:
        source.seedlog("produce", "--topic=mirrored", input=b"copied\n")
        cluster.seedlog("mirror", "--once", "--from", source.brokers)

    asked = cluster.try_seedlog("topic", "defaults", "--max-age=1s").stderr.decode()
    assert "records of 1 topic" in asked and inheriting in asked and "use --yes" in asked
    assert admin.settings(inheriting)["retention.ms"] == "-1"

    cluster.seedlog("topic", "defaults", "--max-age=1s", "--yes")
    cluster.kill()
    cluster.start()
    until("the record is deleted", lambda: record_count(cluster, inheriting) == 0)
    assert [record_count(cluster, topic) for topic in (exempt, "mirrored")] == [1, 1]
    assert admin.settings(admin.create_topic({}))["retention.ms"] == "1000"

    for arguments in [(exempt, "--max-age=default"), ("mirrored", "--writable", "--max-age=default")]:
        assert b"older than 1s" in cluster.try_seedlog("topic", "set", *arguments).stderr


def test_a_default_retention_needs_a_confirmation_if_the_operator_cannot_see_all_topics():
    with SeedlogCluster(1, ["--passwords"], policy="") as cluster:
        password = "a password for this test"
        cluster.seedlog("user", "add", "operator", "--password-stdin", input=password.encode())
        cluster.seedlog("acl", "allow", "operator", "--admin", "--cluster", "--topic=visible")
        cluster.seedlog("produce", "--topic=hidden", input=b"kept\n")

        environment = {
            "SEEDLOG_ADDR": cluster.brokers,
            "SEEDLOG_TLS_CA": str(cluster.certs / "ca.pem"),
            "SEEDLOG_USER": "operator",
            "SEEDLOG_PASSWORD": password,
        }
        command = [cluster.program, "topic", "defaults", "--max-age=1s"]
        asked = subprocess.run(command, env=environment, input=b"", capture_output=True, timeout=300).stderr.decode()
        assert "topics that you may not see" in asked and "use --yes" in asked and "hidden" not in asked


def test_a_default_message_size_applies_to_topics_without_their_own(cluster, admin):
    inheriting = admin.create_topic({})
    own = admin.create_topic({"max.message.bytes": "9000"})
    cluster.seedlog("topic", "defaults", "--max-message-bytes=2000")

    confluent.write(cluster.brokers, own, [Record(value=bytes(3000))])
    with pytest.raises(KafkaException, match="MSG_SIZE_TOO_LARGE"):
        confluent.write(cluster.brokers, inheriting, [Record(value=bytes(3000))])

    cluster.seedlog("topic", "defaults", "--max-message-bytes=none")
    confluent.write(cluster.brokers, inheriting, [Record(value=bytes(3000))])


def test_a_message_size_that_cannot_be_honoured_causes_a_warning(cluster, admin):
    admin.create_topic({"max.message.bytes": "10000000"})
    assert "sets max.message.bytes to 10000000, but" in cluster.nodes[0].log()
    created = cluster.try_seedlog("topic", "create", "large", "--config=max.message.bytes=10000000")
    assert b"warning: max.message.bytes is 10000000, but" in created.stderr


def test_a_timestamp_type_applies_to_later_records_and_a_mirror_keeps_what_it_has_seen(cluster, admin):
    topic = admin.create_topic({})
    for timestamp_type, timestamp_ms in [("CreateTime", 1000), ("LogAppendTime", 2000), ("CreateTime", 3000)]:
        admin.change_settings(topic, {"message.timestamp.type": timestamp_type})
        confluent.write(cluster.brokers, topic, [Record(timestamp_ms=timestamp_ms)])
    cluster.kill()
    cluster.start()

    records = confluent.read(cluster.brokers, topic, 3)
    first, appended, last = (record.timestamp_ms for record in records.values())
    assert (first, last) == (1000, 3000) and appended > 10**12
    assert native.read_grpc(cluster, topic) == records
    assert confluent.offsets_at(cluster.brokers, topic, [1000, 1001, appended + 1]) == [0, 1, None]

    with SeedlogCluster(1) as destination:
        destination.seedlog("topic", "create", topic, "--config=message.timestamp.type=LogAppendTime")
        destination.seedlog("mirror", "--once", "--from", cluster.brokers)
        destination.seedlog("topic", "set", topic, "--writable", "--yes")
        assert confluent.read(destination.brokers, topic, 3) == records
