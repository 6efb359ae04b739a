import pytest

from fixtures import STABLE_LEADER, SeedlogCluster


@pytest.fixture
def single():
    """A new cluster of one node, whose limits do not depend on the machine's memory."""
    with SeedlogCluster(1, [STABLE_LEADER, "--memory=1GiB", "--scrub-rate=0"]) as cluster:
        yield cluster
