"""DescribeConfigs, AlterConfigs and IncrementalAlterConfigs."""

from fixtures.raw.protocol import succeeded

from ..logs import config_entries, overrides, topic_resource
from ..registry import case

BROKER_RESOURCE = 4

SET = 0
DELETE = 1
APPEND = 2
SUBTRACT = 3

# For each topic setting of Kafka: valid values, the values around its limits, and unusual spellings.
VALUES = {
    "cleanup.policy": ["compact", "delete , compact", "compact,delete,compact", "", "compact,", "Compact"],
    "compression.gzip.level": ["-1", "0", "9", "10"],
    "compression.lz4.level": ["0", "1", "17", "18"],
    "compression.type": ["uncompressed", " lz4 ", "LZ4", "none"],
    "compression.zstd.level": ["-131073", "-131072", "22", "23"],
    "delete.retention.ms": ["-1", "0"],
    "errors.deadletterqueue.group.enable": ["false", "true"],
    "file.delete.delay.ms": ["-1", "0"],
    "flush.messages": ["0", "1", "1000"],
    "flush.ms": ["-1", "0"],
    "follower.replication.throttled.replicas": ["", "0:1", "0"],
    "index.interval.bytes": ["-1", "0"],
    "internal.segment.bytes": ["1000", "x"],
    "leader.replication.throttled.replicas": ["*", "0:1, 1:2", "x"],
    "local.retention.bytes": ["-3", "-2", "1000"],
    "local.retention.ms": ["-3", "-2", "1000"],
    "max.compaction.lag.ms": ["0", "1"],
    "max.decompressed.message.bytes": ["0", "1000", "2147483639", "2147483640"],
    "max.message.bytes": ["-1", "0", "2147483647", "2147483648"],
    "message.timestamp.after.max.ms": ["-1", "1000", "9223372036854775807"],
    "message.timestamp.before.max.ms": ["-1", "1000", "9223372036854775807"],
    "message.timestamp.type": ["CreateTime", "LogAppendTime", "createtime"],
    "min.cleanable.dirty.ratio": ["-0.1", "0.0001", "1.0E-4", "0.001", ".10", "1", "1.1", "NaN"],
    "min.compaction.lag.ms": ["-1", "1000"],
    "min.insync.replicas": ["0", "1", "2", "3"],
    "preallocate": ["TRUE", "1"],
    "remote.copy.lag.bytes": ["-2", "-1"],
    "remote.copy.lag.ms": ["-2", "-1"],
    "remote.log.copy.disable": ["true"],
    "remote.log.delete.on.disable": ["true"],
    "remote.storage.enable": ["false", "true"],
    "retention.bytes": ["-5", "-1", "0", "9223372036854775807", "9223372036854775808"],
    "retention.ms": ["-2", "-1", "0", " 5", "+05", "5.0", "", None],
    "segment.bytes": ["1048575", "1048576"],
    "segment.index.bytes": ["3", "4"],
    "segment.jitter.ms": ["-1", "0"],
    "segment.ms": ["0", "1"],
    "unclean.leader.election.enable": ["false", "true"],
}


def broker_resource(name, **fields):
    return {"resource_type": BROKER_RESOURCE, "resource_name": str(name), **fields}


def change(name, operation, value=None):
    return {"name": name, "config_operation": operation, "value": value}


def alter(run, label, configs, **fields):
    """Observes the result of a change and, if it succeeds, the settings that the topic has afterwards."""
    response = run.send(resources=[topic_resource(run.topic, configs=configs)], **fields).response()
    if succeeded(response):
        run.system.pass_barrier()
        response["responses"][0]["afterwards"] = overrides(run)
    run.observe(label, response)


@case("DescribeConfigs", short=True)
def topic(run):
    def describe(label, keys, **fields):
        return run.compare(label, resources=[topic_resource(run.topic, configuration_keys=keys)], **fields)

    run.create_topic(settings={"cleanup.policy": "compact", "segment.ms": "600000", "retention.bytes": "-1"})
    response = describe("all", None)
    assert {config["name"] for config in response["results"][0]["configs"]} <= set(VALUES)

    describe("empty list", [])
    describe("some", ["cleanup.policy", "segment.bytes", "unknown"])
    describe("synonyms", None, include_synonyms=True)
    describe("documentation", ["cleanup.policy"], include_documentation=True)


@case("DescribeConfigs")
def other_resources(run):
    keys = ["auto.create.topics.enable", "num.partitions", "log.cleanup.policy", "unknown"]
    resources = {
        "unknown topic": topic_resource(run.missing),
        "invalid topic": topic_resource("a b"),
        "broker": broker_resource(run.system.leader_id),
        "default of brokers": broker_resource(""),
        "unknown broker": broker_resource(99),
        "invalid broker": broker_resource("x"),
        "unknown type": {"resource_type": 99, "resource_name": "x"},
    }
    for label, resource in resources.items():
        run.compare(label, resources=[resource | {"configuration_keys": keys}])


@case("AlterConfigs", short=True)
def replacement(run):
    run.create_topic(settings={"retention.bytes": "1000"})
    alter(run, "validate", config_entries({"retention.ms": "1000"}), validate_only=True)
    alter(run, "replace", config_entries({"retention.ms": "2000", "segment.ms": "3000"}))
    alter(run, "nothing", [])


@case("AlterConfigs", first_version=2)
def values(run):
    run.create_topic()
    for name, candidates in VALUES.items():
        for value in candidates:
            alter(run, f"{name}={value}", config_entries({name: value}))


@case("AlterConfigs")
@case("IncrementalAlterConfigs")
def invalid_changes(run):
    run.create_topic(settings={"retention.bytes": "1000"})
    valid = config_entries({"retention.ms": "1000"})

    alter(run, "unknown name", valid + config_entries({"unknown": "1"}))
    alter(run, "name from Kafka 3", config_entries({"message.format.version": "2.8"}))
    alter(run, "invalid value", valid + config_entries({"segment.ms": "x"}))
    alter(run, "validate", config_entries({"segment.ms": "x"}), validate_only=True)
    alter(run, "null", config_entries({"retention.ms": None}))
    alter(run, "setting twice", valid + valid)
    alter(run, "conflict", config_entries({"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "5"}))
    run.observe("settings", overrides(run))

    run.compare("unknown topics", resources=[topic_resource(name, configs=valid) for name in (run.missing, "a b", "")])
    run.compare("unknown type", resources=[{"resource_type": 99, "resource_name": "x", "configs": valid}])

    broker = broker_resource(run.system.leader_id, configs=config_entries({"log.retention.ms": "1000000"}))
    run.compare("broker", resources=[broker], validate_only=True)


@case("IncrementalAlterConfigs", short=True)
def set_and_delete(run):
    run.create_topic(settings={"retention.bytes": "1000"})
    alter(run, "validate", [change("retention.ms", SET, "1000")], validate_only=True)
    alter(run, "set", [change("retention.ms", SET, "2000"), change("max.compaction.lag.ms", SET, "5")])
    alter(run, "conflict with an earlier change", [change("min.compaction.lag.ms", SET, "10")])
    alter(run, "nothing", [])
    alter(run, "delete", [change("retention.ms", DELETE, "ignored")])
    alter(run, "delete an unknown name", [change("unknown", DELETE)])
    alter(run, "delete all", [change(name, DELETE) for name in VALUES])


@case("IncrementalAlterConfigs")
def repeated_topic(run):
    """AlterConfigs has no such case, because Kafka never answers that request."""
    run.create_topic()
    run.compare("twice", resources=[topic_resource(run.topic, configs=[change("retention.ms", SET, "1000")])] * 2)
    run.observe("settings", overrides(run))


@case("IncrementalAlterConfigs")
def lists(run):
    run.create_topic()
    alter(run, "append to the default", [change("cleanup.policy", APPEND, "compact")])
    alter(run, "append again", [change("cleanup.policy", APPEND, "compact,delete")])
    alter(run, "append an invalid element", [change("cleanup.policy", APPEND, "x")])
    alter(run, "append null", [change("cleanup.policy", APPEND)])
    alter(run, "subtract", [change("cleanup.policy", SUBTRACT, "delete")])
    alter(run, "subtract a missing element", [change("cleanup.policy", SUBTRACT, "x")])
    alter(run, "subtract the last element", [change("cleanup.policy", SUBTRACT, "compact")])
    alter(run, "append to a number", [change("retention.ms", APPEND, "1")])
    alter(run, "subtract from a number", [change("retention.ms", SUBTRACT, "1")])


@case("IncrementalAlterConfigs", short=True)
def cluster_defaults(run):
    def alter_defaults(label, *configs):
        run.compare(label, resources=[broker_resource("", configs=list(configs))])

    def describe(label, resource, *keys):
        resources = [resource | {"configuration_keys": list(keys)}]
        run.compare_effect(label, "DescribeConfigs", resources=resources, include_synonyms=True)

    # The values are so large that they do not affect the topics of other cases.
    defaults = {"log.retention.ms": "9000000000000", "log.retention.bytes": "9000000000000"}
    run.create_topic(settings={"retention.bytes": "1000"})
    alter_defaults("set", *(change(name, SET, value) for name, value in defaults.items()))
    describe("defaults", broker_resource(""), *defaults)
    describe("broker", broker_resource(run.system.leader_id), *defaults)
    describe("topic", topic_resource(run.topic), "retention.ms", "retention.bytes")

    alter_defaults("invalid value", change("message.max.bytes", SET, "x"))
    alter_defaults("read-only setting", change("log.retention.hours", SET, "1"))
    alter_defaults("delete", *(change(name, DELETE) for name in defaults))
    describe("no defaults", broker_resource(""), *defaults)
