"""Groups with the consumer protocol (KIP-848), while members and leaders fail, and during rolling deploys."""

import functools
from dataclasses import dataclass
from pathlib import Path

import pytest

from fixtures import SeedlogCluster
from fixtures.apps.drivers import build_go
from fixtures.groups.consumers import CONFLUENT_CONSUMER_PROTOCOL, CONFLUENT_COOPERATIVE, LIBRARIES, Consumer, program
from fixtures.groups.scenarios import check_leader_failures, check_member_failures, check_rolling_deploy
from fixtures.java import class_path, compile_java, java_command

CLIENTS = ["java", "librdkafka", "franz-go"]


@dataclass(frozen=True)
class Client:
    new: Consumer
    # The first one has the client's default strategy.
    classic: list[Consumer]


@functools.cache
def client_named(name: str) -> Client:
    if name == "librdkafka":
        return Client(CONFLUENT_CONSUMER_PROTOCOL, [LIBRARIES[0], CONFLUENT_COOPERATIVE])
    if name == "franz-go":
        member = functools.partial(program, name, *build_go("member"), commits_explicitly=False)
        return Client(member(extra=["consumer"]), [member()])

    classes = compile_java(class_path("kafka"), Path(__file__).parent.parent / "java/Member.java")
    member = functools.partial(program, name, *java_command(classes, "Member"))
    # After a pause, the new consumer forgets its positions before it can commit them, so no commit is refused.
    new = member(extra=["consumer"], commits_explicitly=False)
    return Client(new, [member(), member(extra=["CooperativeStickyAssignor"])])


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(3, ["--heartbeat-ms=300", "--group-session-timeout=15s"]) as running:
        yield running


@pytest.mark.parametrize("name", CLIENTS)
def test_no_record_is_missed_while_members_fail(cluster, name):
    check_member_failures(cluster, [client_named(name).new])


def test_no_partition_moves_while_leaders_fail(cluster):
    consumers = [client_named(name).new for name in CLIENTS]
    check_leader_failures(cluster, [[consumer] for consumer in consumers] + [consumers])


@pytest.mark.parametrize("name", CLIENTS)
def test_no_record_is_missed_in_a_rolling_deploy_and_its_rollback(cluster, name):
    client = client_named(name)
    for classic in client.classic:
        check_rolling_deploy(cluster, classic, client.new)
