"""kcat. Debian's build has an old librdkafka, which compresses only if the node announces Produce 0."""

import json
import re
import subprocess

import pytest

from fixtures import free_port, running
from fixtures.libraries import native
from fixtures.libraries.common import SECONDS_MAX, Record
from fixtures.libraries.kcat import kcat
from fixtures.topics import CODECS, stored_codecs

REPEATED_HEADERS = (("h", b"1"), ("h", b"2"))


@pytest.fixture
def dev_address(cluster, tmp_path):
    """The address of `seedlog dev`, in the form that the README uses."""
    port = free_port(30)
    ports = [f"--rpc-port={port}", f"--http-addr=127.0.0.1:{free_port(30)}"]
    command = [cluster.program, "dev", "--nodes=3", *ports, "--output=json"]
    with (tmp_path / "dev.log").open("w") as log, running(*command, stdout=subprocess.PIPE, stderr=log) as dev:
        assert dev.stdout.readline(), "seedlog dev did not start"
        yield f"localhost:{port}"
        dev.terminate()
        dev.wait(60)


def test_the_commands_of_the_readme_work_with_seedlog_dev(cluster, dev_address):
    kcat(dev_address, "-P", "-t", "orders", input=b"hello\n")

    assert kcat(dev_address, "-C", "-t", "orders", "-e") == b"hello\n"
    assert cluster.seedlog("consume", "-t", "orders", "--addr", dev_address) == b"hello\n"


@pytest.mark.parametrize("codec", CODECS)
def test_kcat_compresses(cluster, topic, codec):
    lines = b"".join(b"%d %s\n" % (number, b"x" * 500) for number in range(100))
    kcat(cluster.brokers, "-P", "-t", topic, f"-Xcompression.codec={codec}", input=lines)

    assert stored_codecs(cluster, topic) == {codec}
    assert kcat(cluster.brokers, "-C", "-t", topic, "-c100") == lines
    assert cluster.seedlog("consume", "-t", topic) == lines


def test_kcat_writes_keys_tombstones_and_repeated_headers(cluster, topic):
    kcat(cluster.brokers, "-P", "-t", topic, "-K:", "-Z", "-Hh=1", "-Hh=2", input=b"k:v\nk:\nv\n")

    records = native.read_http(cluster, topic).values()
    assert [(record.key, record.value) for record in records] == [(b"k", b"v"), (b"k", None), (None, b"v")]
    assert {record.headers for record in records} == {REPEATED_HEADERS}


@pytest.mark.parametrize(("start", "first_offset"), [("beginning", 0), ("s@3", 4), ("-1", 9)])
def test_kcat_reads_what_grpc_writes_with_each_codec(cluster, topic, start, first_offset):
    expected = []
    for time_ms, codec in enumerate(CODECS, 1):
        records = [Record(None, b"", REPEATED_HEADERS, time_ms), Record(b"", None, (), time_ms)]
        native.write_grpc(cluster, topic, records, codec)
        expected += [[None, "", ["h", "1", "h", "2"], time_ms], ["", None, None, time_ms]]

    printed = map(json.loads, kcat(cluster.brokers, "-C", "-t", topic, "-e", "-J", "-o", start).splitlines())
    actual = [[record["key"], record["payload"], record.get("headers"), record["ts"]] for record in printed]
    assert actual == expected[first_offset:]


def transactional_writer(topic: str) -> list[str]:
    """kcat commits at the end of its input, and aborts after a signal."""
    return ["-P", "-t", topic, f"-Xtransactional.id={topic}"]


@pytest.fixture
def open_transaction(cluster, topic):
    """A kcat that has written records in a transaction, and waits for more input."""
    command = ["kcat", "-b", cluster.brokers, *transactional_writer(topic)]
    with running(*command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        # kcat reads its input in whole blocks, and fails instead of aborting if a signal finds it with unsent lines.
        lines = b"pending\n" * 512
        process.stdin.write(lines)
        assert kcat(cluster.brokers, "-C", "-t", topic, "-c512", "-Xisolation.level=read_uncommitted") == lines
        yield process


def test_kcat_aborts_its_transaction_after_a_signal(cluster, topic, open_transaction):
    open_transaction.terminate()
    _, messages = open_transaction.communicate(timeout=SECONDS_MAX)
    assert b"Aborting transaction" in messages

    cluster.seedlog("produce", "-t", topic, "-m", "plain")
    assert kcat(cluster.brokers, "-C", "-t", topic, "-e") == b"plain\n"


def test_a_second_kcat_fences_the_first_and_commits(cluster, topic, open_transaction):
    kcat(cluster.brokers, *transactional_writer(topic), input=b"second\n")

    _, messages = open_transaction.communicate(timeout=SECONDS_MAX)
    assert open_transaction.returncode != 0
    assert re.search(b"fenced|old epoch", messages), messages
    assert kcat(cluster.brokers, "-C", "-t", topic, "-e") == b"second\n"
