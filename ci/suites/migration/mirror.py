"""Runs `seedlog mirror` from Kafka, and compares both clusters with a client that shares no code with it."""

import contextlib
import subprocess
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from fixtures import Cluster, SeedlogCluster, running
from fixtures.apps.waiting import PATIENCE, eventually


class Mirror:
    def __init__(self, kafka_brokers: str, seedlog: SeedlogCluster, *flags: object):
        self.command = [seedlog.program, "mirror", f"--from=kafka://{kafka_brokers}", *map(str, flags)]
        self.command.append("--log-format=text")
        self.options = {"env": seedlog.client_environment(), "cwd": seedlog.directory}
        self.log_file = seedlog.directory / "mirror.log"

    def _command_with(self, flags: tuple[str, ...]) -> list[str]:
        """Confirms a cutover."""
        return [*self.command, *flags, *(["--yes"] if "--cut-over" in flags else [])]

    def try_run(self, *flags: str) -> subprocess.CompletedProcess:
        """The result has stderr in `stdout`."""
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.run(self._command_with(flags), timeout=PATIENCE, **output, **self.options)

    def succeeds(self, *flags: str) -> str:
        result = self.try_run(*flags)
        assert result.returncode == 0, result.stdout
        return result.stdout

    def fails(self, flag: str, message: str) -> str:
        result = self.try_run(flag)
        assert result.returncode == 1 and message in result.stdout, result.stdout
        return result.stdout

    def cut_over_when_idle(self) -> None:
        """Repeats the cutover while the sessions and transactions of a stopped application expire."""

        def has_succeeded() -> bool:
            result = self.try_run("--cut-over")
            is_busy = any(reason in result.stdout for reason in ("has members", "open transaction", "being written"))
            assert result.returncode == 0 or is_busy, result.stdout
            return result.returncode == 0

        eventually("the cutover succeeds", has_succeeded)

    @contextlib.contextmanager
    def running(self, *flags: str):
        """Ends with SIGKILL."""
        with (
            self.log_file.open("a") as log,
            running(*self._command_with(flags), stdout=log, stderr=log, **self.options) as process,
        ):
            yield process
            assert process.poll() is None, self.log()

    def log(self) -> str:
        return self.log_file.read_text()


class Record(NamedTuple):
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list | None


class Contents(NamedTuple):
    records: list[Record]
    # The first and the next offset of each partition.
    offsets: list[tuple[int, int]]


def read_committed(cluster: Cluster, topic: str) -> Contents:
    settings = {"bootstrap.servers": cluster.brokers, "group.id": "unused", "enable.auto.commit": False}
    settings |= {"enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 20, "log_level": 0}
    with contextlib.closing(Consumer(settings | {"isolation.level": "read_committed"})) as consumer:
        numbers = sorted(consumer.list_topics(topic, PATIENCE).topics[topic].partitions)
        partitions = [TopicPartition(topic, number, OFFSET_BEGINNING) for number in numbers]
        offsets = [consumer.get_watermark_offsets(partition, PATIENCE) for partition in partitions]
        consumer.assign(partitions)

        records = []
        unfinished = set(numbers)
        while unfinished:
            message = consumer.poll(PATIENCE)
            if message.error():
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                unfinished.discard(message.partition())
                continue
            content = message.key(), message.value(), message.headers()
            records.append(Record(message.partition(), message.offset(), message.timestamp()[1], *content))
    return Contents(sorted(records), offsets)


def live_records(records: list[Record]) -> list[Record]:
    latest = {(record.partition, record.key): record for record in records}
    return sorted(record for record in latest.values() if record.value is not None)


def assert_same_topic(kafka: Cluster, seedlog: Cluster, topic: str, is_compacted: bool = False) -> Contents:
    """The clusters compact at different times, so each may lack overwritten records. Returns what Kafka has."""
    original, copy = read_committed(kafka, topic), read_committed(seedlog, topic)
    assert original.records, f"{topic} is empty"
    assert copy.offsets == original.offsets, topic
    if is_compacted:
        is_same = live_records(copy.records) == live_records(original.records)
        by_offset = {record[:2]: record for record in original.records}
        is_same &= all(by_offset.get(record[:2], record) == record for record in copy.records)
    else:
        is_same = copy.records == original.records
    # Comparing the lists in the assertion would print them.
    assert is_same, f"{topic}: {len(copy.records)} records differ from the {len(original.records)} in Kafka"
    return original
