"""Three nodes run under load and faults for a long time."""

import collections
import contextlib
import http.client
import itertools
import math
import time

from fixtures import Node, SeedlogCluster, until
from fixtures.faults import injected
from soak.kafka_load import KafkaLoad
from soak.load import Load
from soak.sampler import Sampler
from soak.supervisor import Supervisor
from soak.trends import growing_columns, plot

FAULTS = ["kill", "stall", "full", "fail", "slow", "full everywhere"]
FATAL_FAULTS = {"kill", "fail"}
FAULT_SECONDS = 8
RECOVERY_SECONDS_MAX = 60
HTTP_ERRORS = (OSError, http.client.HTTPException)


def test_no_record_is_lost_and_resource_usage_stays_flat(new_cluster, request):
    seconds = request.config.getoption("time")
    retained_seconds = max(seconds / 10, 10)
    with new_cluster as cluster:
        print(f"\nsamples.csv, soak.png and the logs are in {cluster.directory}")
        supervisor = Supervisor()
        load = Load(cluster)
        kafka = KafkaLoad(cluster, supervisor, retained_seconds)
        load.warm_up()

        sampler = Sampler(cluster, load, interval=min(max(seconds / 120, 1), 5))
        try:
            with (
                load.producing(supervisor),
                kafka.running(),
                sampler.sampling(supervisor),
                trimming(cluster, supervisor, load, sampler, retained_seconds),
            ):
                inject_faults(cluster, supervisor, load, kafka, sampler, seconds)
        finally:
            plot(cluster, sampler.rows)

        check_records(load)
        kafka.check_records()
        stop_and_compare_logs(cluster)
        assert growing_columns(cluster, sampler.rows) == []


def trimming(cluster: SeedlogCluster, supervisor: Supervisor, load: Load, sampler: Sampler, retained_seconds: float):
    end_offsets = collections.deque(maxlen=math.ceil(retained_seconds / sampler.interval))

    def trim() -> None:
        end_offsets.append(load.end_offset())
        if sampler.is_calm():
            first_offset = min(end_offsets[0], load.consumed_offset())
            with contextlib.suppress(*HTTP_ERRORS):
                cluster.nodes[0].http("/v1/topics/default/trim", {"first_offset": first_offset})

    return supervisor.repeating(trim, sampler.interval)


def inject_faults(
    cluster: SeedlogCluster, supervisor: Supervisor, load: Load, kafka: KafkaLoad, sampler: Sampler, seconds: float
) -> None:
    deadline = time.monotonic() + seconds
    for turn in itertools.count():
        supervisor.sleep(max(8, 4 * sampler.interval))
        if time.monotonic() >= deadline:
            return

        cycle, index = divmod(turn, len(FAULTS))
        fault = FAULTS[index]
        if fault in FATAL_FAULTS:
            # The first node never restarts, so that its memory reveals slow growth.
            node = cluster.nodes[1 + (turn + cycle // 2) % 2]
        else:
            node = cluster.nodes[(turn + cycle) % 3]

        with sampler.during_fault(fault if fault == "full everywhere" else f"{fault} {node.name}"):
            print(f"{time.strftime('%T')} {sampler.last_fault}")
            if cycle % 2 == 0:
                with contextlib.suppress(*HTTP_ERRORS):
                    cluster.transfer_leadership(node)
            inject(cluster, supervisor, node, fault)

            cluster.wait_until_ready(RECOVERY_SECONDS_MAX)
            check_progress(supervisor, load)
            kafka.check_progress()


def inject(cluster: SeedlogCluster, supervisor: Supervisor, node: Node, fault: str) -> None:
    with contextlib.ExitStack() as stack:
        if fault == "kill":
            node.kill()
        elif fault == "full everywhere":
            stack.enter_context(injected("full", *cluster.nodes))
        else:
            stack.enter_context(injected(fault, node))

        if fault == "fail":
            assert node.process.wait(RECOVERY_SECONDS_MAX) == 1, "a node must exit after a failed sync"
        supervisor.sleep(FAULT_SECONDS)

    if fault in FATAL_FAULTS:
        node.start()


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
