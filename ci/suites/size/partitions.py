"""Creates topics, and looks up and trims their partitions."""

import collections
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from fixtures import Node
from size.connection import TIMEOUT_MS, Request, call, call_all, checked

LATEST = -1
PARTITIONS_PER_REQUEST = 1000


class Partition(NamedTuple):
    topic: str
    number: int


DEFAULT = Partition("default", 0)

Offsets = dict[Partition, int]


def chunks(items: Sequence, size: int) -> list[Sequence]:
    return [items[start : start + size] for start in range(0, len(items), size)]


def by_topic(partitions: Iterable[Partition], fields: Callable[[Partition], object], key: str = "partitions") -> list:
    """The list of topics in a request. Each has the `fields` of its partitions under `key`."""
    topics = collections.defaultdict(list)
    for partition in partitions:
        topics[partition.topic].append(fields(partition))
    return [{"name": name, key: elements} for name, elements in topics.items()]


def results(response) -> dict:
    """The result for each partition of a response. Raises the first error."""
    return {
        Partition(topic.name, result.partition_index): checked(result)
        for topic in response.topics
        for result in topic.partitions
    }


def create_topics(
    node: Node, names: Sequence[str], partitions_each: int, settings: dict[str, str] | None = None
) -> list[Partition]:
    configs = [{"name": name, "value": value} for name, value in (settings or {}).items()]
    shape = {"num_partitions": partitions_each, "replication_factor": -1, "configs": configs}
    topics = [{"name": name, **shape} for name in names]
    requests = (Request("CreateTopics", 4, topics=chunk, timeout_ms=TIMEOUT_MS) for chunk in chunks(topics, 20))
    for response in call_all(node, requests, in_flight=4):
        for topic in response.topics:
            checked(topic)

    return [Partition(name, number) for name in names for number in range(partitions_each)]


def list_offsets(node: Node, partitions: Sequence[Partition], timestamp: int = LATEST) -> Offsets:
    offsets = {}
    for chunk in chunks(partitions, PARTITIONS_PER_REQUEST):
        topics = by_topic(chunk, lambda partition: {"partition_index": partition.number, "timestamp": timestamp})
        response = call(node, Request("ListOffsets", 1, replica_id=-1, topics=topics))
        offsets |= {partition: result.offset for partition, result in results(response).items()}
    return offsets


def trim(node: Node, starts: Offsets) -> None:
    def request(chunk: Sequence[Partition]) -> Request:
        topics = by_topic(chunk, lambda partition: {"partition_index": partition.number, "offset": starts[partition]})
        return Request("DeleteRecords", 1, topics=topics, timeout_ms=TIMEOUT_MS)

    for response in call_all(node, map(request, chunks(list(starts), PARTITIONS_PER_REQUEST)), in_flight=4):
        results(response)
