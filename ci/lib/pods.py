"""Runs the pods of the chart deploy/seedlog as containers, in which the chart's names resolve. See ci/steps/chart.

This program does what Kubernetes does: it starts each pod with its command, environment, user, volumes and a new IP
address, asks the probes, and stops pods as an update does.
"""

import contextlib
import ipaddress
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

import charts

PREFIX = f"seedlog-test-{os.getpid()}"
SECONDS_MAX = 120
# The Secrets that the operator creates, with the files of `seedlog certs init`.
SECRETS = {
    "certificate": {"tls.crt": "server.pem", "tls.key": "server-key.pem", "ca.crt": "ca.pem"},
    "gossip-key": {"gossip.key": "gossip.key"},
}
VALUES = {
    # A busy machine causes no elections.
    "config": {"heartbeat-ms": 300},
    "tls": {"existingSecret": "certificate"},
    "gossip": {"existingSecret": "gossip-key"},
    "service": {"lb": True, "lbMode": "static", "lbDomain": "log.example.org"},
}


def docker(*arguments: object, **options) -> str:
    done = subprocess.run(["docker", *map(str, arguments)], capture_output=True, text=True, timeout=120, **options)
    if done.returncode:
        raise RuntimeError(f"docker {' '.join(map(str, arguments[:6]))} ..: {done.stdout}{done.stderr}")
    return done.stdout


def until(what: str, holds) -> None:
    """Waits until the condition holds. A command that fails is tried again."""
    end = time.monotonic() + SECONDS_MAX
    failure = None
    while time.monotonic() < end:
        try:
            if holds():
                return
        except RuntimeError as error:
            failure = error
        time.sleep(0.1)
    raise TimeoutError(f"not within {SECONDS_MAX} s: {what}") from failure


def is_ok(url: str, seconds_max: float) -> bool:
    with contextlib.suppress(OSError):
        return urllib.request.urlopen(url, timeout=seconds_max).status == 200
    return False


class Cluster:
    """The pods of the StatefulSet, and the network in which they find each other."""

    def __init__(self, image: str, directory: Path):
        self.image, self.directory, self.addresses = image, directory, {}
        self.network = docker("network", "create", PREFIX).strip()
        # Only a network with a chosen subnet lets containers choose their addresses, as `status.podIP` needs it.
        subnet = json.loads(docker("network", "inspect", PREFIX))[0]["IPAM"]["Config"][0]["Subnet"]
        docker("network", "rm", PREFIX)
        docker("network", "create", "--subnet", subnet, PREFIX)
        self.unused = ipaddress.ip_network(subnet).hosts()
        next(self.unused)  # the gateway
        self.objects = self.render(3)
        self.stateful_set = self.only("StatefulSet")
        self.name, self.spec = self.stateful_set["metadata"]["name"], self.stateful_set["spec"]["template"]["spec"]
        self.domain = f"{self.stateful_set['spec']['serviceName']}.prod.svc"
        hosts = f"*.{self.domain},{self.name},*.log.example.org"
        docker("run", "--rm", "--user", 0, "--volume", f"{directory}:/new", image, "certs", "init", "/new/certs",
               "--host", hosts)

    def render(self, replicas: int, **service) -> list[dict]:
        values = {**VALUES, "replicaCount": replicas, "service": {**VALUES["service"], **service}}
        return charts.render(charts.DEPLOY / "seedlog", values)

    def only(self, kind: str) -> dict:
        [found] = [found for found in self.objects if found["kind"] == kind]
        return found

    def secret(self, name: str) -> dict[str, str]:
        return {key: (self.directory / "certs" / file).read_text() for key, file in SECRETS[name].items()}

    def files(self, volume: dict) -> Path:
        """The files of a volume with Secrets and ConfigMaps, with the owner and the mode that Kubernetes gives them."""
        made = Path(tempfile.mkdtemp(dir=self.directory))
        sources = volume["projected"]["sources"] if "projected" in volume else [volume]
        mode = (volume.get("projected") or volume["secret"])["defaultMode"]
        for source in sources:
            if "configMap" in source:
                assert source["configMap"]["name"] == self.only("ConfigMap")["metadata"]["name"]
                files = self.only("ConfigMap")["data"]
            else:
                secret = source["secret"]
                files = self.secret(secret.get("name") or secret["secretName"])
                if "items" in secret:
                    files = {item["path"]: files[item["key"]] for item in secret["items"]}
            for name, text in files.items():
                (made / name).write_text(text)
                os.chown(made / name, 0, 65532)
                (made / name).chmod(mode)
        made.chmod(0o755)
        return made

    def data(self, pod: str) -> Path:
        """The volume of a pod. A new one is a file system of its own, which belongs to root and to the pod's group."""
        data = self.directory / "volumes" / pod
        if not data.exists():
            (data / "lost+found").mkdir(parents=True, mode=0o700)
            os.chown(data, 0, self.spec["securityContext"]["fsGroup"])
            data.chmod(0o2775)
        return data

    def run(self, pod: str, spec: dict, *flags: object) -> str:
        [container] = spec["containers"]
        address = str(next(self.unused))
        self.addresses[pod] = address
        environment, fields = {}, {"metadata.name": pod, "status.podIP": address}
        for variable in container.get("env", []):
            value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            environment[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: environment[found[1]], value)
        volumes = {volume["name"]: volume for volume in spec.get("volumes", [])}
        for mount in container.get("volumeMounts", []):
            volume = volumes.get(mount["name"])
            source = self.files(volume) if volume else self.data(pod)
            flags += ("--volume", f"{source}:{mount['mountPath']}{':ro' if mount.get('readOnly') else ''}")
        security = container["securityContext"]
        assert security["readOnlyRootFilesystem"] and not security["allowPrivilegeEscalation"]
        user = spec["securityContext"]
        return docker(
            "run", "--name", f"{PREFIX}-{pod}", "--network", PREFIX, "--ip", address, *flags,
            "--user", f"{user['runAsUser']}:{user['runAsGroup']}", "--read-only", "--security-opt", "no-new-privileges",
            *(f"--cap-drop={name}" for name in security["capabilities"]["drop"]),
            *(f"--env={name}={value}" for name, value in environment.items()), self.image, *container.get("args", []),
        )

    def start(self, number: int) -> None:
        pod = f"{self.name}-{number}"
        # The names of the headless service, the service for clients, and the load balancer of the pod.
        names = [f"{pod}.{self.domain}", self.domain, self.name]
        for service in self.objects:
            if service["kind"] == "Service" and service["metadata"]["name"] == pod:
                names.append(service["metadata"]["annotations"]["external-dns.alpha.kubernetes.io/hostname"])
        self.run(pod, self.spec, "--detach", *(f"--network-alias={name}" for name in names))

    def stop(self, number: int) -> None:
        name = f"{PREFIX}-{self.name}-{number}"
        docker("stop", "--time", self.spec["terminationGracePeriodSeconds"], name)
        code = docker("inspect", "--format", "{{.State.ExitCode}}", name).strip()
        assert code == "0", f"{name} was told to stop and ended with {code}"
        docker("rm", name)

    def answers(self, number: int, probe: str) -> bool:
        [container] = self.spec["containers"]
        get = container[probe]["httpGet"]
        [port] = [port["containerPort"] for port in container["ports"] if port["name"] == get["port"]]
        url = f"http://{self.addresses[f'{self.name}-{number}']}:{port}{get['path']}"
        return is_ok(url, container[probe]["timeoutSeconds"])

    def wait(self, *numbers: int) -> None:
        for number in numbers:
            until(f"pod {number} has started", lambda: self.answers(number, "startupProbe"))
            until(f"pod {number} is ready", lambda: self.answers(number, "readinessProbe"))
            assert self.answers(number, "livenessProbe")

    def seedlog(self, number: int, *arguments: object) -> str:
        """What `kubectl exec POD -- /seedlog ..` prints."""
        return docker("exec", f"{PREFIX}-{self.name}-{number}", "/seedlog", *arguments)

    def voters(self, number: int) -> list[str]:
        """The names of the voters that answer, as this pod knows them."""
        servers = json.loads(self.seedlog(number, "servers", "--output", "json"))
        return sorted(server["name"] for server in servers if server["role"] in ("leader", "voter"))

    def addresses_at(self, where: str) -> list[str]:
        """The addresses of the nodes that a client learns which calls the cluster by this name."""
        servers = json.loads(self.seedlog(1, "servers", "--output", "json", "--addr", f"{where}:8400"))
        return sorted(server["rpc_addr"] for server in servers)

    def id(self, number: int) -> str:
        """The id of the cluster to which a pod belongs, from its metrics."""
        address = self.addresses[f"{self.name}-{number}"]
        page = urllib.request.urlopen(f"http://{address}:8080/metrics", timeout=10).read().decode()
        return re.search('seedlog_node_info{.*cluster_id="([0-9a-f]{32})"', page)[1]

    def names(self, count: int) -> list[str]:
        return [f"{self.name}-{number}" for number in range(count)]


def check_settings(cluster: Cluster) -> None:
    """The chart repeats two things of the program: the model of the access control list, and the names of settings."""
    assert cluster.only("ConfigMap")["data"]["model.conf"] == (cluster.directory / "certs/model.conf").read_text()
    schema = json.loads((charts.DEPLOY / "seedlog/values.schema.json").read_text())
    flags = set(re.findall(r"--([a-z-]+)", docker("run", "--rm", cluster.image, "agent", "--help")))
    unknown = schema["properties"]["config"]["properties"].keys() - flags
    assert not unknown, f"the chart has settings that the node does not have: {unknown}"


def check_hook(cluster: Cluster) -> None:
    """Metacontroller's hook must name the services that Helm creates with `lbMode=static`."""
    chart = charts.render(charts.DEPLOY / "metacontroller", {})
    [spec] = [found["spec"]["template"]["spec"] for found in chart if found["metadata"]["name"] == "log-hook"
              and found["kind"] == "Deployment"]
    cluster.run("hook", spec, "--detach")
    url = f"http://{cluster.addresses['hook']}:{spec['containers'][0]['ports'][0]['containerPort']}"
    get = spec["containers"][0]["readinessProbe"]["httpGet"]
    until("the hook is ready", lambda: is_ok(url + get["path"], 1))
    for replicas in (3, 5, 2):
        [stateful_set] = [found for found in cluster.render(replicas, lbMode="metacontroller")
                          if found["kind"] == "StatefulSet"]
        request = {"object": stateful_set, "attachments": {"Service.v1": {}}, "finalizing": False}
        services = json.load(urllib.request.urlopen(f"{url}/sync", json.dumps(request).encode()))["attachments"]
        wanted = [found for found in cluster.render(replicas) if found.get("spec", {}).get("type") == "LoadBalancer"]
        assert services == wanted and len(services) == replicas, f"the hook names {services}, and Helm {wanted}"


class Load:
    """A client in the Kubernetes cluster that appends numbered lines."""

    def __init__(self, cluster: Cluster):
        certs = {"CA": "ca.pem", "CERT": "root-client.pem", "KEY": "root-client-key.pem"}
        self.process = subprocess.Popen(
            ["docker", "run", "--rm", "--interactive", "--network", PREFIX, "--user", "0", "--name", f"{PREFIX}-load",
             "--volume", f"{cluster.directory}/certs:/certs:ro",
             *(f"--env=SEEDLOG_TLS_{name}=/certs/{file}" for name, file in certs.items()),
             cluster.image, "produce", "--addr", f"{cluster.name}:8400"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )
        self.sent, self.ends = 0, threading.Event()
        self.thread = threading.Thread(target=self.send)
        self.thread.start()

    def send(self) -> None:
        with contextlib.suppress(BrokenPipeError):
            while not self.ends.wait(0.005):
                self.process.stdin.write(f"{self.sent}\n")
                self.process.stdin.flush()
                self.sent += 1

    def end(self) -> list[str]:
        """Ends the load. Each line must have been acknowledged."""
        self.ends.set()
        self.thread.join()
        said, _ = self.process.communicate(timeout=SECONDS_MAX)
        assert self.process.returncode == 0, f"the load failed after {self.sent} lines: {said}"
        return [str(number) for number in range(self.sent)]


def check(cluster: Cluster) -> None:
    began = time.monotonic()

    def tell(what: str) -> None:
        print(f"{time.monotonic() - began:5.1f} s  {what}", flush=True)

    check_settings(cluster)
    for number in range(3):
        cluster.start(number)
    cluster.wait(0, 1, 2)
    until("all vote", lambda: cluster.voters(0) == cluster.names(3))
    cluster_id = cluster.id(0)
    tell("three pods form a cluster")

    cluster.run("test", cluster.only("Pod")["spec"])
    tell("the pod of `helm test` succeeds")

    for where, domain in (f"{cluster.names(1)[0]}.log.example.org", "log.example.org"), (cluster.name, cluster.domain):
        wanted = [f"{name}.{domain}:8400" for name in cluster.names(3)]
        until(f"{where} names {wanted}", lambda: cluster.addresses_at(where) == wanted)
    tell("clients outside and inside learn their own addresses of the nodes")

    load = Load(cluster)
    until("the load has begun", lambda: cluster.seedlog(0, "consume", "--count", 1) != "")
    for number in (2, 1, 0):
        cluster.stop(number)
        cluster.start(number)
        cluster.wait(number)
    lines = load.end()
    until("each record is there once", lambda: cluster.seedlog(0, "consume").split() == lines)
    tell(f"a rolling restart under load loses none of {len(lines)} records")

    cluster.stop(0)
    cluster.data(cluster.names(1)[0]).rename(cluster.directory / "lost")
    cluster.start(0)
    cluster.wait(0)
    until("the new node votes instead of the old one", lambda: cluster.voters(0) == cluster.names(3))
    assert cluster.id(0) == cluster.id(1) == cluster_id, "pod 0 has founded a second cluster"
    until("pod 0 has the records", lambda: cluster.seedlog(0, "consume").split() == lines)
    tell("pod 0 loses its volume and comes back into the same cluster")

    [larger] = [found for found in cluster.render(5) if found["kind"] == "StatefulSet"]
    assert larger["spec"]["template"] == cluster.stateful_set["spec"]["template"], "scaling restarts all pods"
    for number in (3, 4):
        cluster.start(number)
    cluster.wait(3, 4)
    until("five vote", lambda: cluster.voters(0) == cluster.names(5))
    for number in (4, 3):
        until("a pod is removed", lambda: cluster.seedlog(0, "remove", f"{cluster.name}-{number}") != "")
        cluster.stop(number)
    until("three vote", lambda: cluster.voters(0) == cluster.names(3))
    tell("the cluster grows to five pods and shrinks to three")

    check_hook(cluster)
    tell("Metacontroller's hook names the services that Helm creates")


def main() -> None:
    # Otherwise the signal ends the program before it has removed the containers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("told to stop"))
    with tempfile.TemporaryDirectory() as directory:
        try:
            cluster = Cluster(sys.argv[1], Path(directory))
            try:
                check(cluster)
            except BaseException:
                for pod in cluster.addresses:
                    print(f"--- {pod}", file=sys.stderr, flush=True)
                    subprocess.run(["docker", "logs", "--tail", "30", f"{PREFIX}-{pod}"], stdout=sys.stderr)
                raise
        finally:
            left = docker("ps", "--all", "--quiet", "--filter", f"name={PREFIX}").split()
            if left:
                docker("rm", "--force", "--volumes", *left)
            with contextlib.suppress(RuntimeError):
                docker("network", "rm", PREFIX)


if __name__ == "__main__":
    main()
