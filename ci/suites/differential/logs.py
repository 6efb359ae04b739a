"""Requests that cases use to prepare and inspect topics."""

import uuid

from fixtures.raw.batches import BASE_TIME, Record, batch
from fixtures.raw.fields import metadata_request, position

from .run import Run
from .system import TOPIC_RESOURCE

LATEST = -1
EARLIEST = -2
MAX_TIMESTAMP = -3

UNKNOWN_TOPIC_ID = uuid.UUID(int=12345)
DYNAMIC_TOPIC_CONFIG = 1


def produce_request(topic: str, records: bytes | None, partition: int = 0, acks: int = -1) -> dict:
    return {"acks": acks, "topic_data": [{"name": topic, "partition_data": [{"index": partition, "records": records}]}]}


def append(run: Run, records: bytes, partition: int = 0) -> None:
    run.system.call("Produce", **produce_request(run.topic, records, partition))


def create_filled_topic(run: Run) -> None:
    """Partition 0 gets three batches of two records, whose timestamps are out of order. Partition 1 remains empty."""
    run.create_topic(partitions=2)
    for times in ([10, 20], [50, 30], [40, 50]):
        append(run, batch(*(Record(b"at %d" % time, timestamp=BASE_TIME + time) for time in times)))


def delete_records_request(topic: str, offset: int, partition: int = 0) -> dict:
    return {"topics": [{"name": topic, "partitions": [{"partition_index": partition, "offset": offset}]}]}


def delete_records(run: Run, offset: int) -> None:
    run.system.call("DeleteRecords", **delete_records_request(run.topic, offset))


def delete_topics_request(*names: str) -> dict:
    return {"topic_names": list(names), "topics": [{"name": name} for name in names]}


def delete_topic(run: Run) -> None:
    run.system.call("DeleteTopics", **delete_topics_request(run.topic))
    run.system.settle()


def topic_id(run: Run) -> uuid.UUID:
    return run.system.call("Metadata", **metadata_request(run.topic))["topics"][0].get("topic_id")


def list_offsets_request(topic: str, timestamp: int, partition: int = 0, **fields) -> dict:
    query = {"partition_index": partition, "timestamp": timestamp, **fields}
    return {"topics": [{"name": topic, "partitions": [query]}]}


def offset_at(run: Run, timestamp: int) -> int:
    response = run.system.call("ListOffsets", **list_offsets_request(run.topic, timestamp))
    return response["topics"][0]["partitions"][0]["offset"]


def fetch_request(run: Run, *positions: dict) -> dict:
    return {"topics": [{"topic": run.topic, "topic_id": topic_id(run), "partitions": list(positions)}]}


def compare_log(run: Run, label: str = "log") -> None:
    run.compare_effect(label, "Fetch", **fetch_request(run, position()))


def topic_resource(topic: str, **fields) -> dict:
    return {"resource_type": TOPIC_RESOURCE, "resource_name": topic, **fields}


def config_entries(settings: dict[str, str | None]) -> list[dict]:
    return [{"name": name, "value": value} for name, value in settings.items()]


def overrides(run: Run) -> dict[str, str]:
    """The settings that have been set for the topic."""
    response = run.system.call("DescribeConfigs", resources=[topic_resource(run.topic, configuration_keys=None)])
    configs = response["results"][0]["configs"]
    return {config["name"]: config["value"] for config in configs if config["config_source"] == DYNAMIC_TOPIC_CONFIG}


def quorum_request(topic: str = "__cluster_metadata", partition: int = 0) -> dict:
    return {"topics": [{"topic_name": topic, "partitions": [{"partition_index": partition}]}]}
