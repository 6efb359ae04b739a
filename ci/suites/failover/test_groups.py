"""Consumer groups of each client, alone and mixed, while members and leaders fail."""

import pytest

from fixtures import SeedlogCluster
from fixtures.groups.consumers import COOPERATIVE, EAGER
from fixtures.groups.scenarios import check_leader_failures, check_member_failures

MIXES = {consumer.name: [consumer] for consumer in EAGER + COOPERATIVE}
MIXES |= {"mixed-eager": EAGER, "mixed-cooperative": COOPERATIVE}


@pytest.fixture(scope="module")
def cluster():
    """The shared cluster elects so slowly that nodes close their connections, which makes kafka-python's poll raise."""
    with SeedlogCluster(3, ["--heartbeat-ms=300"]) as running:
        yield running


@pytest.mark.parametrize("mix", MIXES)
def test_no_record_is_missed_while_members_fail(cluster, mix):
    check_member_failures(cluster, MIXES[mix])


def test_no_group_rebalances_while_leaders_fail(cluster):
    check_leader_failures(cluster, list(MIXES.values()))
