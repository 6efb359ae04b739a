"""The checks of the gRPC load and of the nodes' logs, and the trimming of what has been checked."""

import collections
import math

from fixtures import SeedlogCluster, until
from soak.load import Load
from soak.sampler import Sampler
from soak.supervisor import Supervisor

RECOVERY_SECONDS_MAX = 60


def trimming(cluster: SeedlogCluster, supervisor: Supervisor, load: Load, sampler: Sampler, retained_seconds: float):
    end_offsets = collections.deque(maxlen=math.ceil(retained_seconds / sampler.interval))

    def trim() -> None:
        end_offsets.append(load.end_offset())
        if sampler.is_calm():
            first_offset = min(end_offsets[0], load.consumed_offset())
            cluster.try_seedlog("topic", "trim", "default", first_offset, "--yes")

    return supervisor.repeating(trim, sampler.interval)


def check_progress(supervisor: Supervisor, load: Load) -> None:
    end = load.end_offset()
    for producer in load.producers:
        supervisor.until(f"producer {producer.name} writes", lambda: producer.end_offset > end, RECOVERY_SECONDS_MAX)
    supervisor.until("all nodes have new records", lambda: load.consumed_offset() > end, RECOVERY_SECONDS_MAX)


def check_records(load: Load) -> None:
    until("all nodes have all records", lambda: load.consumed_offset() >= load.end_offset(), RECOVERY_SECONDS_MAX)
    print(f"gRPC: {load.end_offset()} records acknowledged")

    acknowledged = {producer.name: producer.acknowledged for producer in load.producers}
    for consumer in load.consumers:
        assert consumer.received == acknowledged, consumer.name


def stop_and_compare_logs(cluster: SeedlogCluster) -> None:
    for node in cluster.nodes:
        node.process.terminate()
    for node in cluster.nodes:
        assert node.process.wait(RECOVERY_SECONDS_MAX) == 0

    for node in cluster.nodes[1:]:
        cluster.seedlog("node", "verify", node.data_directory, "--compare", cluster.nodes[0].data_directory)
