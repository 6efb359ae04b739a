"""Checks a MirrorMaker 2 copy between Kafka and seedlog, as described in mirror-maker.md.

Needs the package confluent-kafka. Reads common.properties, kafka.conf and seedlog.conf in the current directory.
"""

import argparse
import hashlib
import itertools
import json
import re
import sys
import time
from contextlib import closing
from dataclasses import asdict, dataclass
from pathlib import Path

from confluent_kafka import (
    Consumer,
    IsolationLevel,
    KafkaError,
    KafkaException,
    Producer,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, OffsetSpec

TIMEOUT_SECONDS = 60
PROGRESS = Path("compared.json")
CUTOVER = Path("cutover.json")
INTERNAL_TOPICS = r"__.*, mm2.*\.internal, .*\.checkpoints\.internal, (.*\.)?heartbeats"
POSITIONS_TOPIC = "mm2-offsets.seedlog.internal"
CONSUMER_SETTINGS = {
    "group.id": "migration-check",
    "enable.auto.commit": False,
    "enable.partition.eof": True,
    "auto.offset.reset": "earliest",
    "isolation.level": "read_committed",
    "fetch.wait.max.ms": 5,
    "fetch.queue.backoff.ms": 10,
}


@dataclass
class Partition:
    topic: str
    topic_id: int
    number: int
    start: int
    end: int
    has_open_transaction: bool
    is_compacted: bool
    has_retention: bool
    keeps_timestamps: bool

    @property
    def name(self):
        return f"{self.topic}, partition {self.number}"

    @property
    def id(self):
        """Offsets are saved under this key, so they never apply to a recreated topic."""
        return f"{self.topic}:{self.topic_id}:{self.number}"

    @property
    def seedlog_topic_id(self):
        """In seedlog, the last four bytes of a topic's UUID are its id."""
        return self.topic_id & 0xFFFF_FFFF


class Cutover:
    """The ends of the partitions at the cutover. `seedlog mirror --cut-over` writes the same file."""

    def __init__(self):
        self.topics = json.loads(CUTOVER.read_text())

    def kafka_end(self, partition):
        return self._end(partition, "source_ends") or 0

    def seedlog_end(self, partition):
        """None for a partition that has been added or recreated since."""
        is_same_topic = self.topics.get(partition.topic, {}).get("topic_id") == partition.seedlog_topic_id
        return self._end(partition, "ends") if is_same_topic else None

    def _end(self, partition, side):
        ends = self.topics.get(partition.topic, {}).get(side, [])
        return ends[partition.number] if partition.number < len(ends) else None


@dataclass
class Position:
    """The offsets at which the comparison of a partition continues."""

    source: int = 0
    target: int = 0


def read_properties(file):
    text = re.sub(r"\\\n\s*", "", Path(file).read_text())
    return dict(re.findall(r"^[ \t]*([^#\s=]+)[ \t]*=[ \t]*(.*?)[ \t]*$", text, re.MULTILINE))


def matches(patterns, topic):
    return re.fullmatch("|".join(pattern.strip() for pattern in patterns.split(",")), topic)


class Cluster:
    def __init__(self, name):
        self.name = name
        self.settings = read_properties(f"{name}.conf")
        self.admin = AdminClient(self.settings)
        self.consumer = Consumer(self.settings | CONSUMER_SETTINGS)

    def close(self):
        self.consumer.close()

    def topics(self):
        topics = self.admin.list_topics(timeout=TIMEOUT_SECONDS).topics
        return {topic for topic in topics if not matches(INTERNAL_TOPICS, topic)}

    def selected_topics(self):
        # Java removes one level of backslashes.
        mirror = {key: re.sub(r"\\(.)", r"\1", value) for key, value in read_properties("common.properties").items()}
        included = mirror.get("topics", ".*")
        excluded = mirror.get("topics.exclude", r".*\.replica")
        return {topic for topic in self.topics() if matches(included, topic) and not matches(excluded, topic)}

    def partitions(self):
        """The current state of the selected topics, by partition name."""
        names = sorted(self.selected_topics())
        if not names:
            return {}
        topics = [response.result() for response in self.admin.describe_topics(TopicCollection(names)).values()]
        responses = self.admin.describe_configs([ConfigResource("topic", name) for name in names])
        settings = {resource.name: response.result() for resource, response in responses.items()}
        ids = {topic.name: topic.topic_id.get_least_significant_bits() for topic in topics}
        keys = [TopicPartition(topic.name, partition.id) for topic in topics for partition in topic.partitions]

        def offsets(which, isolation):
            responses = self.admin.list_offsets(dict.fromkeys(keys, which), isolation_level=isolation)
            return {key: response.result().offset for key, response in responses.items()}

        starts = offsets(OffsetSpec.earliest(), IsolationLevel.READ_UNCOMMITTED)
        ends = offsets(OffsetSpec.latest(), IsolationLevel.READ_UNCOMMITTED)
        stable_ends = offsets(OffsetSpec.latest(), IsolationLevel.READ_COMMITTED)
        partitions = [
            Partition(
                topic=key.topic,
                topic_id=ids[key.topic],
                number=key.partition,
                start=starts[key],
                end=ends[key],
                has_open_transaction=stable_ends[key] < ends[key],
                is_compacted="compact" in settings[key.topic]["cleanup.policy"].value,
                has_retention="delete" in settings[key.topic]["cleanup.policy"].value,
                keeps_timestamps=settings[key.topic]["message.timestamp.type"].value == "CreateTime",
            )
            for key in keys
        ]
        return {partition.name: partition for partition in partitions}

    def records(self, partition, start):
        """Yields the committed records from `start` to `partition.end`. Reads one partition at a time."""
        start = max(start, partition.start)
        if start >= partition.end:
            return
        # Without this, the consumer waits up to a second before it looks up a new topic.
        self.consumer.list_topics(partition.topic, TIMEOUT_SECONDS)
        self.consumer.assign([TopicPartition(partition.topic, partition.number, start)])
        while True:
            record = self.consumer.poll(TIMEOUT_SECONDS)
            if record is None:
                sys.exit(f"{partition.name}: no response from {self.name}")
            if record.error() and record.error().code() != KafkaError._PARTITION_EOF:
                raise KafkaException(record.error())
            if record.error() or record.offset() >= partition.end:
                return
            yield record


def timestamp(record):
    return record.timestamp()[1]


def first_missing(records, copies, position, keeps_timestamps):
    """Returns the first record without a copy, and advances `position` to it. Skips extra copies."""

    def content(record):
        return [record.key(), record.value(), record.headers(), keeps_timestamps and timestamp(record)]

    for record in records:
        wanted = content(record)
        copy = next((copy for copy in copies if content(copy) == wanted), None)
        if copy is None:
            return record
        position.source = record.offset() + 1
        position.target = copy.offset() + 1
    return None


def latest_values(records):
    """A hash of the latest value of each key, or None for a deleted key."""
    return {record.key(): record.value() and hashlib.sha256(record.value()).digest() for record in records}


class Comparison:
    def __init__(self, source, target, accept_deleted):
        self.source = source
        self.target = target
        self.accept_deleted = accept_deleted
        self.started = time.time()
        self.originals = source.partitions()
        self.copies = target.partitions()
        self.progress = json.loads(PROGRESS.read_text()) if PROGRESS.exists() else {}
        # A rollback copies only the records since the cutover.
        self.cutover = Cutover() if source.name == "seedlog" else None

    def run(self):
        """Exits with status 1 unless the copy is complete."""
        left_out = self.source.topics() - self.source.selected_topics()
        if left_out:
            print("topics left out:", ", ".join(sorted(left_out)))
        if not self.originals:
            sys.exit(f"common.properties selects no topic in {self.source.name}")

        problems = {name: self.problem_of(original) for name, original in self.originals.items()}
        PROGRESS.write_text(json.dumps(self.progress))

        for name, current in self.source.partitions().items():
            original = self.originals.get(name)
            if original and original.has_open_transaction:
                problems[name] = problems[name] or "has an open transaction"
            elif not original or original.end != current.end:
                problems[name] = problems.get(name) or "still receives records"

        for name, problem in problems.items():
            if problem:
                print(f"{name}: {problem}")
        if any(problems.values()):
            sys.exit(1)
        print("all records are copied")

    def problem_of(self, original):
        copy = self.copies.get(original.name)
        if not copy:
            return f"does not exist in {self.target.name}"
        if original.is_compacted or copy.is_compacted:
            return self.compare_keys(original, copy)
        return self.compare_records(original, copy)

    def first_position(self, original, copy):
        if not self.cutover:
            return Position()
        return Position(self.cutover.seedlog_end(original) or 0, self.cutover.kafka_end(copy))

    def compare_keys(self, original, copy):
        """The clusters compact at different times, so only the latest values have to agree."""
        wanted = latest_values(self.source.records(original, 0))
        found = latest_values(self.target.records(copy, 0))
        # A key that only the target has is a missed deletion, unless the source's retention has removed it.
        has_lost_keys = original.has_retention and original.start > 0
        keys = wanted.keys() if has_lost_keys else wanted.keys() | found.keys()
        count = sum(found.get(key) != wanted.get(key) for key in keys)
        return f"differs in {count} of {len(keys)} keys" if count else None

    def compare_records(self, original, copy):
        key = f"{original.id} {copy.id}"
        position = self.first_position(original, copy)
        if key in self.progress:
            position = Position(**self.progress[key])

        records = self.source.records(original, position.source)
        if self.accept_deleted and position.target < copy.start:
            oldest = next(self.target.records(copy, copy.start), None)
            records = itertools.dropwhile(lambda each: oldest is None or timestamp(each) <= timestamp(oldest), records)
        missing = first_missing(records, self.target.records(copy, position.target), position, copy.keeps_timestamps)
        self.progress[key] = asdict(position)

        if missing is None:
            return None
        if position.target < copy.start:
            return f"offset {missing.offset()} is missing, and {self.target.name} has deleted records"
        age = max(0, self.started - timestamp(missing) / 1000)
        return f"offset {missing.offset()} is missing ({age:.0f} seconds old)"


def cut_over(kafka, seedlog, accept_deleted):
    if CUTOVER.exists():
        sys.exit(f"{CUTOVER} already exists. Replacing it would make a rollback skip the records written since.")
    comparison = Comparison(kafka, seedlog, accept_deleted)
    comparison.run()

    topics = {}
    for name, original in sorted(comparison.originals.items(), key=lambda item: item[1].number):
        copy = comparison.copies[name]
        topic = topics.setdefault(copy.topic, {"topic_id": copy.seedlog_topic_id, "ends": [], "source_ends": []})
        topic["ends"].append(copy.end)
        topic["source_ends"].append(original.end)
    CUTOVER.write_text(json.dumps(topics))


def prepare_rollback(kafka, seedlog, accept_late):
    cutover = Cutover()
    if unmoved := (kafka.selected_topics() & seedlog.selected_topics()) - cutover.topics.keys():
        sys.exit(f"common.properties selects topics that have not been cut over: {', '.join(sorted(unmoved))}")

    late = [partition for partition in kafka.partitions().values() if partition.end != cutover.kafka_end(partition)]
    for partition in late:
        print(f"{partition.name}: written to in kafka after the cutover, from offset {cutover.kafka_end(partition)}")
    if late and not accept_late:
        sys.exit(1)

    topic = NewTopic(POSITIONS_TOPIC, 1, config={"cleanup.policy": "compact"})
    kafka.admin.create_topics([topic])[POSITIONS_TOPIC].result()
    errors = []
    producer = Producer(kafka.settings | {"on_delivery": lambda error, _record: errors.append(error)})
    for partition in seedlog.partitions().values():
        end = cutover.seedlog_end(partition)
        if end is None:
            print(f"{partition.name}: new or recreated, will be copied from its beginning")
            continue
        # MirrorMaker looks up exactly these bytes.
        key = ["MirrorSourceConnector", {"cluster": "seedlog", "partition": partition.number, "topic": partition.topic}]
        value = {"offset": end - 1}
        producer.produce(POSITIONS_TOPIC, key=json.dumps(key, separators=(",", ":")), value=json.dumps(value))
    if producer.flush(TIMEOUT_SECONDS) or any(errors):
        sys.exit(f"could not write to {POSITIONS_TOPIC}: delete that topic, and try again")
    print("ready to copy back")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["check", "cut-over", "prepare-rollback", "check-rollback"])
    parser.add_argument("--accept-deleted", action="store_true", help="skip records that the target no longer retains")
    parser.add_argument("--accept-late", action="store_true", help="roll back although Kafka has new records")
    options = parser.parse_args()

    with closing(Cluster("kafka")) as kafka, closing(Cluster("seedlog")) as seedlog:
        if options.command == "check":
            Comparison(kafka, seedlog, options.accept_deleted).run()
        elif options.command == "cut-over":
            cut_over(kafka, seedlog, options.accept_deleted)
        elif options.command == "prepare-rollback":
            prepare_rollback(kafka, seedlog, options.accept_late)
        else:
            Comparison(seedlog, kafka, options.accept_deleted).run()


if __name__ == "__main__":
    main()
