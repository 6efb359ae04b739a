"""Compares the topics that a pattern subscribes to with those that Kafka's RE2/J matches. SEED selects the patterns."""

import os
import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from fixtures import SeedlogCluster, run
from fixtures.java import class_path, compile_java, java_command
from fixtures.raw.protocol import TIMEOUT_MS, succeeded

from . import patterns
from .system import BARRIER_TOPIC, System, announced_versions

REFUSED = {"(refused)"}
INVALID_REGULAR_EXPRESSION = 128
NAMES = [*patterns.NAMES, "default", BARRIER_TOPIC]


class Subscriber:
    def __init__(self, system: System) -> None:
        self.system = system
        topics = system.call("Metadata", topics=None)["topics"]
        self.names = {topic["topic_id"]: topic["name"] for topic in topics}

    def topics(self, pattern: str) -> set[str]:
        """The assignment of a group's only member."""
        member = {"group_id": "patterns", "member_id": "member"}
        joining = {"rebalance_timeout_ms": TIMEOUT_MS, "subscribed_topic_regex": pattern, "topic_partitions": []}
        response = self.system.send("ConsumerGroupHeartbeat", **member, **joining, member_epoch=0).response()
        if response["error_code"] == INVALID_REGULAR_EXPRESSION:
            return REFUSED
        assert succeeded(response), (pattern, response)

        self.system.call("ConsumerGroupHeartbeat", **member, member_epoch=-1)
        return {self.names[topic["topic_id"]] for topic in response["assignment"]["topic_partitions"]}


@pytest.fixture(scope="module")
def subscriber() -> Iterator[Subscriber]:
    with SeedlogCluster(1) as cluster:
        system = System(cluster, announced_versions(cluster))
        topics = [{"name": name, "num_partitions": 1, "replication_factor": -1} for name in patterns.NAMES]
        system.call("CreateTopics", topics=topics)
        yield Subscriber(system)


def matches_in_kafka(candidates: list[str]) -> list[set[str]]:
    classes = compile_java(class_path("kafka"), Path(__file__).with_name("MatchPatterns.java"))
    output = run(*java_command(classes, "MatchPatterns", *NAMES), input="\n".join(candidates) + "\n", encoding="utf-8")
    return [set(line.split()) for line in output.splitlines()]


def compare(subscriber: Subscriber, candidates: list[str]) -> None:
    wanted = matches_in_kafka(candidates)
    assert REFUSED in wanted and sum(topics not in (REFUSED, set()) for topics in wanted) > len(wanted) / 3

    # RE2/J 1.8 merges alternatives that begin with the same letter, even if only one of them ignores the case: its
    # `[Aa]b|A.` matches `aa`. seedlog does not copy this bug, which an empty group after each `|` avoids.
    unmerged = matches_in_kafka([pattern.replace("|", "|()") for pattern in candidates])

    findings = []
    for pattern, topics, unmerged_topics in zip(candidates, wanted, unmerged, strict=True):
        found = subscriber.topics(pattern)
        if found != topics and (found != unmerged_topics or REFUSED in (found, topics)):
            findings.append(f"{pattern}  only Kafka: {sorted(topics - found)}, only seedlog: {sorted(found - topics)}")
    if findings:
        pytest.fail("\n".join([f"{len(findings)} of {len(candidates)} patterns differ:", *findings[:30]]), False)


def test_chosen_patterns(subscriber):
    compare(subscriber, patterns.CHOSEN)


@pytest.mark.parametrize("count", [500, pytest.param(10_000, marks=pytest.mark.nightly)])
def test_generated_patterns(subscriber, count):
    generator = random.Random(os.environ.get("SEED"))
    compare(subscriber, [patterns.generate(generator) for _ in range(count)])
