"""A group whose members subscribe to many topics."""

import contextlib

import pytest
from confluent_kafka import KafkaError

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.libraries.consumers import PATIENCE, consumer
from fixtures.probes import metric
from fixtures.raw.partitions import Partition, create_topics
from fixtures.raw.records import batch, produce

# Long names make the subscriptions large, 580 KB in all, without the cost of more topics and members.
TOPICS = [f"{number}-".ljust(240, "x") for number in range(120)]
MEMBERS = 20
SETTINGS = {"partition.assignment.strategy": "roundrobin", "heartbeat.interval.ms": 500}


class WideGroup(contextlib.ExitStack):
    def __init__(self, cluster: SeedlogCluster, settings=SETTINGS, partitions=1):
        super().__init__()
        [self.node] = cluster.nodes
        self.partitions = create_topics(self.node, TOPICS, partitions)
        self.refused = set()
        self.received = set()

        self.members = [self.enter_context(consumer(cluster, "wide", settings)) for _ in range(MEMBERS)]
        for member in self.members:
            member.subscribe(TOPICS)

    def poll(self) -> None:
        for member in self.members:
            for message in member.consume(1000, 0):
                if error := message.error():
                    assert error.code() == KafkaError.GROUP_MAX_SIZE_REACHED, error
                    self.refused.add(member)
                else:
                    self.received.add((Partition(message.topic(), message.partition()), message.offset()))

    def wait_for(self, what: str, condition) -> None:
        def is_met() -> bool:
            self.poll()
            return condition()

        until(what, is_met, PATIENCE)

    def is_settled(self) -> bool:
        return all(member.assignment() or member in self.refused for member in self.members)

    def read_new_records(self) -> None:
        offsets = produce(self.node, self.partitions, batch(b"x"))
        self.wait_for("the group reads each partition", lambda: self.received >= offsets.items())

    def generation(self) -> float:
        return metric(self.node, 'group_generation{group="wide"}')


def test_all_members_of_a_wide_group_get_partitions(single):
    with WideGroup(single) as group:
        group.wait_for("each member has partitions", lambda: group.refused or group.is_settled())
        assert not group.refused

        group.read_new_records()


@pytest.mark.nightly
def test_the_members_that_fit_keep_reading_while_others_are_refused():
    with SeedlogCluster(1, [STABLE_LEADER, "--memory=256MiB"]) as cluster, WideGroup(cluster) as group:
        group.wait_for("each member has partitions or was refused", group.is_settled)
        group.read_new_records()
        assert group.refused

        generation = group.generation()
        for _ in range(3):
            group.refused.clear()
            group.wait_for("the refused members have tried again", group.is_settled)
            group.read_new_records()

        assert group.generation() == generation


def test_admitted_members_survive_a_rebalance_in_which_their_subscriptions_grow():
    sticky = SETTINGS | {"partition.assignment.strategy": "cooperative-sticky"}
    with SeedlogCluster(1, [STABLE_LEADER, "--memory=256MiB"]) as cluster, WideGroup(cluster, sticky, 8) as group:
        group.wait_for("each member has partitions or was refused", group.is_settled)
        leaving, *staying = [member for member in group.members if member.assignment()]
        for member in group.members:
            if member not in staying:
                member.unsubscribe()

        def have_taken_over() -> bool:
            owned = sum(len(member.assignment()) for member in staying)
            return owned == len(group.partitions) and not leaving.assignment()

        group.wait_for("the others have all partitions", lambda: have_taken_over() or group.refused & set(staying))
        assert not group.refused & set(staying)
