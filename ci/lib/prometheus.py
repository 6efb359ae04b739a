"""The program of ci/steps/prometheus, which explains the options."""

import argparse
import contextlib
import functools
import json
import math
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
OBSERVABILITY = ROOT / "deploy/observability"
SEEDLOG = os.environ["SEEDLOG"]
BEGAN = time.monotonic()
SOON_SECONDS = 60
NAMES = ["node-1", "node-2", "node-3"]
DISK_BYTES, RESERVE_BYTES = 160 << 20, 64 << 20
# With these times, the alerts fire within seconds.
SHORTER = [
    (r"for: \d+[mh]", "for: 4s"), (r"\[1h\]", "[60s]"), (r"\[\d+[mh]\]", "[5s]"), (r"offset \d+m", "offset 5s"),
    (r"24 \* 3600", "30"),
]  # fmt: skip


def fail(what: str) -> None:
    sys.exit(f"ci/steps/prometheus: {what}")


def report(what: str) -> None:
    print(f"{time.monotonic() - BEGAN:3.0f} s: {what}", flush=True)


def until(what: str, holds: Callable[[], object]) -> None:
    end = time.monotonic() + SOON_SECONDS
    while not holds():
        if time.monotonic() > end:
            fail(f"not within {SOON_SECONDS} s: {what}")
        time.sleep(0.2)


def get(url: str, accept: str = "*/*") -> bytes | None:
    """The answer, or None if there is none or if it is an error."""
    try:
        with urllib.request.urlopen(urllib.request.Request(url, headers={"Accept": accept}), timeout=10) as answer:
            return answer.read()
    except OSError:
        return None


class Node:
    """A process `seedlog agent` with its own small disk and certificates."""

    def __init__(self, scratch: Path, number: int, port: int):
        self.name = NAMES[number]
        self.dir = scratch / self.name
        self.disk, self.faults, self.certs = (self.dir / part for part in ("disk", "faults", "certs"))
        self.disk.mkdir(parents=True)
        self.faults.mkdir()
        shutil.copytree(scratch / "certs", self.certs)
        self.rpc, self.http = (f"127.0.0.1:{port + 10 * number + by}" for by in (0, 2))
        self.port, join = port + 10 * number, [f"127.0.0.1:{port + 10 * other + 1}" for other in range(3)]
        settings = {
            "data-dir": self.disk / "data", "node-name": self.name, "rpc-port": self.port, "bind-addr": join[number],
            "http-addr": self.http, "segment-bytes-max": "64KiB", "reserve-bytes": RESERVE_BYTES,
            "bootstrap-expect": ",".join(NAMES), "start-join-addrs": ",".join(join),
            "server-tls-cert-file": self.certs / "server.pem", "server-tls-key-file": self.certs / "server-key.pem",
            "server-tls-ca-file": self.certs / "ca.pem", "acl-model-file": self.certs / "model.conf",
            "acl-policy-file": self.certs / "policy.csv", "gossip-key-file": self.certs / "gossip.key",
        }  # fmt: skip
        self.command = [SEEDLOG, "agent", *(f"--{name}={value}" for name, value in settings.items())]
        self.environment = {**os.environ, "LD_PRELOAD": str(scratch / "faults.so"), "FAULTS": str(self.faults)}
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", self.disk], check=True)
        self.start()

    def start(self) -> None:
        with (self.dir / "node.log").open("a") as log:
            self.process = subprocess.Popen(self.command, env=self.environment, stdout=log, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def end(self) -> None:
        self.kill()
        subprocess.run(["umount", "--lazy", self.disk], check=True)

    def is_ready(self) -> bool:
        return get(f"http://{self.http}/readyz") is not None

    def stores(self) -> list[Path]:
        return sorted((self.disk / "data/groups/0").glob("*.store"))

    def fill(self, size: int | None = None) -> None:
        """Another program writes this much to the disk, or leaves only 1 MiB free."""
        with (self.disk / "others").open("ab") as others:
            space = os.statvfs(self.disk)
            os.posix_fallocate(others.fileno(), others.tell(), size or space.f_bavail * space.f_frsize - (1 << 20))


class Prometheus:
    def __init__(self, scratch: Path, nodes: list[Node], port: int):
        config = (OBSERVABILITY / "prometheus.yaml").read_text()
        config = re.sub(r"interval: \w+", "interval: 1s", config)
        config = re.sub(r"targets: .*", f"targets: {json.dumps([node.http for node in nodes])}", config)
        rules = (OBSERVABILITY / "rules.yaml").read_text()
        for pattern, shorter in SHORTER:
            rules, count = re.subn(pattern, shorter, rules)
            assert count, pattern
        (scratch / "prometheus.yaml").write_text(config)
        (scratch / "rules.yaml").write_text(rules)
        self.url = f"http://127.0.0.1:{port}"
        command = [
            "prometheus", f"--config.file={scratch / 'prometheus.yaml'}", f"--storage.tsdb.path={scratch / 'metrics'}",
            f"--web.listen-address=127.0.0.1:{port}",
        ]  # fmt: skip
        with (scratch / "prometheus.log").open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def ask(self, what: str, **parameters: str) -> dict:
        url = f"{self.url}/api/v1/{what}?{urllib.parse.urlencode(parameters)}"
        try:
            with urllib.request.urlopen(url, timeout=10) as answer:
                return json.load(answer)["data"]
        except urllib.error.HTTPError as error:
            fail(f"{parameters}: {error.read().decode()}")

    def query(self, query: str) -> list[dict]:
        return self.ask("query", query=query)["result"]

    def rules(self) -> list[dict]:
        return [rule for group in self.ask("rules")["groups"] for rule in group["rules"]]

    def end(self) -> None:
        self.process.terminate()
        self.process.wait()


class Test:
    def __init__(self, scratch: Path, cleanup: contextlib.ExitStack):
        certs = scratch / "certs"
        self.command("certs", "init", str(certs))
        os.environ |= {
            "SEEDLOG_TLS_CA": str(certs / "ca.pem"), "SEEDLOG_TLS_CERT": str(certs / "root-client.pem"),
            "SEEDLOG_TLS_KEY": str(certs / "root-client-key.pem"),
        }  # fmt: skip
        subprocess.run(["cc", "-shared", "-fPIC", "-o", scratch / "faults.so", ROOT / "ci/lib/faults.c"], check=True)
        port = free_port()
        self.nodes = []
        for number in range(3):
            self.nodes.append(Node(scratch, number, port))
            cleanup.callback(self.nodes[-1].end)
        self.over = threading.Event()
        cleanup.callback(self.over.set)
        self.all_ready()
        # With 1 MiB for each index, the log then takes a fifth of the disk.
        self.command("topic", "set", "default", "--max-bytes", "2MiB", "--yes", "--addr", self.addr())
        for load in (self.produce, self.consume, lambda: self.consume("--group", "readers")):
            threading.Thread(target=load, daemon=True).start()
        self.prometheus = Prometheus(scratch, self.nodes, port + 9)
        cleanup.callback(self.prometheus.end)
        until("Prometheus answers", lambda: get(f"{self.prometheus.url}/-/ready"))
        self.fired: set[str] = set()

    def command(self, *args: str, code: int = 0) -> str:
        done = subprocess.run([SEEDLOG, *args], check=False, text=True, capture_output=True, timeout=SOON_SECONDS)
        if done.returncode != code:
            fail(f"seedlog {' '.join(args)}: exit code {done.returncode}: {done.stderr}")
        return done.stdout

    def all_ready(self) -> None:
        until("all nodes are ready", lambda: all(node.is_ready() for node in self.nodes))

    def addr(self) -> str:
        return ",".join(node.rpc for node in self.nodes)

    def produce(self) -> None:
        """Sends 100 records a second, one by one."""
        while process := self.client("produce"):
            with contextlib.suppress(BrokenPipeError):
                while not self.over.wait(0.01):
                    os.write(process.stdin.fileno(), b"x" * 200 + b"\n")
            process.kill()

    def consume(self, *more: str) -> None:
        while process := self.client("consume", "--follow", "--from", "latest", *more):
            while process.poll() is None and not self.over.wait(0.2):
                pass
            process.kill()

    def client(self, *args: str) -> subprocess.Popen | None:
        """Starts the command again and again, because it ends when the cluster fails for a while."""
        if self.over.is_set():
            return None
        quiet = subprocess.DEVNULL
        return subprocess.Popen(
            [SEEDLOG, *args, "--addr", self.addr()], stdin=subprocess.PIPE, stdout=quiet, stderr=quiet
        )

    def metrics_are_sound(self) -> None:
        for node in self.nodes:
            text = get(f"http://{node.http}/metrics", accept="text/plain")
            checked = subprocess.run(["promtool", "check", "metrics"], check=False, input=text, capture_output=True)
            if checked.returncode or checked.stdout or checked.stderr:
                fail(f"promtool check metrics: {(checked.stdout + checked.stderr).decode()}")

    def is_healthy_for(self, seconds: float) -> None:
        time.sleep(seconds)
        if firing := self.prometheus.query(f'count_over_time(ALERTS{{alertstate="firing"}}[{math.ceil(seconds)}s])'):
            fail(f"an alert fired on a healthy cluster: {[alert['metric'] for alert in firing]}")

    def queries(self) -> Iterator[tuple[str, str]]:
        """Each query with its place."""
        for panel in json.loads((OBSERVABILITY / "dashboard.json").read_text())["panels"]:
            for target in panel.get("targets", []):
                query = target["expr"].replace("$job", "seedlog").replace("$instance", ".*")
                yield f"the panel {panel['title']!r}", query.replace("$__rate_interval", "5s")
        for rule in self.prometheus.rules():
            # With `bool`, a comparison returns 0 or 1 instead of nothing.
            yield f"the alert {rule['name']}", re.sub(r" ([<>]=?|[!=]=) ", r" \1 bool ", rule["query"])
        for page in (ROOT / "docs").rglob("*.md"):
            for block in re.findall(r"```promql\n(.*?)```", page.read_text(), re.DOTALL):
                for query in block.strip().splitlines():
                    yield str(page.relative_to(ROOT)), query

    def queries_return_data(self) -> None:
        """Repeats those without data, because a metric of the leader is absent during a change of the leader."""
        missing, end = list(self.queries()), time.monotonic() + 10
        while missing := [(place, query) for place, query in missing if not self.has_data(query)]:
            if time.monotonic() > end:
                fail("these queries return no data:\n" + "\n".join(f"{place}: {query}" for place, query in missing))
            time.sleep(0.5)

    def has_data(self, query: str) -> bool:
        return any(not math.isnan(float(series["value"][1])) for series in self.prometheus.query(query))

    def runbook_has_each_alert(self) -> None:
        for rule in self.prometheus.rules():
            page, anchor = rule["annotations"]["runbook_url"].split("#")
            headings = re.findall(r"^### (\w+)$", (ROOT / page).read_text(), re.MULTILINE)
            if anchor != rule["name"].lower() or rule["name"] not in headings:
                fail(f"{rule['name']} has no heading in the runbook, or another link")

    def alerts(self, **expected: Node | str) -> None:
        """Waits until the alerts fire for these nodes or names. Their summaries must name them."""
        for name, node in expected.items():
            until(f"{name} fires", functools.partial(self.fires, f"Seedlog{name}", node))
            report(f"{name} fires")

    def causes(self) -> None:
        """Creates the cause of each alert."""
        servers = json.loads(self.command("cluster", "nodes", "--output", "json", "--addr", self.addr()))
        leads = next(server["rpc_addr"] for server in servers if server["is_leader"])
        leader, second, third = sorted(self.nodes, key=lambda node: node.rpc != leads)
        self.command("group", "seek", "idle", "--to", "end", "--topic", "default", "--addr", self.addr())
        self.alerts(GroupLagGrows="idle")
        self.one_node_has_problems(second, third)
        self.a_disk_loses_entries(third)
        self.a_disk_fills_up(leader, third)
        self.most_nodes_fail(leader, second, third)

    def one_node_has_problems(self, node: Node, down: Node) -> None:
        down.kill()
        for fault in ("slow", "clock"):
            (node.faults / fault).touch()
        issue = ["certs", "issue", str(node.certs), "server", "--host", "127.0.0.1", "--valid-for", "1d", "--force"]
        self.command(*issue)
        policy = node.certs / "policy.csv"
        sound = policy.read_text()
        policy.write_text("p, root\n")
        self.alerts(NodeDown=down, DiskSlow=node, ClockOffset=node, CertificateExpires=node, FileRejected=node)
        policy.write_text(sound)
        for fault in ("slow", "clock"):
            (node.faults / fault).unlink()

    def a_disk_loses_entries(self, node: Node) -> None:
        """The node is down. It starts, acknowledges entries, and starts again with its old data."""
        data, old = node.disk / "data", node.dir / "old"
        shutil.copytree(data, old)
        newest = node.stores()[-1]
        node.start()
        until("the node has new records", lambda: node.is_ready() and node.stores()[-1] > newest)
        node.kill()
        shutil.rmtree(data)
        shutil.copytree(old, data)
        node.start()
        self.alerts(EntriesSilentlyLost=node)
        self.all_ready()

    def a_disk_fills_up(self, leader: Node, node: Node) -> None:
        while not self.fires("SeedlogDiskFullSoon", node):
            node.fill(512 << 10)
            time.sleep(0.2)
        self.alerts(DiskFullSoon=node)
        node.fill()
        self.command("bench", "--addr", leader.rpc, "--count", "2000", "--size", "10", "--warm-up", "0")
        self.alerts(DiskFull=node, FollowerBehind=node)

    def most_nodes_fail(self, leader: Node, second: Node, third: Node) -> None:
        (second.faults / "stall").touch()
        third.kill()
        self.alerts(Unavailable="seedlog", NodeNotReady=leader, DiskStalled=second)
        second.kill()
        (second.faults / "stall").unlink()

        # No peer is left to repair the damage. Without a leader there is no scrub, but a tail notices the damage, too.
        damaged = leader.stores()[0]
        damaged.write_bytes(bytes(byte ^ 0x55 for byte in damaged.read_bytes()))
        self.command("consume", "--follow", "--addr", leader.rpc, "--timeout", "1s", code=1)
        self.alerts(Damage=leader)

        leader.kill()
        second.stores()[-1].unlink()
        second.start()
        self.alerts(TailLost=second)

    def fires(self, name: str, node: Node | str) -> bool:
        names = {node} if isinstance(node, str) else {node.http, node.name}
        for alert in self.prometheus.ask("alerts")["alerts"]:
            is_named = names & set(re.split(r"[\s,]", alert["annotations"]["summary"]))
            if alert["labels"]["alertname"] == name and alert["state"] == "firing" and is_named:
                self.fired.add(name)
                return True
        return False


def main() -> None:
    options = argparse.ArgumentParser(prog="ci/steps/prometheus", description="Tests deploy/observability.")
    options.add_argument("--healthy", type=float, default=10, metavar="SECONDS", help="the time without any fault")
    given = options.parse_args()
    # So that the nodes end and the disks are unmounted.
    signal.signal(signal.SIGTERM, lambda *_: fail("terminated"))
    # On a busy machine, a healthy node would seem to be down.
    os.nice(-10)
    with contextlib.ExitStack() as cleanup:
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        cleanup.push(functools.partial(show_logs, scratch))
        test = Test(scratch, cleanup)
        report("the nodes and Prometheus run")
        test.runbook_has_each_alert()
        test.metrics_are_sound()
        # The metric of failed calls begins with the first one.
        test.command("produce", "--expect-offset", "0", "--addr", test.addr(), __file__, code=1)
        test.is_healthy_for(given.healthy)
        report("no alert fired on the healthy cluster")
        test.queries_return_data()
        report("all queries return data")
        test.causes()
        if left := {rule["name"] for rule in test.prometheus.rules()} - test.fired:
            fail(f"the test has no cause for {left}")
    report("passed")


def show_logs(scratch: Path, failed: type[BaseException] | None, *_: object) -> None:
    for log in sorted(scratch.glob("*/node.log")) if failed else []:
        print(f"{log}:", *log.read_text().splitlines()[-30:], sep="\n", file=sys.stderr)


def free_port() -> int:
    """The first of 30 free ports. They are below those that the system gives to outgoing connections."""
    for first in range(20000, 30000, 30):
        with contextlib.ExitStack() as stack:
            try:
                for port in range(first, first + 30):
                    stack.enter_context(socket.socket()).bind(("127.0.0.1", port))
                return first
            except OSError:
                continue
    fail("no ports are free")


if __name__ == "__main__":
    main()
