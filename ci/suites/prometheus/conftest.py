"""A real Prometheus monitors three nodes with TLS under a small load. Requires root, to mount small disks."""

import contextlib
import os
import re
import shutil
import subprocess

import pytest

from fixtures import SeedlogCluster, need, run, running
from fixtures.background import repeating
from fixtures.bucket import s3_server
from fixtures.bucket_proxy import Refusal, Request, proxy_of
from fixtures.faults import enable_faults
from prometheus.server import monitoring


def pytest_addoption(parser):
    parser.addoption("--healthy", type=int, default=10, metavar="SECONDS", help="how long to watch a healthy cluster")


@pytest.fixture(scope="session", autouse=True)
def machine():
    need("mount", "prometheus", "kcat")
    # On a busy machine, a healthy node would otherwise seem to be down.
    os.nice(-10)


@pytest.fixture(scope="module")
def refused_requests():
    """Patterns for the method and the path of the requests that the bucket refuses."""
    return []


@pytest.fixture(scope="module")
def bucket(tmp_path_factory, refused_requests):
    def choose_fault(request: Request) -> Refusal | None:
        is_refused = any(re.match(pattern, f"{request.method} {request.path}") for pattern in refused_requests)
        return Refusal(403, "AccessDenied") if is_refused else None

    with s3_server(tmp_path_factory.mktemp("s3"), "archive") as server, proxy_of(server, choose_fault) as proxy:
        yield proxy


@pytest.fixture(scope="module")
def cluster(bucket):
    """Each node has its own small disk, and its own copy of the certificates."""
    # A test approaches the limit of partitions, which grows with the memory. Their checkpoints must fit on the disks.
    flags = ["--segment-bytes-max=64KiB", "--reserve-bytes=64MiB", "--memory=512MiB"]
    cluster = SeedlogCluster(3, [*flags, "--tier=s3://archive/tier", "--tier-delete-delay=8s"], policy="")
    with contextlib.ExitStack() as mounts:
        for node in cluster.nodes:
            node.environment |= bucket.environment()
            run("mount", "-t", "tmpfs", "-o", "size=160M", "tmpfs", node.directory)
            mounts.callback(run, "umount", "--lazy", node.directory)

            certs = shutil.copytree(cluster.certs, node.directory / "certs")
            node.command = [argument.replace(str(cluster.certs), str(certs)) for argument in node.command]
        enable_faults(cluster)

        with cluster:
            # With 1 MiB for each index, the log then takes a fifth of the disk.
            cluster.seedlog("topic", "set", "default", "--max-bytes=2MiB", "--yes")
            yield cluster


@contextlib.contextmanager
def client(cluster: SeedlogCluster, *arguments: str, line: bytes = b""):
    """Feeds a command 100 lines a second. The command exits during a long outage, and is then started again."""
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    process = None

    def feed() -> None:
        nonlocal process
        if process is None or process.poll() is not None:
            stack.close()
            process = stack.enter_context(
                running(cluster.program, *arguments, env=cluster.client_environment(), **options)
            )
            os.set_blocking(process.stdin.fileno(), False)

        with contextlib.suppress(BrokenPipeError, BlockingIOError):
            os.write(process.stdin.fileno(), line)

    with contextlib.ExitStack() as stack, repeating(feed, 0.01):
        yield


@pytest.fixture(scope="module")
def prometheus(cluster):
    with (
        client(cluster, "produce", line=b"x" * 200 + b"\n"),
        client(cluster, "consume", "--follow", "--from=latest"),
        client(cluster, "consume", "--follow", "--from=latest", "--group=readers"),
        monitoring(cluster) as server,
    ):
        yield server
