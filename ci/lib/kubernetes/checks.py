"""Tests the charts on a running Kubernetes. Each check continues where the last one ended. See ci/steps/kubernetes."""

import json
import re
import socket
import sys
import tempfile
import time
from pathlib import Path
from urllib.request import urlopen

from cluster import NAME, create_volume, get, names, run, seedlog, servers, until, upgrade
from cluster import wait_for_voters, writes

IMAGE, CERTS = sys.argv[1], Path(tempfile.mkdtemp(), "certs")
REPOSITORY, TAG = IMAGE.rsplit(":", 1)
FIRST = f"{NAME}-0"
POD_DOMAIN = f"{NAME}-headless.prod.svc"
# There is no external-dns. In this domain, Kubernetes itself resolves the name of each pod's service.
LB_DOMAIN = "prod.svc.cluster.local"
ONE_ADDRESS = f"{NAME}.{LB_DOMAIN}:8400"
# All records that were appended.
records = []


def metrics(pod: str) -> str:
    return urlopen(f"http://{get('pod', pod)['status']['podIP']}:8080/metrics", timeout=10).read().decode()


def expect_records(count: int) -> None:
    for pod in names(count):
        # The command may read from another node, so the metric shows what this node has.
        until(f"{pod} has the whole log", lambda: f"seedlog_kept_records {len(records)}" in metrics(pod).splitlines())
        until(f"{pod} reads each record once, in order", lambda: seedlog(pod, "consume").split() == records)


def reaches(service: dict, address: str) -> bool:
    """Whether a connection to the service's node port arrives at this address. A load balancer uses that port."""
    with socket.create_connection(("10.244.0.1", service["spec"]["ports"][0]["nodePort"]), timeout=5) as connection:
        return bool(run("conntrack", "--dump", "--proto", "tcp", "--sport", connection.getsockname()[1],
                        "--dport", connection.getpeername()[1], "--reply-src", address))


def expect_services(count: int) -> None:
    """Each pod has a service that leads to it alone."""
    services = get("services", "--selector", "app.kubernetes.io/component=load-balancer")["items"]
    assert [service["metadata"]["name"] for service in services] == names(count), services
    for pod, service in zip(names(count), services):
        address = get("pod", pod)["status"]["podIP"]
        until(f"the service {pod} reaches its pod", lambda: all(reaches(service, address) for _ in range(20)))
        until(f"a client reads at the service {pod}",
              lambda: seedlog("client", "consume", "--addr", f"{pod}.{LB_DOMAIN}:8400").split() == records)


def expect_brokers(address: str, brokers: list[str], has_tls: bool) -> None:
    """kcat, with the name service of a pod, learns these addresses at `address`, appends a record and reads the log."""
    resolver = Path("/run/pod-resolv.conf")
    resolver.write_text("nameserver 10.244.0.1\nsearch prod.svc.cluster.local cluster.local\noptions ndots:5\n")
    kcat = ["unshare", "--mount", "sh", "-c", f'mount --bind {resolver} /etc/resolv.conf && exec kcat "$@"', "kcat",
            "-b", address, "-t", "default"]
    if has_tls:
        files = {"ca": "ca.pem", "certificate": "root-client.pem", "key": "root-client-key.pem"}
        kcat += ["-Xsecurity.protocol=ssl", *(f"-Xssl.{key}.location={CERTS / file}" for key, file in files.items())]
    until(f"kcat learns {brokers} at {address}",
          lambda: sorted(broker["name"] for broker in json.loads(run(*kcat, "-L", "-J"))["brokers"]) == brokers)
    records.append(f"kcat-{len(records)}")
    run(*kcat, "-P", "-Xenable.idempotence=true", stdin=records[-1])
    assert run(*kcat, "-C", "-q", "-c", len(records)).split() == records, f"kcat reads other records at {address}"


def addresses(domain: str) -> list[str]:
    return [f"{pod}.{domain}:8400" for pod in names(3)]


def install() -> None:
    """three pods are ready, and `helm test` succeeds"""
    run("kubectl", "create", "namespace", "prod")
    run("kubectl", "label", "namespace", "prod", "pod-security.kubernetes.io/enforce=restricted")
    run("kubectl", "config", "set-context", "--current", "--namespace", "prod")
    # Five pods need one each, and one is lost.
    for number in range(6):
        create_volume(f"volume-{number}")
    # With this heartbeat, a busy machine causes no elections.
    upgrade(f"image.repository={REPOSITORY}", f"image.tag={TAG}", "config.heartbeat-ms=300")
    wait_for_voters(3)
    run("helm", "test", "log")
    seedlog(FIRST, "produce", stdin="hello\n")
    records.append("hello")


def use_kafka() -> None:
    """without TLS, kcat uses the names of the pods, and then a service for each pod"""
    expect_brokers(f"{NAME}:8400", addresses(POD_DOMAIN), has_tls=False)
    upgrade("service.lb=true", "service.lbMode=static", f"service.lbDomain={LB_DOMAIN}")
    wait_for_voters(3)
    for host in f"{FIRST}.{LB_DOMAIN}", NAME:
        expect_brokers(f"{host}:8400", addresses(LB_DOMAIN), has_tls=False)


def create_secrets() -> None:
    """Creates the Secrets `gossip`, `server` and `root-client` from the files of `seedlog certs init`."""
    CERTS.parent.chmod(0o777)
    [image] = [name for name in run("ctr", "--namespace=k8s.io", "images", "list", "-q").split() if IMAGE in name]
    run("ctr", "--namespace=k8s.io", "run", "--rm", "--snapshotter=native",
        f"--mount=type=bind,src={CERTS.parent},dst=/new,options=rbind", image, "certs",
        "/seedlog", "certs", "init", "/new/certs", "--host", f"{NAME},*.{POD_DOMAIN},*.{LB_DOMAIN}")
    secret = ("kubectl", "create", "secret", "generic")
    run(*secret, "gossip", f"--from-file={CERTS}/gossip.key")
    for name in "server", "root-client":
        run(*secret, name, f"--from-file=tls.crt={CERTS}/{name}.pem", f"--from-file=tls.key={CERTS}/{name}-key.pem",
            f"--from-file=ca.crt={CERTS}/ca.pem")


def switch_to_tls() -> None:
    """the nodes switch to TLS and to one address; `helm test` and kcat succeed"""
    create_secrets()
    run("kubectl", "scale", "statefulset", NAME, "--replicas=0")
    run("kubectl", "wait", "--for=delete", "pod", *names(3), "--timeout=2m")
    upgrade("tls.existingSecret=server", "gossip.existingSecret=gossip", "service.lb=false",
            f"service.address={ONE_ADDRESS}")
    wait_for_voters(3)
    run("helm", "test", "log")
    expect_brokers(ONE_ADDRESS, [ONE_ADDRESS], has_tls=True)
    expect_records(3)


def compare_settings() -> None:
    """the chart has the program's model of the access control list, and its names of settings"""
    assert get("configmap", f"{NAME}-acl")["data"]["model.conf"] == (CERTS / "model.conf").read_text()
    schema = json.loads(Path("deploy/seedlog/values.schema.json").read_text())
    flags = set(re.findall(r"--([a-z-]+)", seedlog(FIRST, "agent", "--help")))
    unknown = schema["properties"]["config"]["properties"].keys() - flags
    assert not unknown, f"the chart has settings that the node does not have: {unknown}"


def start_client() -> None:
    """a client in another pod reads the log"""
    run("kubectl", "create", "--filename", "-",
        stdin=Path(__file__).with_name("client.yaml").read_text().replace("IMAGE", IMAGE))
    until("the client reads", lambda: seedlog("client", "consume").split() == records)


def delete_leader() -> None:
    """the leader's pod is deleted under writes"""
    with writes(records):
        [leader] = [server["name"] for server in servers(FIRST) if server["role"] == "leader"]
        # A finalizer keeps the object until the exit code is read.
        run("kubectl", "patch", "pod", leader, "--patch", '{"metadata": {"finalizers": ["seedlog/test"]}}')
        run("kubectl", "delete", "pod", leader, "--wait=false")
        until("the leader ends with 0", lambda: get("pod", leader)["status"]["phase"] == "Succeeded")
        run("kubectl", "patch", "pod", leader, "--patch", '{"metadata": {"finalizers": null}}')
        wait_for_voters(3)
    expect_records(3)


def add_services() -> None:
    """an upgrade restarts all pods under writes, and adds a service for each"""
    with writes(records):
        upgrade("service.lb=true", "service.address=")
        wait_for_voters(3)
    expect_records(3)
    expect_services(3)
    for host, domain in (f"{FIRST}.{LB_DOMAIN}", LB_DOMAIN), (NAME, POD_DOMAIN):
        learnt = sorted(server["rpc_addr"] for server in servers("client", "--addr", f"{host}:8400"))
        assert learnt == addresses(domain), f"a client of {host} learns {learnt}"
        expect_brokers(f"{host}:8400", addresses(domain), has_tls=True)


def lose_volume() -> None:
    """the first pod loses its volume under writes, and joins the same cluster"""
    volume = get("pvc", f"data-{FIRST}")["spec"]["volumeName"]
    with writes(records):
        run("kubectl", "delete", "pvc", f"data-{FIRST}", "--wait=false")
        run("kubectl", "delete", "pod", FIRST)
        wait_for_voters(3)
    assert get("pvc", f"data-{FIRST}")["spec"]["volumeName"] != volume, "the pod has its old volume"
    ids = {re.search('seedlog_node_info{.*cluster_id="([0-9a-f]{32})"', metrics(pod))[1] for pod in names(3)}
    assert len(ids) == 1, "the pod has founded a second cluster"
    expect_records(3)


def grow() -> None:
    """the cluster grows to five pods and services under writes"""
    before = [get("pod", pod)["metadata"]["uid"] for pod in names(3)]
    with writes(records):
        upgrade("replicaCount=5")
        wait_for_voters(5)
    assert before == [get("pod", pod)["metadata"]["uid"] for pod in names(3)], "scaling has restarted pods"
    expect_records(5)
    expect_services(5)


def shrink() -> None:
    """the cluster shrinks to three pods and services under writes"""
    with writes(records):
        for number in 4, 3:
            seedlog(FIRST, "cluster", "remove", f"{NAME}-{number}")
        upgrade("replicaCount=3")
        run("kubectl", "delete", "pvc", f"data-{NAME}-4", f"data-{NAME}-3")
        wait_for_voters(3)
    expect_records(3)
    expect_services(3)


def ask_hook() -> None:
    """Metacontroller's hook names the same services as Helm, and they work"""
    of_helm = [found for found in run("helm", "get", "manifest", "log").split("\n---\n") if "LoadBalancer" in found]
    upgrade("service.lbMode=metacontroller")
    expect_services(0)
    # The pod of Metacontroller itself does not start, because the cluster does not have its image.
    run("helm", "install", "meta", "deploy/metacontroller",
        "--set", f"hook.image.repository={REPOSITORY},hook.image.tag={TAG}")
    url = get("decoratorcontroller", "seedlog-service-per-pod")["spec"]["hooks"]["sync"]["webhook"]["url"]
    url = url.replace("meta-hook.prod.svc", get("service", "meta-hook")["spec"]["clusterIP"])
    account = "--as=system:serviceaccount:prod:meta"
    request = {"object": get("statefulset", NAME, account), "attachments": {"Service.v1": {}}, "finalizing": False}

    def ask() -> list[dict]:
        return json.load(urlopen(url, json.dumps(request).encode(), timeout=5))["attachments"]

    until("the hook answers", ask)
    for service, wanted in zip(ask(), of_helm, strict=True):
        as_json = ("kubectl", "create", "--dry-run=client", "--output", "json", "--filename", "-")
        assert run(*as_json, stdin=json.dumps(service)) == run(*as_json, stdin=wanted), f"{service} is not {wanted}"
        run("kubectl", "create", account, "--filename", "-", stdin=json.dumps(service))
    expect_services(3)


began = time.monotonic()
for check in (install, use_kafka, switch_to_tls, compare_settings, start_client, delete_leader, add_services,
              lose_volume, grow, shrink, ask_hook):
    check()
    print(f"{time.monotonic() - began:4.0f} s {len(records):6} records  {check.__doc__}", flush=True)
