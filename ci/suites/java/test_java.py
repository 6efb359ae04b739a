"""Kafka's Java client."""

import re
import subprocess
from pathlib import Path

import pytest

from fixtures import run, running, until
from fixtures.background import repeating
from fixtures.groups.consumers import SEEDLOG, SEEDLOG_COOPERATIVE, program
from fixtures.groups.scenarios import check_leader_failures, check_member_failures
from fixtures.java import class_path, compile_java, java_command
from fixtures.lines import assert_written, check_codec, documented_example, joined
from fixtures.topics import CODECS, unique_name

LEADER_KILLS = 3


@pytest.fixture(scope="module")
def classes() -> str:
    return compile_java(class_path("kafka"), *Path(__file__).parent.glob("*.java"))


@pytest.fixture
def mixes(classes) -> dict[str, list]:
    member = java_command(classes, "Member")
    eager = program("java", *member)
    cooperative = program("java-cooperative", *member, extra=["CooperativeStickyAssignor"])
    return {"java": [eager], "mixed-eager": [eager, SEEDLOG], "mixed-cooperative": [cooperative, SEEDLOG_COOPERATIVE]}


@pytest.mark.parametrize("codec", CODECS)
def test_the_client_writes_and_reads(cluster, classes, codec):
    check_codec(cluster, java_command(classes, "Lines"), codec)


def test_the_admin_client_creates_changes_trims_and_deletes_a_topic(cluster, classes):
    assert run(*java_command(classes, "Administer", cluster.brokers, unique_name())).splitlines() == [
        "nodes: 3",
        "listed: true",
        "created again: TopicExistsException",
        "partitions: 5",
        "replicas: 3",
        "retention.ms: 3600000",
        "retention.bytes: 1000000",
        "merge: InvalidConfigurationException",
        "offset: 3",
        "offset: 7",
        "offset: 10",
        "has bytes: true",
        "deleted: UnknownTopicOrPartitionException",
    ]


def test_the_client_commits_aborts_sends_offsets_and_is_fenced(cluster, classes):
    assert run(*java_command(classes, "Transact", cluster.brokers, unique_name())).splitlines() == [
        "committed: records [first], offset 1",
        "aborted: records [first], offset 1",
        "open: Ongoing",
        "open since offset: OptionalLong[2]",
        "replaced: ProducerFencedException",
        "successor: records [first, fourth], offset 4",
        "terminated: ProducerFencedException",
        "at last: records [first, fourth], offset 4",
        "uncommitted: [first, second, third, fourth, fifth]",
    ]


def test_the_example_of_the_documentation_writes_its_record(cluster, classes, tmp_path):
    topic = unique_name()
    source = tmp_path / "Example.java"
    source.write_text(f"""
        import java.util.*;
        import org.apache.kafka.clients.producer.*;
        import org.apache.kafka.common.serialization.*;

        class Example {{
            public static void main(String[] arguments) throws Exception {{
                {documented_example(cluster, "java", topic)}
            }}
        }}""")

    assert run(*java_command(classes, str(source))) == "0\n"
    assert cluster.seedlog("consume", "-t", topic) == b"hello\n"


@pytest.mark.parametrize("mix", ["java", "mixed-eager", "mixed-cooperative"])
def test_no_record_is_missed_while_members_fail(cluster, mixes, mix):
    check_member_failures(cluster, mixes[mix])


def test_no_group_rebalances_while_leaders_fail(cluster, mixes):
    check_leader_failures(cluster, list(mixes.values()))


def test_the_default_producer_writes_each_record_once_while_leaders_fail(cluster, classes, tmp_path):
    topic = unique_name()
    command = java_command(classes, "Lines", "write", cluster.brokers, topic, "none")
    offsets = tmp_path / "offsets"
    log = tmp_path / "producer.log"
    lines = []

    def send() -> None:
        batch = [b"record %d" % (len(lines) + number) for number in range(10)]
        lines.extend(batch)
        producer.stdin.write(joined(batch))

    def wait_for_more_records() -> None:
        count = len(lines) + 2000
        until("more records are acknowledged", lambda: offsets.read_bytes().count(b"\n") >= count)

    with (
        offsets.open("w") as stdout,
        log.open("w") as stderr,
        running(*command, bufsize=0, stdin=subprocess.PIPE, stdout=stdout, stderr=stderr) as producer,
    ):
        # With a steady flow, each kill interrupts requests in flight.
        with producer.stdin, repeating(send, 0.002):
            wait_for_more_records()
            for _ in range(LEADER_KILLS):
                cluster.wait_until_ready().kill()
                wait_for_more_records()
                cluster.start()
        assert producer.wait(120) == 0

    assert_written(cluster, topic, lines, offsets.read_bytes())
    assert re.search("records sent again: [1-9]", log.read_text())
