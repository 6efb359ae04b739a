"""A leader with less memory than its predecessor."""

import pytest
from kafka.errors import CoordinatorNotAvailableError, InvalidCommitOffsetSizeError

from fixtures import STABLE_LEADER, SeedlogCluster
from fixtures.operations import make_leader, restart
from fixtures.probes import share_used
from fixtures.raw.commits import assert_committed, commit_all
from fixtures.raw.partitions import DEFAULT, create_topics
from fixtures.raw.records import add_producers, assert_retries_are_recognized, batch, produce

pytestmark = pytest.mark.nightly


def test_a_leader_with_less_memory_keeps_what_exists_and_refuses_newcomers():
    cluster = SeedlogCluster(3, [STABLE_LEADER, "--segment-bytes-max=4MiB"])
    large = cluster.nodes[0]
    small = cluster.nodes[1]
    for node in cluster.nodes:
        node.command.append("--memory=256MiB" if node is small else "--memory=2GiB")

    with cluster:
        make_leader(cluster, large)
        partitions = create_topics(large, ["first", "second"], 5500)[-1000:]
        writes = add_producers(large, [partitions] * 36)
        groups = {f"group-{number}": dict.fromkeys(partitions, 1) for number in range(130)}
        commit_all(large, groups)

        restart(cluster)
        make_leader(cluster, small)
        # Newcomers are refused at fifteen sixteenths of a budget, so these two exceed the whole budget.
        assert share_used(small, "producer_bytes") > 16 / 15
        assert share_used(small, "group_bytes") > 16 / 15

        with pytest.raises(RuntimeError, match="memory"):
            cluster.seedlog("topic", "create", "third")
        with pytest.raises(CoordinatorNotAvailableError):
            add_producers(small, [[DEFAULT]])
        with pytest.raises(InvalidCommitOffsetSizeError):
            commit_all(small, {"newcomer": {DEFAULT: 0}})

        assert_retries_are_recognized(small, [writes[0], writes[-1]])
        offsets = produce(small, partitions, batch(b"x", producer=writes[0].producer, sequence=1))
        assert offsets == dict.fromkeys(partitions, len(writes))

        assert_committed(small, groups)
        commit_all(small, dict.fromkeys(groups, offsets))
