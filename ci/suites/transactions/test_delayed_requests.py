"""A request reaches its node long after the client has sent it again on another connection (KAFKA-17754)."""

import sys
from pathlib import Path

import pytest

from fixtures import until
from fixtures.apps.process import Process
from fixtures.apps.waiting import PATIENCE, eventually_equal
from fixtures.java import class_path, compile_java, java_command
from fixtures.wire import Api
from transactions.proxy import HeldRequest, Proxy

HERE = Path(__file__).parent
TRANSACTIONAL_ID = "transactor"
# The response to a request that may be a stale copy. A client that still waits for it would ask again.
COORDINATOR_LOAD_IN_PROGRESS = 14

LIBRARIES = {
    "confluent-kafka": lambda: [sys.executable, HERE / "transactor.py"],
    "java": lambda: java_command(compile_java(class_path("kafka"), HERE / "java/Transactor.java"), "Transactor"),
}


class Producer:
    """Controls transactor.py or Transactor.java."""

    def __init__(self, process: Process, proxy: Proxy):
        self.process = process
        self.proxy = proxy
        self.calls = 0

    def call(self, *lines: str) -> None:
        for line in lines:
            self._start(line)
        self._wait()

    def call_with_delay(self, line: str, api: Api) -> HeldRequest:
        """The call succeeds with its second request. Returns the first one, which has not reached its node."""
        caught = self.proxy.hold_next(api, TRANSACTIONAL_ID)
        self._start(line)
        request = caught.result(PATIENCE)
        request.disconnect_client()
        self._wait()
        return request

    def _start(self, line: str) -> None:
        self.process.write_line(line)
        self.calls += 1

    def _wait(self) -> None:
        def has_returned() -> bool:
            self.process.check_running()
            return len(self.process.lines()) == self.calls

        until("the producer's calls return", has_returned, PATIENCE, interval=0.02)


@pytest.fixture(params=LIBRARIES)
def producer(request, cluster, proxy, client, start):
    for topic in "debits", "credits":
        client.create_topic(topic, partitions=1)

    command = [*LIBRARIES[request.param](), cluster.brokers, TRANSACTIONAL_ID]
    return Producer(start(request.param, command), proxy)


def check_committed(client, expected: list[str]) -> None:
    for topic in "debits", "credits":
        eventually_equal(topic, lambda: [record.value for record in client.records_so_far(topic)][-1:], expected[-1:])
        assert [record.value for record in client.records_so_far(topic)] == expected


def test_a_delayed_commit_does_not_end_the_next_transaction(producer, client):
    producer.call("init")

    for number, outcome in enumerate(["abort", "commit"]):
        producer.call("begin", f"send debits first-{number}", f"send credits first-{number}")
        delayed_commit = producer.call_with_delay("commit", Api.END_TXN)

        producer.call("begin", f"send debits second-{number}")
        assert delayed_commit.deliver() == COORDINATOR_LOAD_IN_PROGRESS
        assert client.has_open_transaction("debits")
        producer.call(f"send credits second-{number}", outcome)

    check_committed(client, ["first-0", "first-1", "second-1"])


def test_a_delayed_init_does_not_abort_a_later_transaction(producer, client):
    delayed_init = producer.call_with_delay("init", Api.INIT_PRODUCER_ID)

    producer.call("begin", "send debits first")
    assert delayed_init.deliver() == COORDINATOR_LOAD_IN_PROGRESS
    assert client.has_open_transaction("debits")
    producer.call("send credits first", "commit")

    check_committed(client, ["first"])
