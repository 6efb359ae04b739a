"""The network and the volumes of a cloud. The process must have its own network and mount namespaces."""

import contextlib
import os
import shutil
import socket
import statistics
import subprocess
import sys
import time
from pathlib import Path

from fixtures import TARGET, Cluster, Node, run, running

ROUND_TRIP_US = 1000
SYNC_US = 2000
READ_US = 1000
READS_PER_S = 3000
READ_BYTES_PER_S = 125_000_000

VOLUME_BYTES = 4 << 30
CGROUPS = Path("/sys/fs/cgroup")


def compile_c(name: str, *options: str) -> Path:
    output = TARGET / "bench" / name
    output.parent.mkdir(exist_ok=True)
    run("gcc", "-O2", "-Wall", *options, "-o", output, Path(__file__).with_name(f"{name}.c"))
    return output


@contextlib.contextmanager
def delayed_network():
    """Delays all packets on the loopback interface."""
    with running(compile_c("packet_delay"), ROUND_TRIP_US // 2, stdout=subprocess.PIPE) as delay:
        if not delay.stdout.readline():
            sys.exit("cannot delay packets: the kernel needs nfnetlink_queue")
        run("iptables", "-A", "INPUT", "-j", "NFQUEUE")
        try:
            yield
        finally:
            run("iptables", "-F", "INPUT")


def round_trip_ms() -> float:
    """The median for one byte over TCP."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as near:
        far, _ = server.accept()
        times = []
        with far:
            for _ in range(200):
                began = time.monotonic()
                near.send(b"?")
                far.send(far.recv(1))
                near.recv(1)
                times.append(time.monotonic() - began)
    return statistics.median(times) * 1000


@contextlib.contextmanager
def on_volumes(cluster: Cluster):
    """Runs a cluster that has not started yet, with a volume for each node."""
    library = compile_c("disk_delay", "-shared", "-fPIC", f"-DSYNC_US={SYNC_US}", f"-DREAD_US={READ_US}")
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            device = stack.enter_context(volume(node))
            members = stack.enter_context(throttled_cgroup(f"{cluster.directory.name}-{node.name}", device))
            node.command = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(members), *node.command]
            node.environment["LD_PRELOAD"] = str(library)
        yield stack.enter_context(cluster)


@contextlib.contextmanager
def volume(node: Node):
    """Moves the node's data to its own ext4 file system, and yields the device as MAJOR:MINOR.

    The device is in memory, so that the machine's own disk does not disturb the modelled one.
    """
    memory = node.directory / "memory"
    mount_point = node.directory / "volume"
    image = memory / "image"
    with mounted(memory, "--types=tmpfs", f"--options=size={VOLUME_BYTES}", "tmpfs"):
        run("mkfs.ext4", "-q", "-b4096", "-Elazy_itable_init=0,lazy_journal_init=0", image, f"{VOLUME_BYTES >> 10}k")
        with mounted(mount_point, "--options=loop,discard", image):
            node.data_directory.mkdir(exist_ok=True)
            node.data_directory.symlink_to(shutil.move(node.data_directory, mount_point))
            device = mount_point.stat().st_dev
            yield f"{os.major(device)}:{os.minor(device)}"


@contextlib.contextmanager
def mounted(directory: Path, *arguments: object):
    directory.mkdir()
    run("mount", *arguments, directory)
    try:
        yield
    finally:
        run("umount", "--lazy", directory)


@contextlib.contextmanager
def throttled_cgroup(name: str, device: str):
    """Limits the reads from `device`, including read-ahead. Yields the file with the group's processes."""
    if (CGROUPS / "blkio").exists():
        group = CGROUPS / "blkio" / name
        limits = {"blkio.throttle.read_iops_device": READS_PER_S, "blkio.throttle.read_bps_device": READ_BYTES_PER_S}
    else:
        group = CGROUPS / name
        limits = {"io.max": f"riops={READS_PER_S} rbps={READ_BYTES_PER_S}"}

    group.mkdir()
    try:
        for file, limit in limits.items():
            if not (group / file).exists():
                sys.exit(f"cannot throttle a volume, because {group / file} is missing: enable the controller `io`")
            (group / file).write_text(f"{device} {limit}")
        yield group / "cgroup.procs"
    finally:
        group.rmdir()
