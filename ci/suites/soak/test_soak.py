"""Three nodes run under load and faults for a long time."""

import contextlib
import http.client
import itertools
import time

from fixtures import Node, SeedlogCluster
from fixtures.faults import enable_faults, injected
from soak.checks import RECOVERY_SECONDS_MAX, check_progress, check_records, stop_and_compare_logs, trimming
from soak.kafka_clients import Clients
from soak.kafka_load import KafkaLoad
from soak.load import Load
from soak.sampler import Sampler
from soak.supervisor import Supervisor
from soak.trends import growing_columns, plot

FAULTS = ["kill", "stall", "full", "fail", "slow", "full everywhere"]
FATAL_FAULTS = {"kill", "fail"}
FAULT_SECONDS = 8


def test_no_record_is_lost_and_resource_usage_stays_flat(directory, request):
    seconds = request.config.getoption("time")
    retained_seconds = max(seconds / 10, 10)
    # Small segments and caches reach their steady state early, and at the same size on every machine.
    cluster = SeedlogCluster(3, ["--segment-bytes-max=1MiB", "--memory=256MiB"], directory=directory)
    enable_faults(cluster)

    with cluster:
        print(f"\nsamples.csv, soak.png and the logs are in {cluster.directory}")
        supervisor = Supervisor()
        load = Load(cluster)
        kafka = KafkaLoad(cluster, supervisor, Clients(cluster, partitions=4, recovery_seconds=90), retained_seconds)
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
                with contextlib.suppress(OSError, http.client.HTTPException):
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
