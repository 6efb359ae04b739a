"""The measurements of `ci/bench logins`."""

import argparse
import contextlib
import json
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

from confluent_kafka import Producer

import table
from fixtures import STABLE_LEADER, Node, SeedlogCluster, running, until
from fixtures.accounts import Account
from fixtures.raw.protocol import DISCONNECTED, connect, succeeded
from fixtures.raw.sasl import PLAIN, SHA_256, try_login
from fixtures.topics import unique_name

METHODS = ["PLAIN", "SCRAM", "Basic"]
RATIO = "producer's rate, relative to its rate alone"
RATIO_MIN = 0.7

RECORD = bytes(100)
RECORDS_IN_FLIGHT = 1000

# A login that takes longer is reported as infinite.
LOGIN_SECONDS_MAX = 6
# The first pause of Java's client before it connects again.
RECONNECT_SECONDS = 0.05


class Writer:
    """librdkafka, which sends the next records when the previous ones are acknowledged."""

    def __init__(self, account: Account):
        self.account = account
        self.errors = []
        self.producer = Producer(
            {
                "bootstrap.servers": account.cluster.brokers,
                "security.protocol": "SASL_SSL",
                "ssl.ca.location": str(account.cluster.certs / "ca.pem"),
                "sasl.mechanism": SHA_256,
                "sasl.username": account.user,
                "sasl.password": account.password,
                "enable.idempotence": True,
                "on_delivery": self._note_delivery,
            }
        )

    def _note_delivery(self, error, _message) -> None:
        if error:
            self.errors.append(error)

    def rate(self, seconds: float) -> float:
        started = time.monotonic()
        records = 0
        while time.monotonic() < started + seconds:
            for _ in range(RECORDS_IN_FLIGHT):
                self.producer.produce(self.account.topic, RECORD, partition=0)
            assert self.producer.flush(30) == 0 and not self.errors, f"a write has failed: {self.errors[:1]}"
            records += RECORDS_IN_FLIGHT
        return records / (time.monotonic() - started)


@contextlib.contextmanager
def flood(node: Node, user: str, method: str, connections: int):
    """Yields a function that returns the totals of wrong_passwords.py."""

    def totals() -> dict[str, float]:
        print(file=process.stdin, flush=True)
        result = json.loads(process.stdout.readline())
        assert not result["errors"], "the flood has got an unexpected response"
        return result

    program = Path(__file__).with_name("wrong_passwords.py")
    command = [sys.executable, "-B", program, node.port, user, method, connections]
    with running(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        until("the flood has connected", lambda: totals()["connections"] >= connections, seconds=20)
        until("the first wrong password is refused", lambda: totals()["refused"], seconds=20)
        yield totals


def login_ms(node: Node, mechanism: str, account: Account) -> float:
    """The time from the first connection to a successful login."""
    tls = account.cluster.tls_context()
    started = time.monotonic()
    while (seconds_left := started + LOGIN_SECONDS_MAX - time.monotonic()) > 0:
        with contextlib.suppress(OSError), connect(node, tls) as connection:
            connection.settimeout(seconds_left)
            response = try_login(connection, mechanism, account.user, account.password)
            if response != DISCONNECTED:
                assert succeeded(response), f"a correct password is refused: {response}"
                return (time.monotonic() - started) * 1000
        time.sleep(RECONNECT_SECONDS)
    return float("inf")


def login_figures(node: Node, newcomer: Account) -> dict[str, float]:
    """A node remembers the last correct password of a user, so only the first login with PLAIN derives a key."""
    return {
        "new user's login with SCRAM, ms": login_ms(node, SHA_256, newcomer),
        "new user's login with PLAIN, ms": login_ms(node, PLAIN, newcomer),
    }


def measure(cluster: SeedlogCluster, writer: Writer, method: str, options) -> dict[str, float]:
    leader = cluster.wait_until_ready()

    # This login waits for whatever the previous flood has left in the node's queue.
    login_ms(leader, PLAIN, Account.create(cluster, unique_name("newcomer")))

    alone = login_figures(leader, Account.create(cluster, unique_name("newcomer")))
    newcomer = Account.create(cluster, unique_name("newcomer"))
    rate_alone = writer.rate(options.seconds)
    alone["producer's rate, records/s"] = rate_alone

    with flood(leader, writer.account.user, method, options.connections) as totals:
        before = totals()
        rate = writer.rate(options.seconds)
        growth = {name: value - before[name] for name, value in totals().items()}
        flooded = {
            RATIO: rate / rate_alone,
            "attempts/s": (growth["refused"] + growth["dropped"]) / growth["seconds"],
            "attempts/s that the node drops": growth["dropped"] / growth["seconds"],
            "cores that its sender uses": growth["cpu_seconds"] / growth["seconds"],
            **login_figures(leader, newcomer),
        }

    figures = {f"no flood: {name}": value for name, value in alone.items()}
    return figures | {f"{method} flood: {name}": value for name, value in flooded.items()}


def main() -> None:
    parser = argparse.ArgumentParser(prog="ci/bench logins")
    parser.add_argument("--connections", type=int, default=256)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3)
    options = parser.parse_args()

    figures = defaultdict(list)
    with SeedlogCluster(3, ["--passwords", STABLE_LEADER], policy="") as cluster:
        writer = Writer(Account.create(cluster, "producer"))
        # This measurement includes the producer's login, and does not count.
        writer.rate(options.seconds)
        for method in METHODS * options.rounds:
            for name, value in measure(cluster, writer, method, options).items():
                figures[name].append(value)
        writer.producer.close()

    table.head()
    for name, values in figures.items():
        table.row(name, values, least=RATIO_MIN if name.endswith(RATIO) else None)


main()
