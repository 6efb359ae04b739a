"""Access to the cluster that ci/lib/kubernetes/run has started."""

import json
import socket
from collections.abc import Callable
from pathlib import Path

from fixtures import run, until

NODE_ADDRESS = "10.244.0.1"
SECONDS_MAX = 180


def kubectl(*arguments: object, input: str = "") -> str:
    return run("kubectl", *arguments, input=input)


def get(*arguments: str) -> dict:
    return json.loads(kubectl("get", "--output=json", *arguments))


def create(manifest: dict, *options: str) -> None:
    kubectl("create", "--filename=-", *options, input=json.dumps(manifest))


def pod_address(pod: str) -> str:
    return get("pod", pod)["status"]["podIP"]


def eventually(what: str, condition: Callable[[], object]):
    """Like `until`, but also retries commands and connections that fail, as they do while pods start."""
    last_error = None

    def attempt():
        nonlocal last_error
        try:
            return condition()
        except (RuntimeError, OSError) as error:
            last_error = error
            return None

    try:
        return until(what, attempt, SECONDS_MAX, interval=0.5)
    except TimeoutError as timeout:
        raise timeout from last_error


def create_volume(directory: Path) -> None:
    """Like a new file system, the volume belongs to root and contains `lost+found`."""
    (directory / "lost+found").mkdir(mode=0o700)

    any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    spec = {
        "capacity": {"storage": "10Gi"},
        "accessModes": ["ReadWriteOnce"],
        "local": {"path": str(directory)},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}},
    }
    create({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": directory.name}, "spec": spec})


def node_port_reaches(service: dict, address: str) -> bool:
    """Whether a connection to the service's node port, which a load balancer would use, arrives at this address."""
    node_port = service["spec"]["ports"][0]["nodePort"]
    with socket.create_connection((NODE_ADDRESS, node_port), timeout=5) as connection:
        ports = ["--sport", connection.getsockname()[1], "--dport", node_port]
        return bool(run("conntrack", "--dump", "--proto", "tcp", *ports, "--reply-src", address))
