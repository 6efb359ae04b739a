"""Topic settings: those that seedlog enforces, and those that it only stores for Kafka's applications."""

import urllib.error

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.libraries import confluent, native
from fixtures.libraries.admin import Admin
from fixtures.libraries.common import Record

TUNING = {
    "compression.type": "lz4",
    "delete.retention.ms": "3600000",
    "file.delete.delay.ms": "1000",
    "flush.messages": "1000",
    "flush.ms": "2000",
    "index.interval.bytes": "8192",
    "min.cleanable.dirty.ratio": "0.25",
    "min.compaction.lag.ms": "3600000",
    "preallocate": "true",
    "segment.bytes": "104857600",
    "segment.index.bytes": "1048576",
    "segment.jitter.ms": "100",
    "segment.ms": "3600000",
}
APPLICATION_TOPICS = {
    "streams-repartition": {"cleanup.policy": "delete", "segment.bytes": "52428800", "retention.ms": "-1"},
    "streams-versioned-changelog": {"cleanup.policy": "compact", "min.compaction.lag.ms": "90000000"},
    "mirrormaker": {"cleanup.policy": "compact", "segment.ms": "3600000"},
    "tuned": {**TUNING, "max.message.bytes": "51200"},
}

LIMIT = {"max.message.bytes": "2000"}
BELOW_LIMIT = Record(value=bytes(1800))
ABOVE_LIMIT = Record(value=bytes(2001))


def description_line(cluster, topic: str, setting: str) -> str:
    [line] = [line for line in cluster.seedlog("topic", "describe", topic).decode().splitlines() if setting in line]
    return line


@pytest.mark.parametrize("settings", APPLICATION_TOPICS.values(), ids=APPLICATION_TOPICS.keys())
def test_a_topic_is_created_with_the_settings_of_an_application(admin, settings):
    topic = admin.create_topic(settings)
    assert admin.settings(topic).items() >= settings.items()


def test_changed_settings_are_read_back_until_they_are_reset(admin, topic):
    defaults = admin.settings(topic)

    admin.change_settings(topic, TUNING | LIMIT)
    assert admin.settings(topic) == defaults | TUNING | LIMIT

    admin.change_settings(topic, dict.fromkeys(TUNING | LIMIT))
    assert admin.settings(topic) == defaults


def test_mirrormaker_changes_one_setting_and_resets_all_others(admin):
    topic = admin.create_topic({"retention.ms": "86400000"})
    resets = dict.fromkeys([*admin.settings(topic), *TUNING, "remote.storage.enable"])

    admin.change_settings(topic, resets | {"retention.ms": "604800000"})
    assert admin.settings(topic)["retention.ms"] == "604800000"


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("no.such.setting", "1"),
        ("segment.ms", "soon"),
        ("compression.type", "zip"),
        ("max.message.bytes", "-1"),
        ("remote.storage.enable", "true"),
    ],
)
def test_a_request_with_a_refused_setting_changes_nothing(admin, topic, name, value):
    before = admin.settings(topic)
    with pytest.raises(KafkaException, match=f"INVALID_CONFIG.*{name}"):
        admin.change_settings(topic, {"retention.ms": "60000", name: value})
    assert admin.settings(topic) == before


def test_topic_describe_marks_the_settings_without_effect(cluster, admin):
    topic = admin.create_topic({"segment.jitter.ms": "3600000", **LIMIT})

    assert "3600000" in description_line(cluster, topic, "segment.jitter.ms")
    assert "no effect" in description_line(cluster, topic, "segment.jitter.ms")
    assert "no effect" not in description_line(cluster, topic, "max.message.bytes")


def test_topic_describe_shows_the_batch_limit_of_the_node_if_it_is_lower(cluster, admin):
    topic = admin.create_topic({"max.message.bytes": "1000000000"})

    assert admin.settings(topic)["max.message.bytes"] == "1000000000"
    assert "4194304 bytes applies" in description_line(cluster, topic, "max.message.bytes")


def write_kafka(cluster, topic, records):
    confluent.write(cluster.brokers, topic, records)


def write_cli(cluster, topic, records):
    native.write_grpc(cluster, topic, records, "none")


@pytest.mark.parametrize(
    ("write", "error", "message"),
    [
        pytest.param(write_kafka, KafkaException, "MSG_SIZE_TOO_LARGE", id="kafka"),
        pytest.param(native.write_http, urllib.error.HTTPError, "413", id="http"),
        pytest.param(write_cli, RuntimeError, r"\b2000\b", id="cli"),
    ],
)
def test_max_message_bytes_limits_only_its_topic(cluster, admin, topic, write, error, message):
    limited = admin.create_topic(LIMIT)

    write(cluster, limited, [BELOW_LIMIT])
    with pytest.raises(error, match=message):
        write(cluster, limited, [ABOVE_LIMIT])
    write(cluster, topic, [ABOVE_LIMIT])

    admin.change_settings(limited, dict.fromkeys(LIMIT))
    write(cluster, limited, [ABOVE_LIMIT])
    assert native.read_http(cluster, limited) == {0: BELOW_LIMIT, 1: ABOVE_LIMIT}


def test_the_cli_writes_many_small_records_to_a_topic_with_a_low_limit(cluster, admin):
    topic = admin.create_topic(LIMIT)
    lines = b"".join(b"%100d\n" % number for number in range(200))

    cluster.seedlog("produce", "-t", topic, "-z", "none", input=lines)
    assert cluster.seedlog("consume", "-t", topic) == lines


def test_the_settings_of_a_thousand_topics_survive_a_restart():
    # The topic `default` is the thousandth.
    topics = {f"tuned-{number}": TUNING | LIMIT | {"segment.ms": str(60_000 + number)} for number in range(999)}

    # With small segments, the settings pass through checkpoints.
    with SeedlogCluster(1, [STABLE_LEADER, "--segment-bytes-max=64KiB"]) as cluster:
        admin = Admin(cluster.brokers)
        new_topics = [NewTopic(name, config=settings) for name, settings in topics.items()]
        for start in range(0, len(new_topics), 50):
            for future in admin.create_topics(new_topics[start : start + 50]).values():
                future.result()

        until("a checkpoint exists", lambda: any(cluster.nodes[0].data_directory.glob("raft/0/*.state")))
        cluster.kill()
        cluster.start()

        admin = Admin(cluster.brokers)
        for resource, future in admin.describe_configs([ConfigResource("topic", name) for name in topics]).items():
            expected = topics[resource.name]
            assert {name: future.result()[name].value for name in expected} == expected
        with pytest.raises(KafkaException, match="MSG_SIZE_TOO_LARGE"):
            write_kafka(cluster, "tuned-0", [ABOVE_LIMIT])


@pytest.mark.parametrize(("codec", "length"), [("none", 1900), ("zstd", 9000)])
def test_the_cli_skips_no_line_whose_batch_is_within_max_message_bytes(cluster, admin, codec, length):
    topic = admin.create_topic(LIMIT)
    line = b"x" * length + b"\n"

    cluster.seedlog("produce", "--topic", topic, "--continue-on-error", "--compression", codec, input=line)
    assert cluster.seedlog("consume", "--topic", topic) == line


@pytest.mark.parametrize("later_limit", ["3000000", "1000", "default"])
def test_a_mirror_copies_a_large_record_and_the_current_limit_of_its_topic(later_limit):
    line = b"x" * 2_000_000 + b"\n"
    with SeedlogCluster(1) as source, SeedlogCluster(1) as destination:
        source.seedlog("topic", "create", "large", "--config", "max.message.bytes=3000000")
        source.seedlog("produce", "--topic", "large", "--compression", "none", input=line)
        source.seedlog("topic", "set", "large", "--config", f"max.message.bytes={later_limit}")

        destination.seedlog("mirror", "--once", "--from", source.brokers)
        assert destination.seedlog("consume", "--topic", "large") == line
        settings = {it["name"]: it["value"] for it in destination.nodes[0].http("/v1/topics/large")["configs"]}
        assert settings.get("max.message.bytes", "default") == later_limit


def test_an_empty_cleanup_policy_over_http_does_not_turn_retention_off(cluster, topic):
    with pytest.raises(urllib.error.HTTPError, match="400"):
        cluster.nodes[0].http(f"/v1/topics/{topic}", {"cleanup_policy": ""}, "PATCH")


def test_one_request_can_name_every_setting_of_a_thousand_topics(admin, topic):
    resets = [ConfigEntry(name, None, incremental_operation=AlterConfigOpType.DELETE) for name in admin.settings(topic)]
    existing = ConfigResource("topic", topic, incremental_configs=resets)
    missing = [ConfigResource("topic", f"missing-{number}", incremental_configs=resets) for number in range(999)]

    admin.incremental_alter_configs([*missing, existing])[existing].result()
