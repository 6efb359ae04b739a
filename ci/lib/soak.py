"""The program of ci/soak, which explains the options."""

import argparse
import collections
import contextlib
import csv
import http.client
import itertools
import json
import math
import os
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path

from log.v1 import log_pb2 as pb
from matplotlib import pyplot
from seedlog import Log, LogError

ROOT = Path(__file__).resolve().parents[2]
# Three producers send about 65 small records a second each, and one sends a large record every 2 s.
SMALL = {"records": 20, "bytes": 100, "pause_seconds": 0.3}
LARGE = {"records": 1, "bytes": 256 << 10, "pause_seconds": 2}
# `kill` and `fail` end the process. The node a is spared, so that its memory shows slow growth.
FAULTS = ["kill", "stall", "full", "fail", "slow", "full everywhere"]
FAULT_SECONDS = 8
RECOVERY_SECONDS_MAX = 60
# What must stay flat, and the growth that is noise: a factor, and an amount on top.
NOISE = {"latency": (2, 5), "memory MiB": (1.25, 8), "files": (1.25, 8), "threads": (1.25, 8), "disk MiB": (1.5, 8)}

problems: list[str] = []


def problem(what: str) -> None:
    """Reports a problem, which fails the run. One cause can have many consequences; only the first ones are shown."""
    problems.append(what)
    if len(problems) <= 20:
        print(f"{time.strftime('%H:%M:%S')} PROBLEM: {what}", file=sys.stderr, flush=True)


class Node:
    """A process `seedlog agent`, and a tail that checks its log."""

    def __init__(self, program: Path, directory: Path, number: int, port: int):
        self.name, self.log_file = "abc"[number], directory / f"{'abc'[number]}.log"
        self.data, self.faults = directory / self.name, directory / f"{self.name}.faults"
        self.faults.mkdir()
        self.rpc, self.http = (f"127.0.0.1:{port + 10 * number + by}" for by in (0, 2))
        join = ",".join(f"127.0.0.1:{port + 10 * other + 1}" for other in range(3))
        self.command = [
            program, "agent", "--output", "json", "--data-dir", self.data, "--node-name", self.name,
            "--rpc-port", self.rpc.split(":")[1], "--bind-addr", join.split(",")[number], "--http-addr", self.http,
            "--segment-bytes-max", "1MiB", "--bootstrap-expect", "a,b,c", "--start-join-addrs", join,
        ]  # fmt: skip
        self.environment = {**os.environ, "LD_PRELOAD": str(directory / "faults.so"), "FAULTS": str(self.faults)}
        self.start()
        # The end of the tail; and for each producer, the number of its records and the sum of their offsets.
        self.seen, self.records = 0, collections.defaultdict(lambda: [0, 0])

    def start(self) -> None:
        with self.log_file.open("a") as log:
            self.process = subprocess.Popen(self.command, env=self.environment, stdout=log, stderr=log)

    def call(self, path: str, body: dict | None = None) -> bytes | None:
        """The answer to a request over HTTP, or None if it failed."""
        data = None if body is None else json.dumps(body).encode()
        try:
            with urllib.request.urlopen(f"http://{self.http}{path}", data, timeout=10) as answer:
                return answer.read()
        except (OSError, http.client.HTTPException):
            return None

    def follow(self) -> None:
        log = Log(self.rpc)
        while True:
            try:
                for record in log.tail("default", 0, self.seen):
                    self.check(record)
            except LogError as error:
                if not error.is_passing:
                    problem(f"the tail of {self.name} at {self.seen}: {error}")
                    return

    def check(self, record: pb.Record) -> None:
        producer, sequence = record.value.split(b" ", 2)[:2]
        known = self.records[producer.decode()]
        if record.offset != self.seen or int(sequence) != known[0]:
            problem(
                f"{self.name}: record {int(sequence)} of {producer.decode()} at offset {record.offset}; expected record "
                f"{known[0]} at {self.seen}"
            )
        self.seen = record.offset + 1
        known[:] = int(sequence) + 1, known[1] + record.offset

    def measure(self) -> dict[str, float]:
        process = Path(f"/proc/{self.process.pid}")
        try:
            status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
            used = {
                "memory MiB": int(status["RssAnon"].split()[0]) / 1024,
                "threads": int(status["Threads"]),
                "files": len(os.listdir(process / "fd")),
            }
        except (OSError, KeyError):
            return {}  # The process has ended.
        blocks = 0
        for file in os.scandir(self.data / "groups/0"):
            try:
                blocks += file.stat().st_blocks
            except FileNotFoundError:
                pass  # A trim has removed the file.
        return {**used, "disk MiB": blocks / 2048}


class Soak:
    def __init__(self, program: Path, directory: Path, seconds: float):
        self.directory, self.seconds = directory, seconds
        self.sample_seconds = min(max(seconds / 120, 1), 5)
        port = free_port()
        self.nodes = [Node(program, directory, number, port) for number in range(3)]
        self.sent = collections.defaultdict(lambda: [0, 0])  # As Node.records: what was acknowledged.
        self.end = 0  # The offset after the last acknowledged record.
        self.latencies, self.syncs, self.rows = [], [], []
        self.fault, self.calm_since = "start", math.inf
        self.over = threading.Event()

    def run(self) -> None:
        each = [node.rpc for node in self.nodes]
        producers = [self.thread(self.produce, f"small-{node.name}", SMALL, node.rpc) for node in self.nodes]
        producers.append(self.thread(self.produce, "large", LARGE, *each))
        for node in self.nodes:
            self.thread(node.follow)
        self.thread(self.probe)
        is_healthy = self.recovers()
        self.began = time.monotonic()
        sampler = self.thread(self.sample)
        for turn in itertools.count():
            self.calm_since = time.monotonic()
            left = self.began + self.seconds - time.monotonic()
            time.sleep(max(min(left, max(8, 4 * self.sample_seconds)), 0))
            if not is_healthy or time.monotonic() >= self.began + self.seconds:
                break
            self.calm_since = math.inf
            self.inject(turn)
            is_healthy = self.recovers()
        self.over.set()
        for thread in [*producers, sampler]:
            thread.join()
        self.compare()
        for node in self.nodes:
            node.process.terminate()
        for node in self.nodes:
            if code := node.process.wait(RECOVERY_SECONDS_MAX):
                problem(f"{node.name} ended with exit code {code}")
        for node in self.nodes[1:]:
            verify = [self.directory / "seedlog", "node", "verify", node.data, "--compare", self.nodes[0].data]
            if subprocess.run(verify, check=False, stdout=subprocess.DEVNULL).returncode:
                problem(f"seedlog node verify reports damage, or different logs: {node.name} and a")

    def thread(self, target, *args) -> threading.Thread:
        thread = threading.Thread(target=target, args=args, daemon=True)
        thread.start()
        return thread

    def produce(self, name: str, load: dict, *servers: str) -> None:
        log, producer_id = Log(*servers), None
        while not self.over.wait(load["pause_seconds"]):
            first, offsets = self.sent[name]
            count = load["records"]
            values = [f"{name} {first + number} ".encode().ljust(load["bytes"], b"x") for number in range(count)]
            began, offset = time.monotonic(), None
            while offset is None:
                try:
                    records = [pb.Record(value=value) for value in values]
                    producer_id = producer_id or log.register_producer()
                    offset = log.produce("default", records, producer_id=producer_id, sequence=first).offset
                except LogError as error:
                    if not error.is_passing or self.over.is_set():
                        return problem(f"{name} cannot write record {first}: {error}")
            if load is SMALL:
                self.latencies.append(time.monotonic() - began)
            self.sent[name][:] = first + count, offsets + sum(range(offset, offset + count))
            self.end = max(self.end, offset + count)

    def probe(self) -> None:
        """Measures the disk, without seedlog."""
        file = os.open(self.directory / "probe", os.O_RDWR | os.O_CREAT)
        while not self.over.wait(0.2):
            began = time.monotonic()
            os.pwrite(file, os.urandom(4096), 0)
            os.fdatasync(file)
            self.syncs.append(time.monotonic() - began)

    def inject(self, turn: int) -> None:
        """Injects a fault for some seconds. In every other round of faults, the node leads first."""
        past_rounds, kind = divmod(turn, len(FAULTS))
        fault = FAULTS[kind]
        ends = fault in ("kill", "fail")
        node = self.nodes[1 + (turn + past_rounds // 2) % 2 if ends else (turn + past_rounds) % 3]
        if past_rounds % 2 == 0:
            servers = json.loads(node.call("/v1/servers") or b'{"servers": []}')["servers"]
            for server in servers:
                if server.get("name") == node.name:
                    node.call("/v1/transfer-leader", {"id": server["id"]})
        hit = self.nodes if fault == "full everywhere" else [node]
        self.fault = fault if len(hit) > 1 else f"{fault} {node.name}"
        files = [each.faults / fault.split()[0] for each in hit]
        for file in files:
            file.touch()
        if fault == "kill":
            node.process.kill()
        if fault == "fail" and node.process.wait(RECOVERY_SECONDS_MAX) != 1:
            problem(f"{node.name} ended with exit code {node.process.returncode} after a failed sync")
        time.sleep(FAULT_SECONDS)
        for file in files:
            file.unlink()
        if ends:
            node.process.wait()
            node.start()

    def recovers(self) -> bool:
        """Waits until every node is ready, and has records that were acknowledged after that."""
        until, end = time.monotonic() + RECOVERY_SECONDS_MAX, None
        while time.monotonic() < until:
            if end is None and all(node.call("/readyz") for node in self.nodes):
                end = self.end
            if end is not None and all(node.seen > end for node in self.nodes):
                return True
            time.sleep(0.1)
        states = [f"{node.name}: exit code {node.process.poll()}, at {node.seen}" for node in self.nodes]
        problem(
            f"no recovery from {self.fault!r} within {RECOVERY_SECONDS_MAX} s; log end {self.end}; {'; '.join(states)}"
        )
        return False

    def sample(self) -> None:
        """Writes samples, and trims the log: a tenth of the time stays."""
        ends = collections.deque(maxlen=math.ceil(max(self.seconds / 10, 10) / self.sample_seconds))
        columns = [f"{what} {node.name}" for what in list(NOISE)[1:] for node in self.nodes]
        with (self.directory / "samples.csv").open("w", newline="") as file:
            table = csv.DictWriter(file, ["seconds", "fault", "latency ms", "sync ms", "latency syncs", *columns])
            table.writeheader()
            while not self.over.is_set():
                began, self.latencies, self.syncs = time.monotonic(), [], []
                self.over.wait(self.sample_seconds)
                fault = "" if self.calm_since <= began else self.fault
                row = {"seconds": round(began - self.began, 1), "fault": fault}
                if self.latencies and self.syncs:
                    latency, sync = statistics.median(self.latencies), statistics.median(self.syncs)
                    row |= {"latency ms": latency * 1000, "sync ms": sync * 1000, "latency syncs": latency / sync}
                for node in self.nodes:
                    row |= {f"{what} {node.name}": value for what, value in node.measure().items()}
                self.rows.append(row)
                table.writerow(row)
                file.flush()
                ends.append(self.end)
                if not fault:
                    # The tails must read each record before it goes.
                    first_offset = min(ends[0], *(node.seen for node in self.nodes))
                    self.nodes[0].call("/v1/topics/default/trim", {"first_offset": first_offset})

    def compare(self) -> None:
        """Each node has the acknowledged records, once and at their offsets."""
        until = time.monotonic() + RECOVERY_SECONDS_MAX
        while any(node.seen < self.end for node in self.nodes) and time.monotonic() < until:
            time.sleep(0.1)
        for node in self.nodes:
            for name, sent in self.sent.items():
                if node.records[name] != sent:
                    problem(
                        f"{node.name} has {node.records[name]} of {name}, not {sent} (records, sum of their offsets)"
                    )

    def judge(self) -> None:
        """Compares the medians of the first and the last third, without faults and without the first tenth."""
        calm = [row for row in self.rows if not row["fault"] and row["seconds"] > self.seconds / 10]
        grown = {}
        for what, (factor, extra) in NOISE.items():
            for which in ("ms", "syncs") if what == "latency" else "abc":
                values = [row[f"{what} {which}"] for row in calm if f"{what} {which}" in row]
                if len(values) < 9:
                    return problem(f"only {len(values)} samples without a fault: the run was too short")
                third = len(values) // 3
                first, last = statistics.median(values[:third]), statistics.median(values[-third:])
                print(f"{what + ' ' + which:14}{first:8.1f} -> {last:6.1f}")
                if last > first * factor + extra:
                    grown[f"{what} {which}"] = f"{what} {which} grew from {first:.1f} to {last:.1f}"
        # Other programs slow down the syncs as well. So the latency must grow in ms and in syncs of the same moment.
        if len(latency := grown.keys() & {"latency ms", "latency syncs"}) == 1:
            del grown[latency.pop()]
        for what in grown.values():
            problem(what)

    def plot(self) -> None:
        figure, panels = pyplot.subplots(len(NOISE), sharex=True, figsize=(12, 14), layout="constrained")
        minutes = [row["seconds"] / 60 for row in self.rows]
        for panel, what in zip(panels, NOISE):
            for line in ["latency ms", "sync ms"] if what == "latency" else [f"{what} {name}" for name in "abc"]:
                panel.plot(minutes, [row.get(line, math.nan) for row in self.rows], label=line, linewidth=0.8)
            faults = [bool(row["fault"]) for row in self.rows]
            panel.fill_between(minutes, 0, 1, faults, step="post", color="0.92", transform=panel.get_xaxis_transform())
            panel.legend(loc="upper left")
        for panel in panels[1:]:
            panel.set_ylim(bottom=0)
        panels[0].set(yscale="log", title="Three nodes under load; grey: a fault, and the recovery from it")
        panels[-1].set_xlabel("minutes")
        figure.savefig(self.directory / "soak.png")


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
    sys.exit("ci/soak: no ports are free")


def seconds(text: str) -> float:
    if not (match := re.fullmatch(r"(\d+)([smh])", text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a time like 90s, 2m or 2h")
    return int(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]


def main() -> None:
    options = argparse.ArgumentParser(prog="ci/soak", description="Runs three nodes under load and faults.")
    options.add_argument("time", type=seconds, help="such as 2m or 2h")
    options.add_argument("--bin", type=Path, help="the program to test (default: builds target/release/seedlog)")
    options.add_argument("--dir", type=Path, help="a new directory for all files (default: below target/soak)")
    given = options.parse_args()
    if given.bin is None:
        subprocess.run(["cargo", "build", "--release", "--package", "seedlog-cli"], cwd=ROOT, check=True)
        given.bin = ROOT / "target/release/seedlog"
    directory = (given.dir or ROOT / "target/soak" / time.strftime("%Y-%m-%d-%H-%M-%S")).resolve()
    directory.mkdir(parents=True)
    # Later builds do not change the program during the run.
    program = Path(shutil.copy(given.bin, directory / "seedlog"))
    shim = ["cc", "-O2", "-shared", "-fPIC", "-o", directory / "faults.so", ROOT / "ci/lib/faults.c"]
    subprocess.run(shim, check=True)
    with contextlib.suppress(PermissionError):
        os.nice(-10)  # Other programs disturb the measurements less.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ci/soak: terminated"))
    threading.excepthook = lambda failed: problem(f"a thread of ci/soak failed: {failed.exc_value!r}")
    soak = Soak(program, directory, given.time)
    try:
        try:
            soak.run()
        except Exception as error:
            # The samples until then are still of use.
            problem(f"ci/soak failed: {error!r}")
        soak.judge()
        soak.plot()
    finally:
        for node in soak.nodes:
            node.process.kill()
    records = sum(count for count, _ in soak.sent.values())
    print(f"{records} records acknowledged; samples.csv and soak.png are in {directory}")
    if not problems:
        for node in soak.nodes:
            shutil.rmtree(node.data)
    print(f"FAILED: {len(problems)} problems" if problems else "PASSED")
    sys.exit(bool(problems))


if __name__ == "__main__":
    main()
