"""ListOffsets and DeleteRecords."""

from fixtures.raw.batches import BASE_TIME, Record, batch

from ..logs import (
    EARLIEST,
    LATEST,
    MAX_TIMESTAMP,
    append,
    compare_log,
    config_entries,
    create_filled_topic,
    delete_records,
    delete_records_request,
    list_offsets_request,
    topic_resource,
)
from ..registry import case

EARLIEST_LOCAL = -4


def look_up(run, label, timestamp, **fields):
    run.compare(label, **list_offsets_request(run.topic, timestamp, **fields))


@case("ListOffsets", short=True)
def timestamps(run):
    create_filled_topic(run)
    for time in (0, 10, 11, 30, 50, 51):
        look_up(run, f"time {time}", BASE_TIME + time)
    run.compare("read committed", **list_offsets_request(run.topic, LATEST), isolation_level=1)

    queries = {"earliest": EARLIEST, "latest": LATEST, "1970": 0}
    for label, timestamp in queries.items():
        look_up(run, label, timestamp)
        look_up(run, f"{label} of an empty partition", timestamp, partition=1)

    delete_records(run, 3)
    for label, timestamp in queries.items():
        look_up(run, f"{label} after a deletion", timestamp)


@case("ListOffsets")
def max_timestamp(run):
    create_filled_topic(run)
    look_up(run, "two records have it", MAX_TIMESTAMP)
    look_up(run, "empty partition", MAX_TIMESTAMP, partition=1)

    records = [Record(bytes(100), timestamp=BASE_TIME + time) for time in (60, 80, 70)]
    append(run, batch(*records, codec="gzip"))
    look_up(run, "inside a compressed batch", MAX_TIMESTAMP)


@case("ListOffsets")
def log_append_time(run):
    run.create_topic(settings={"message.timestamp.type": "LogAppendTime"})
    append(run, batch(Record(), Record(timestamp=BASE_TIME + 1)))
    look_up(run, "after the create time", BASE_TIME + 2)
    look_up(run, "maximum", MAX_TIMESTAMP)


@case("ListOffsets")
def changed_timestamp_type(run):
    def append_with(timestamp_type, timestamp):
        configs = config_entries({"message.timestamp.type": timestamp_type})
        run.system.call("AlterConfigs", resources=[topic_resource(run.topic, configs=configs)])
        run.system.settle()
        append(run, batch(Record(timestamp=timestamp)))

    run.create_topic()
    append_with("CreateTime", BASE_TIME)
    append_with("LogAppendTime", BASE_TIME + 1)
    append_with("CreateTime", BASE_TIME + 2)
    look_up(run, "first create time", BASE_TIME)
    look_up(run, "after the first create time", BASE_TIME + 2)
    look_up(run, "maximum", MAX_TIMESTAMP)
    compare_log(run)


@case("ListOffsets")
def invalid_queries(run):
    run.create_topic()
    look_up(run, "unknown partition", LATEST, partition=1)
    look_up(run, "query of a later version", EARLIEST_LOCAL)
    look_up(run, "negative time", -100)
    look_up(run, "future epoch", LATEST, current_leader_epoch=5)
    run.compare("unknown topic", **list_offsets_request(run.missing, LATEST))
    run.compare("follower", run.system.follower, **list_offsets_request(run.topic, LATEST))

    query = {"partition_index": 0, "timestamp": LATEST}
    run.compare("partition twice", topics=[{"name": run.topic, "partitions": [query, query]}])


@case("DeleteRecords", short=True)
def offsets(run):
    create_filled_topic(run)
    for offset in (0, 3, 1, 7, -2, LATEST):
        run.compare(f"offset {offset}", **delete_records_request(run.topic, offset))
        run.compare_effect(f"start after {offset}", "ListOffsets", **list_offsets_request(run.topic, EARLIEST))

    run.compare("empty partition", **delete_records_request(run.topic, LATEST, partition=1))
    run.compare("unknown partition", **delete_records_request(run.topic, 0, partition=2))
    run.compare("unknown topic", **delete_records_request(run.missing, 0))


@case("DeleteRecords")
def compacted_topic(run):
    run.create_topic(settings={"cleanup.policy": "compact"})
    append(run, batch())
    run.compare("all records", **delete_records_request(run.topic, 1))
