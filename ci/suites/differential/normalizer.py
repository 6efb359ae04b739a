"""Removes from a response what would also differ between two clusters of Kafka."""

import re
import time
from collections import Counter, defaultdict
from collections.abc import Iterable

from kafka.errors import for_code

from fixtures.raw import batches

from .system import System

CASE_PREFIX = re.compile(r"case\d+-")

FREE_TEXT_FIELDS = {"error_message", "batch_index_error_message"}

# The order of an array has no meaning if its elements have one of these fields, which identify them.
KEY_FIELDS = (
    "name topic resource_name group_id member_id transactional_id partition_index index current_txn_start_offset "
    "principal user mechanism"
).split()

TIME_FIELDS = {
    "timestamp",
    "first_timestamp",
    "max_timestamp",
    "last_timestamp",
    "log_append_time_ms",
    "transaction_start_time_ms",
}


def keyed(entries: Iterable[tuple[str, object]]) -> dict:
    """Like `dict`, but keeps the entries of a repeated key as `key#2`, `key#3` and so on."""
    counts = Counter()
    result = {}
    for key, value in entries:
        counts[key] += 1
        result[key if counts[key] == 1 else f"{key}#{counts[key]}"] = value
    return result


class Normalizer:
    """Replaces ids, addresses and the current time with placeholders, and hides the topics and groups of other cases.

    Only plausible values are replaced: an id that belongs to no node, for example, remains and makes a difference.
    """

    def __init__(self, system: System, prefix: str):
        self.system = system
        self.prefix = prefix
        self.start_ms = int(time.time() * 1000)
        self.placeholders: dict[str, dict] = defaultdict(dict)

    def placeholder(self, kind: str, identifier: object) -> str:
        """Numbers the ids of a kind in the order of their first appearance, so equal ids remain equal."""
        known = self.placeholders[kind]
        return known.setdefault(identifier, f"<{kind}{len(known) + 1}>")

    def normalize(self, value):
        match value:
            case dict():
                return {name: self._field(name, value) for name in value if name not in FREE_TEXT_FIELDS}
            case list():
                return self._array([self.normalize(element) for element in value])
            case str():
                return value.replace(self.prefix, "")
            case set():
                return sorted(value)
        return value

    def _array(self, elements: list) -> list | dict:
        if not elements or not isinstance(elements[0], dict):
            return elements

        key = next((name for name in KEY_FIELDS if name in elements[0]), None)
        if key is None:
            return {str(index): element for index, element in enumerate(elements)}

        entries = ((str(element[key]), element) for element in sorted(elements, key=repr))
        return keyed((name, element) for name, element in entries if not CASE_PREFIX.match(name))

    def _field(self, name: str, struct: dict):
        value = struct[name]
        nodes = self.system.nodes

        match name:
            case "error_code" | "partition_error_code":
                return for_code(value).message if value else "NONE"
            case "cluster_id" if value == self.system.cluster_id:
                return "<cluster>"
            case "node_id" | "broker_id" | "leader_id" | "controller_id" if value in nodes:
                return "<node>"
            case "resource_name" if value in map(str, nodes):
                return "<node>"
            case "port" if node := nodes.get(struct.get("node_id", struct.get("broker_id"))):
                return "<port>" if value == node.port else value
            case "replica_nodes":
                return self.roles(value, struct["leader_id"])
            case "isr_nodes":
                return sorted(self.roles(value, struct["leader_id"]))
            case "partitions" if value and isinstance(value[0], int):
                return sorted(value)
            case "mechanisms":
                return sorted(value)
            case "log_dir" if value.startswith("/"):
                return "<directory>"
            case "total_bytes" | "usable_bytes" if 0 < struct["usable_bytes"] <= struct["total_bytes"]:
                return "<size>"
            case "topic_id" if value:
                return self.placeholder("topic", value)
            case "member_id" | "leader" if value:
                return self.placeholder("member", value)
            # The systems count epochs in different steps.
            case "member_epoch" | "group_epoch" | "assignment_epoch" if value > 0:
                return "<epoch>"
            case "producer_id" if value >= 0:
                return self.placeholder("producer", value)
            case _ if name in TIME_FIELDS and self.start_ms <= value <= time.time() * 1000:
                return "<now>"
            case "documentation" if value:
                return "<text>"
            case "synonyms":
                # Their order is their precedence.
                return ", ".join("{source}:{name}={value}".format_map(synonym) for synonym in value)
            case "records" if value is not None:
                return self.normalize(batches.decode(value))
        return self.normalize(value)

    def roles(self, replicas: list[int], leader: int) -> list[str]:
        unused = {node: "leader" if node == leader else "follower" for node in self.system.nodes}
        return [unused.pop(replica, str(replica)) for replica in replicas]
