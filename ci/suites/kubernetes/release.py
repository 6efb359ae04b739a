"""The Helm release `log` in the namespace `prod`."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from urllib.request import urlopen

from fixtures import ROOT, run
from kube import eventually, get, kubectl, node_port_reaches, pod_address

NAME = "log-seedlog"
FIRST_POD = f"{NAME}-0"
POD_DOMAIN = f"{NAME}-headless.prod.svc"
# There is no external-dns. In this domain, Kubernetes itself resolves the name of each pod's service.
LB_DOMAIN = "prod.svc.cluster.local"
SERVICE_ADDRESS = f"{NAME}.{LB_DOMAIN}:8400"
EXTERNAL_ADDRESS = f"{NAME}-external.{LB_DOMAIN}:8400"

# The values for the ways in which external clients can reach the nodes. With ONE_ADDRESS, the nodes have a single port.
ONE_ADDRESS = ("service.lb=false", "service.externalType=", f"service.address={SERVICE_ADDRESS}")
EXTERNAL_SERVICE = ("service.lb=false", "service.externalType=LoadBalancer", f"service.address={EXTERNAL_ADDRESS}")
SERVICE_PER_POD = (
    "service.lb=true",
    "service.externalType=",
    "service.address=",
    "service.lbMode=static",
    f"service.lbDomain={LB_DOMAIN}",
)


def seedlog(pod: str, *arguments: str, input: str = "") -> str:
    return kubectl("exec", "--stdin", pod, "--", "/seedlog", *arguments, input=input)


def consume(pod: str, *options: str) -> list[str]:
    return seedlog(pod, "consume", *options).split()


def cluster_nodes(pod: str, *options: str) -> list[dict]:
    return json.loads(seedlog(pod, "cluster", "nodes", "--output=json", *options))


def metrics(pod: str) -> str:
    with urlopen(f"http://{pod_address(pod)}:8080/metrics", timeout=10) as response:
        return response.read().decode()


def pod_services() -> dict[str, dict]:
    services = get("services", "--selector=app.kubernetes.io/component=load-balancer")["items"]
    return {service["metadata"]["name"]: service for service in services}


@dataclass
class Release:
    replicas: int = 3
    # The files of `seedlog certs init`, once the nodes use TLS.
    certificates: Path | None = None
    # Every record that the tests have appended.
    records: list[str] = field(default_factory=list)

    @property
    def pods(self) -> list[str]:
        return [f"{NAME}-{number}" for number in range(self.replicas)]

    def addresses(self, domain: str) -> list[str]:
        return [f"{pod}.{domain}:8400" for pod in self.pods]

    def next_record(self) -> str:
        """Returns a new record, which the caller must append to the log."""
        record = str(len(self.records))
        self.records.append(record)
        return record

    def apply(self, *values: str) -> None:
        # Some tests use external access without TLS.
        values += ("service.insecure=true",)
        run("helm", "upgrade", "--install", "log", ROOT / "deploy/seedlog", "--reuse-values", "--set", ",".join(values))

    def upgrade(self, *values: str) -> None:
        self.apply(*values)
        self.wait_until_ready()

    def scale(self, replicas: int) -> None:
        self.replicas = replicas
        self.upgrade(f"replicaCount={replicas}")

    def wait_until_ready(self) -> None:
        """Waits until exactly the expected pods exist, are ready and vote. No container may have restarted."""

        def readiness() -> list[bool]:
            pods = get("pods", "--selector=app.kubernetes.io/instance=log,app.kubernetes.io/name=seedlog")["items"]
            containers = [container for pod in pods for container in pod["status"].get("containerStatuses", [])]
            assert not any(container["restartCount"] for container in containers), f"a node has exited: {containers}"
            return [container["ready"] for container in containers]

        def voters() -> list[str]:
            return sorted(node["name"] for node in cluster_nodes(FIRST_POD) if node["role"] in ("leader", "voter"))

        kubectl("rollout", "status", f"statefulset/{NAME}")
        eventually(f"{self.replicas} pods are ready", lambda: readiness() == [True] * self.replicas)
        eventually(f"{self.replicas} nodes vote", lambda: voters() == self.pods)

    def assert_log_is_complete(self) -> None:
        # `consume` may read from another node, so only the metric shows what a node stores itself.
        sample = f"seedlog_kept_records {len(self.records)}"
        for pod in self.pods:
            eventually(f"{pod} stores the whole log", lambda: sample in metrics(pod).splitlines())
            eventually(f"{pod} reads each record once, in order", lambda: consume(pod) == self.records)

    def assert_service_per_pod(self) -> None:
        services = pod_services()
        assert list(services) == self.pods

        for pod, service in services.items():
            address = pod_address(pod)
            eventually(
                f"the service {pod} reaches only its pod",
                lambda: all(node_port_reaches(service, address) for _ in range(20)),
            )
            eventually(
                f"a client reads through the service {pod}",
                lambda: consume("client", f"--addr={pod}.{LB_DOMAIN}:8400") == self.records,
            )
