"""Kafka's command-line tools."""

from datetime import UTC, datetime

from fixtures.raw.batches import BASE_TIME, HOUR_MS

from ..groups import commit, compare_offsets, stable_member
from ..isolation import compare_values
from ..logs import create_filled_topic, delete_records
from ..registry import tool_case
from ..transactions import producers_in_each_state


@tool_case("kafka-topics")
def life_cycle(run):
    topic = f"--topic {run.topic}"
    run.compare_output("create", f"--create {topic} --partitions 2 --config segment.ms=600000")
    run.compare_output("create again", f"--create {topic}", fails=True)
    run.compare_output("create if missing", f"--create {topic} --if-not-exists")
    run.compare_output("more partitions", f"--alter {topic} --partitions 3")
    run.compare_output("fewer partitions", f"--alter {topic} --partitions 1", fails=True)

    run.compare_output("all topics", "--list")
    run.compare_output("describe", f"--describe {topic}")
    for condition in ("under-replicated", "unavailable", "under-min-isr", "at-min-isr"):
        run.compare_output(condition, f"--describe {topic} --{condition}-partitions")

    run.compare_output("delete", f"--delete {topic}")
    run.compare_output("describe a deleted topic", f"--describe {topic}", fails=True)
    run.compare_output("unknown setting", f"--create {topic} --config unknown=1", fails=True)
    run.compare_output("four replicas", f"--create {topic} --replication-factor 4", fails=True)


@tool_case("kafka-configs")
def topic_settings(run):
    run.create_topic()
    topic = f"--topic {run.topic}"
    run.compare_output("no overrides", f"--describe {topic}")
    run.compare_output("all", f"--describe {topic} --all")

    settings = "retention.ms=5000,segment.bytes=2000000,cleanup.policy=[compact,delete]"
    run.compare_output("add", f"--alter {topic} --add-config {settings}")
    run.compare_output("after adding", f"--describe {topic}")
    run.compare_output("delete", f"--alter {topic} --delete-config segment.bytes,cleanup.policy")
    run.compare_output("after deleting", f"--describe {topic}")

    run.compare_output("unknown name", f"--alter {topic} --add-config unknown=1", fails=True)
    run.compare_output("invalid value", f"--alter {topic} --add-config segment.ms=0", fails=True)
    run.compare_output("unknown topic", f"--alter --topic {run.missing} --add-config segment.ms=1", fails=True)


@tool_case("kafka-configs")
def broker_settings(run):
    run.compare_output("overrides", f"--describe --broker {run.system.leader_id}")


@tool_case("kafka-configs")
def cluster_defaults(run):
    defaults = "--entity-type brokers --entity-default"
    run.compare_output("add", f"--alter {defaults} --add-config log.retention.ms=9000000000000")
    run.compare_output("after adding", f"--describe {defaults}")
    run.compare_output("delete", f"--alter {defaults} --delete-config log.retention.ms")


@tool_case("kafka-metadata-quorum")
def quorum(run):
    for report in ("status", "replication"):
        run.compare_output(report, f"describe --{report}")
        # The two logs have different entries and node ids.
        lines = run.observations[report]["stdout"]
        run.observations[report]["stdout"] = sorted(lines) if report == "status" else len(lines)


@tool_case("kafka-consumer-groups")
def active_group(run):
    create_filled_topic(run)
    commit(run, 2)
    stable_member(run)

    for options in ("", " --state", " --state stable", " --state empty", " --type", " --type consumer"):
        run.compare_output(f"list{options}", f"--list{options}")

    group = f"--group {run.group}"
    for options in ("", " --verbose", " --state", " --members", " --members --verbose"):
        run.compare_output(f"describe{options}", f"--describe {group}{options}")

    run.compare_output("reset", f"--reset-offsets {group} --all-topics --to-earliest --execute")
    run.compare_output("delete offsets", f"--delete-offsets {group} --topic {run.topic}", fails=True)
    run.compare_output("delete", f"--delete {group}", fails=True)
    compare_offsets(run)


@tool_case("kafka-consumer-groups")
def empty_group(run):
    create_filled_topic(run)
    commit(run, 2)
    commit(run, 0, partition=1)

    group = f"--group {run.group}"
    run.compare_output("list", "--list --state")
    run.compare_output("state", f"--describe {group} --state")
    run.compare_output("delete offsets", f"--delete-offsets {group} --topic {run.topic}:1")
    run.compare_output("describe", f"--describe {group}")

    run.compare_output("delete", f"--delete {group}")
    run.compare_output("describe a deleted group", f"--describe {group}", fails=True)
    run.compare_output("delete again", f"--delete {group}", fails=True)


@tool_case("kafka-consumer-groups")
def reset_offsets(run):
    create_filled_topic(run)
    delete_records(run, 1)

    reset = f"--reset-offsets --group {run.group} --topic {run.topic}"
    time = datetime.fromtimestamp((BASE_TIME + 25) / 1000, UTC).isoformat(timespec="milliseconds")
    for target in ("to-earliest", "to-latest", "shift-by -2", "to-offset 99", f"to-datetime {time}"):
        label = target.split()[0]
        run.compare_output(label, f"{reset} --{target} --execute")
        compare_offsets(run, f"after {label}")

    run.compare_output("dry run", f"{reset} --to-earliest --dry-run --export")
    compare_offsets(run)


@tool_case("kafka-get-offsets")
def times(run):
    create_filled_topic(run)
    delete_records(run, 1)

    for time in ("earliest", "latest", "max-timestamp"):
        run.compare_output(time, f"--topic {run.topic} --time {time}")
    run.compare_output("timestamp", f"--topic {run.topic} --time {BASE_TIME + 25}")
    run.compare_output("after the last record", f"--topic {run.topic} --time {BASE_TIME + 99}")
    run.compare_output("one partition", f"--topic-partitions {run.topic}:1")
    run.compare_output("unknown topic", f"--topic {run.missing}", fails=True)


@tool_case("kafka-transactions")
def open_transaction(run):
    run.create_topic(partitions=3)
    producers = producers_in_each_state(run)
    run.compare_output("list", "list")
    run.compare_output("list the old ones", f"list --duration-filter {HOUR_MS}")
    for name, producer in producers.items():
        run.compare_output(f"describe {name}", f"describe --transactional-id {producer.transactional_id}")
    run.compare_output("describe an unknown id", f"describe --transactional-id {run.missing}", fails=True)
    run.compare_output("describe producers", f"describe-producers --topic {run.topic} --partition 0")
    # With this limit, each open transaction is a suspect, which the tool then checks with the coordinator.
    run.compare_output("find hanging", f"find-hanging --topic {run.topic} --max-transaction-timeout 0")

    victim = producers["open"]
    run.compare_output("terminate", f"forceTerminateTransaction --transactionalId {victim.transactional_id}")
    compare_values(run)
    run.compare_effect("commit", "EndTxn", **victim.identity, committed=True)
