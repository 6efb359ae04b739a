"""The measurements of `ci/bench neighbours`."""

import argparse
import contextlib
import json
import os
import subprocess
import sys
import time
from collections import Counter
from dataclasses import dataclass
from unittest import mock

from confluent_kafka import Producer

import greedy
import modest
import table
from fixtures import STABLE_LEADER, SeedlogCluster, running, until
from fixtures.probes import cpu_seconds

P99_RATIO_MAX = 3
QUOTA_BYTES_PER_S = 10_000_000
QUOTA_ERROR_PERCENT_MAX = 10
# An idle client may use ten seconds of its quota at once, and earns more meanwhile.
QUOTA_BURST_BYTES = 25 * QUOTA_BYTES_PER_S
LONE_PRODUCER_RATIO_MIN = 0.97


@dataclass(frozen=True)
class Neighbour:
    """A kind of greedy application, and the option of `seedlog quota set` that restrains it."""

    kind: str
    quota_option: str | None = None


NEIGHBOURS = {kind: Neighbour(kind) for kind in greedy.KINDS} | {
    "backfill-with-quota": Neighbour("backfill", "--producer-rate"),
    "replay-with-quota": Neighbour("replay", "--consumer-rate"),
}


def client_settings(cluster: SeedlogCluster, name: str) -> dict:
    """The settings of librdkafka for the application `name`. With TLS, this creates its user."""
    settings = {"bootstrap.servers": cluster.wait_until_ready().address, "client.id": name, "log_level": 0}
    if not cluster.certs:
        return settings

    password = os.urandom(12).hex()
    cluster.seedlog("user", "add", name, "--password-stdin", input=password.encode())
    cluster.seedlog("acl", "allow", name, "--produce", "--topic", name, "--transactional-id", f"{name}*")
    cluster.seedlog("acl", "allow", name, "--consume", "--topic", name, "--group", f"{name}*")
    return settings | {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(cluster.certs / "ca.pem"),
        "sasl.mechanism": "PLAIN",
        "sasl.username": name,
        "sasl.password": password,
    }


@contextlib.contextmanager
def saturating(kind: str, settings: dict):
    """Runs a greedy application until it has taken all that it can, and yields a function that returns its totals."""

    def totals() -> Counter:
        print(file=process.stdin, flush=True)
        return Counter(json.loads(process.stdout.readline()))

    command = [sys.executable, "-B", greedy.__file__, kind, json.dumps(settings)]
    with running(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        until(f"{kind} has taken all that it can", lambda: totals()["saturated"], seconds=180)
        yield totals


def measure(name: str, with_users: bool, options: argparse.Namespace) -> int:
    """Prints one row, and returns the number of errors that the modest application has had."""
    neighbour = NEIGHBOURS[name]
    flags = [STABLE_LEADER, f"--memory={options.memory}", *(["--passwords"] if with_users else [])]
    with SeedlogCluster(3, flags, policy="" if with_users else None) as cluster:
        cluster.seedlog("topic", "create", modest.TOPIC)
        cluster.seedlog("topic", "create", greedy.TOPIC, f"--partitions={greedy.PARTITIONS}")
        greedy_settings = client_settings(cluster, greedy.CLIENT_ID)
        if neighbour.quota_option:
            entity = "--for-user" if with_users else "--for-client-id"
            cluster.seedlog("quota", "set", entity, greedy.CLIENT_ID, neighbour.quota_option, QUOTA_BYTES_PER_S)

        application = modest.ModestApplication(client_settings(cluster, "modest"))
        application.do_everything_once("modest-1")
        application.p99_ms(1)
        alone_ms = application.p99_ms(options.seconds)

        with saturating(neighbour.kind, greedy_settings) as totals:
            if neighbour.quota_option:
                until("the burst is used up", lambda: totals()["bytes"] >= QUOTA_BURST_BYTES)
            bytes_before = totals()["bytes"]
            started = time.monotonic()
            beside_ms = application.p99_ms(options.seconds)
            rate = (totals()["bytes"] - bytes_before) / (time.monotonic() - started)
            application.do_everything_once("modest-2")
        application.close()

    ratio = beside_ms / alone_ms
    ratio_text = f"{ratio:.1f}" if ratio <= P99_RATIO_MAX else f"**{ratio:.1f}**"
    cells = [name, "users" if with_users else "none", application.error_count(), f"{alone_ms:.1f}", f"{beside_ms:.1f}"]
    print("|", " | ".join(map(str, [*cells, ratio_text, describe_rate(rate, neighbour)])), "|", flush=True)
    for error in application.errors[:3]:
        print(f"{name}: {error}", file=sys.stderr)
    return application.error_count()


def describe_rate(bytes_per_s: float, neighbour: Neighbour) -> str:
    if not neighbour.quota_option:
        return f"{bytes_per_s / 1e6:.0f}" if bytes_per_s else ""
    error_percent = 100 * (bytes_per_s / QUOTA_BYTES_PER_S - 1)
    text = f"{bytes_per_s / 1e6:.1f} (quota {error_percent:+.0f} %)"
    return text if abs(error_percent) <= QUOTA_ERROR_PERCENT_MAX else f"**{text}**"


@dataclass(frozen=True)
class Throughput:
    records_per_s: float
    node_cpu_seconds_per_record: float


def measure_lone_producer(program: str, seconds: float) -> Throughput:
    """One producer writes records of 10 kB to a new cluster as fast as it can."""
    record = os.urandom(10_000)
    with mock.patch.dict(os.environ, SEEDLOG=program), SeedlogCluster(3, [STABLE_LEADER, "--memory=1GiB"]) as cluster:
        cluster.seedlog("topic", "create", "lone", "--partitions=8")
        settings = {"enable.idempotence": True, "queue.buffering.max.kbytes": 32 << 10}
        producer = Producer(client_settings(cluster, "lone") | settings)
        producer.produce("lone", record)
        producer.flush()

        cpu_before = sum(map(cpu_seconds, cluster.nodes))
        started = time.monotonic()
        count = 0
        while time.monotonic() < started + seconds:
            try:
                producer.produce("lone", record, partition=count % 8)
                count += 1
            except BufferError:
                producer.poll(1)
        producer.flush()
        elapsed = time.monotonic() - started
        producer.close()
        return Throughput(count / elapsed, (sum(map(cpu_seconds, cluster.nodes)) - cpu_before) / count)


def compare_lone_producers(options: argparse.Namespace) -> None:
    programs = [os.environ["SEEDLOG"], options.compare]
    rates = []
    costs = []
    for round_number in range(options.rounds):
        order = programs if round_number % 2 else programs[::-1]
        results = {program: measure_lone_producer(program, options.seconds / 2) for program in order}
        this, other = (results[program] for program in programs)
        rates.append(this.records_per_s / other.records_per_s)
        costs.append(this.node_cpu_seconds_per_record / other.node_cpu_seconds_per_record)

    version = subprocess.check_output([options.compare, "--version"], text=True).strip()
    print(f"\nA lone producer, relative to {version}:\n")
    table.head()
    table.row("throughput", rates, least=LONE_PRODUCER_RATIO_MIN)
    table.row("the nodes' CPU time per record", costs)


def main() -> None:
    parser = argparse.ArgumentParser(prog="ci/bench neighbours")
    parser.add_argument("--kinds", type=lambda text: [it for it in text.split(",") if it], default=list(NEIGHBOURS))
    parser.add_argument("--memory", default="256MiB")
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--compare")
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    if unknown := set(options.kinds) - set(NEIGHBOURS):
        parser.error(f"unknown kinds: {', '.join(sorted(unknown))}; the kinds are {', '.join(NEIGHBOURS)}")

    print("| neighbour | authentication | errors | p99 alone, ms | p99 beside it, ms | ratio | neighbour's MB/s |")
    print("|---|---|--:|--:|--:|--:|--:|")
    errors = sum(measure(name, with_users, options) for name in options.kinds for with_users in (False, True))
    if options.compare:
        compare_lone_producers(options)
    if errors:
        sys.exit(f"the modest application has had {errors} errors")


main()
