"""The program of ci/steps/kafka-groups."""

from groups import COOPERATIVE, MIXED, leaders_fail, members_fail
from nodes import Cluster

EACH = [[kind] for kind in MIXED + COOPERATIVE]

# With this heartbeat, a busy machine causes no elections.
with Cluster(3, ["--heartbeat-ms=300"]) as cluster:
    for kinds in *EACH, MIXED, COOPERATIVE:
        print(f"members fail; {', '.join(kind.name for kind in kinds)}: {members_fail(cluster, kinds)}", flush=True)
    print(f"leaders fail; a group of each client, and mixed ones: {leaders_fail(cluster, [*EACH, MIXED, COOPERATIVE])}")
