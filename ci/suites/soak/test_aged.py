"""A cluster with more data than memory, on cloud volumes, goes through an operator's usual incidents."""

import time

import pytest

from fixtures import SeedlogCluster, cloud, run
from fixtures.bucket import s3_server
from fixtures.issuer import Issuer
from fixtures.tiering import TieredCluster
from soak.aged_load import (
    ARCHIVE_PARTITIONS,
    EVENT_BYTES_PER_SECOND,
    EVENT_RETENTION_SECONDS,
    LOCAL_ARCHIVE_SHARE,
    AgedLoad,
)
from soak.checks import check_progress, check_records, stop_and_compare_logs, trimming
from soak.incidents import Incidents, is_healthy, status
from soak.kafka_clients import Clients
from soak.kafka_load import KafkaLoad
from soak.load import Load
from soak.sampler import Sampler
from soak.supervisor import Supervisor
from soak.trends import plot

GIB = 1 << 30
MIB = 1 << 20
MEMORY_BYTES = 512 * MIB

# The three topics of `KafkaLoad` and the two of `AgedLoad` have 1,000 partitions.
PIPELINE_PARTITIONS = 50
# A new node must copy all records, and a full disk recovers only after the old records have been relocated.
RECOVERY_SECONDS_PER_GIB = 120
USER = "applications"


@pytest.fixture
def network():
    run("ip", "link", "set", "lo", "up")
    with cloud.delayed_network():
        yield


@pytest.fixture
def issuer(network):
    with Issuer(token_seconds=120) as issuer:
        yield issuer


@pytest.fixture
def bucket(directory, network):
    (directory / "bucket").mkdir()
    with s3_server(directory / "bucket", "archive") as server:
        yield server


def test_an_aged_cluster_survives_its_incidents(directory, bucket, issuer, request, monkeypatch):
    seconds = request.config.getoption("time")
    archive_bytes = int(request.config.getoption("gib") * GIB)
    recovery_seconds = 90 + RECOVERY_SECONDS_PER_GIB * archive_bytes / GIB
    machine = cloud.Machine(volume_bytes(archive_bytes), is_volume_in_memory=False, memory_bytes=MEMORY_BYTES)

    flags = [f"--memory={MEMORY_BYTES}", *issuer.seedlog_flags()]
    cluster = TieredCluster(3, bucket, "s3://archive/tier", flags, policy="", directory=directory)
    for node in cluster.nodes:
        node.command.append(f"--rack={node.name}")
    # The gRPC clients take their certificate from the environment.
    for name, value in cluster.client_environment().items():
        monkeypatch.setenv(name, value)

    with cloud.on_volumes(cluster, machine):
        print(f"\nsamples.csv, soak.png and the logs are in {cluster.directory}")
        cluster.seedlog("acl", "allow", USER, "--operation=all", "--topic=*", "--group=*", "--transactional-id=*")
        login = issuer.librdkafka_settings(USER, cluster.certs / "ca.pem")
        clients = Clients(cluster, PIPELINE_PARTITIONS, recovery_seconds, login)
        supervisor = Supervisor()
        incidents = Incidents(cluster, bucket, clients, supervisor, seconds=min(seconds / 40, 60))
        aged = AgedLoad(cluster, supervisor, clients, archive_bytes)
        kafka = KafkaLoad(cluster, supervisor, clients, EVENT_RETENTION_SECONDS)
        load = Load(cluster)

        sampler = Sampler(cluster, load, interval=5)
        try:
            with (
                load.producing(supervisor),
                kafka.running(),
                aged.running(),
                sampler.sampling(supervisor),
                trimming(cluster, supervisor, load, sampler, EVENT_RETENTION_SECONDS),
            ):
                for _ in go_through(incidents, sampler, seconds, recovery_seconds):
                    check_progress(supervisor, load)
                    kafka.check_progress()
                    aged.check_progress()
        finally:
            plot(cluster, sampler.rows)

        check_records(load)
        kafka.check_records()
        aged.check_records()
        print(f"Kafka: {issuer.served_tokens} tokens")
        check_resources(cluster, sampler, machine)
        stop_and_compare_logs(cluster)


def volume_bytes(archive_bytes: int) -> int:
    """The disk size of docs/guides/sizing.md and tiering.md. The small loads retain less than 100 MiB."""
    retained = archive_bytes * LOCAL_ARCHIVE_SHARE + ARCHIVE_PARTITIONS * 2 * MIB
    retained += EVENT_BYTES_PER_SECOND * EVENT_RETENTION_SECONDS + 100 * MIB
    return int(2.5 * retained + 1.4 * GIB)


def go_through(incidents: Incidents, sampler: Sampler, seconds: float, recovery_seconds: float):
    """Spreads the incidents over the run. Yields when the cluster has recovered from one, and at the end."""
    started = time.monotonic()
    cluster = incidents.cluster
    supervisor = incidents.supervisor
    plan = [
        incidents.replace_a_node,
        incidents.stop_the_bucket,
        incidents.slow_down_a_node,
        incidents.pause_the_leader,
        incidents.fill_the_disks,
    ]

    for number, incident in enumerate(plan, start=1):
        stay_healthy(cluster, supervisor, until_time=started + seconds * number / (len(plan) + 1))
        name = incident.__name__.replace("_", " ")
        with sampler.during_fault(name):
            print(f"{time.strftime('%T')} {name}")
            incident()
            ended = time.monotonic()
            supervisor.until("the cluster is healthy", lambda: is_healthy(cluster), recovery_seconds, interval=1)
            print(f"{time.strftime('%T')} healthy after {time.monotonic() - ended:.0f} s")
            yield

    stay_healthy(cluster, supervisor, until_time=started + seconds)
    yield


def stay_healthy(cluster: SeedlogCluster, supervisor: Supervisor, until_time: float) -> None:
    """A leader change may interrupt the health for a moment."""
    while time.monotonic() < until_time:
        try:
            supervisor.until("the cluster is healthy", lambda: is_healthy(cluster), 15, interval=1)
        except TimeoutError:
            raise AssertionError(f"a problem without an incident:\n{status(cluster)}") from None
        supervisor.sleep(5)


def check_resources(cluster: SeedlogCluster, sampler: Sampler, machine: cloud.Machine) -> None:
    """The disks have the size that the guide recommends, so `stay_healthy` has already checked their bound."""
    calm = [row for row in sampler.rows if not row["fault"]]
    for node in cluster.nodes:
        memory_mib = max(row.get(f"memory MiB {node.name}", 0) for row in sampler.rows)
        disk_mib = [row[f"disk MiB {node.name}"] for row in calm]
        print(f"{node.name}: up to {memory_mib:.0f} of {MEMORY_BYTES // MIB} MiB of memory")
        print(f"{node.name}: {min(disk_mib):.0f} to {max(disk_mib):.0f} of {machine.volume_bytes // MIB} MiB on disk")
        assert memory_mib * MIB < MEMORY_BYTES
