"""Clients reach three nodes only through HAProxy. See ci/steps/balancer."""

import contextlib
import json
import subprocess
import tempfile
import threading
import time

from groups import MIXED, leaders_fail
from nodes import SEEDLOG, Cluster, until

HOST = "192.0.2.1"
ADDRESS = f"{HOST}:8400"


@contextlib.contextmanager
def running(*command: object, **options):
    with subprocess.Popen(list(map(str, command)), text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def haproxy(cluster: Cluster):
    """The configuration is that of docs/kafka.md."""
    servers = [f"server {it.name} {it.address} check port {it.http_address.split(':')[1]}" for it in cluster.nodes]
    lines = ["listen seedlog", f"bind {ADDRESS}", "mode tcp", "timeout connect 2s", "timeout client 1h",
             "timeout server 1h", "option httpchk GET /readyz", "option redispatch", *servers, ""]  # fmt: skip
    config = cluster.directory / "haproxy.cfg"
    config.write_text("\n".join(lines))
    with (cluster.directory / "haproxy.log").open("w") as log, running("haproxy", "-f", config, stderr=log):
        yield


def kill_each_node(cluster: Cluster, kcat: list[str]) -> int:
    """Returns the number of records. Each node is killed once, so each connection and each leader ends."""
    sent, ends = [], threading.Event()
    with (
        tempfile.NamedTemporaryFile() as output,
        (cluster.directory / "kcat.log").open("w") as log,
        running(*kcat, "-P", "-E", "-t", "default", "-X", "enable.idempotence=true", stdin=subprocess.PIPE, stderr=log)
        as writer,
        running(*kcat, "-C", "-E", "-t", "default", "-u", "-o", "beginning", stdout=output, stderr=log),
        open(output.name) as received,
    ):  # fmt: skip

        def send() -> None:
            with writer.stdin:
                while not ends.wait(0.01):
                    # kcat waits for a kilobyte of input.
                    sent.append(f"{len(sent):0200}")
                    print(sent[-1], file=writer.stdin, flush=True)

        def read() -> list[str]:
            received.seek(0)
            return received.read().split()

        def wait_for_a_new_record() -> None:
            count = len(sent)
            until("the reader gets a new record", lambda: len(read()) > count)

        threading.Thread(target=send, daemon=True).start()
        wait_for_a_new_record()
        for node in cluster.nodes:
            killed = time.monotonic()
            node.kill()
            wait_for_a_new_record()
            print(f"  {node.name} was killed; a new record was read after {time.monotonic() - killed:.1f} s")
            node.start()
            cluster.wait_until_ready()
        ends.set()
        assert writer.wait(60) == 0, "kcat could not write each record"
        until("the reader has all records", lambda: len(read()) >= len(sent))
        assert read() == sent, "the reader did not get each record once, in order"
    assert cluster.seedlog("consume").decode().split() == sent, "the log does not have each record once, in order"
    return len(sent)


def check(has_tls: bool) -> None:
    print("with TLS" if has_tls else "without TLS")
    # With this heartbeat, a busy machine causes no elections.
    cluster = Cluster(3, [f"--advertise-client-addr={ADDRESS}", "--heartbeat-ms=300"], "" if has_tls else None)
    kcat = ["kcat", "-b", ADDRESS]
    if has_tls:
        issue = [SEEDLOG, "certs", "issue", cluster.certs, "server", "--force", "--host", f"127.0.0.1,{HOST}"]
        subprocess.run(issue, check=True, capture_output=True)
        files = {"ca": "ca.pem", "certificate": "root-client.pem", "key": "root-client-key.pem"}
        kcat += [f"-Xssl.{key}.location={cluster.certs / file}" for key, file in files.items()]
        kcat += ["-Xsecurity.protocol=ssl"]
    with cluster, haproxy(cluster):
        listed = until("kcat gets metadata", lambda: subprocess.run([*kcat, "-L", "-J"], capture_output=True).stdout)
        assert [broker["name"] for broker in json.loads(listed)["brokers"]] == [ADDRESS], listed

        # gRPC goes the same way.
        servers = json.loads(cluster.seedlog("cluster", "nodes", "--output=json", "--addr", ADDRESS))
        assert [server["rpc_addr"] for server in servers] == [ADDRESS] * 3, servers
        cluster.seedlog("produce", "-t", "grpc", "--addr", ADDRESS, input=b"a\nb\n")
        assert cluster.seedlog("consume", "-t", "grpc", "--addr", ADDRESS) == b"a\nb\n"
        cluster.seedlog("status", "--addr", ADDRESS)
        assert not cluster.seedlog("node", "log-level", "--all", "--addr", ADDRESS, may_fail=True), "it reaches one node"
        # A busy machine may cause other findings.
        found = json.loads(cluster.seedlog("doctor", "--output=json", "--addr", ADDRESS, may_fail=True))["findings"]
        assert not [it for it in found if it["reason"].startswith(("ADDRESS_", "NO_", "NODE_"))], found

        print(f"  each of {kill_each_node(cluster, kcat)} records was written and read once, in order")
        if not has_tls:
            print(f"  a group of each client, and a mixed one: {leaders_fail(cluster, [*zip(MIXED), MIXED], ADDRESS)}")


subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
subprocess.run(["ip", "address", "add", HOST, "dev", "lo"], check=True)
check(has_tls=False)
check(has_tls=True)
