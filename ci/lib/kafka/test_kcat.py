"""kcat. Debian's build has an old librdkafka, which compresses only if the node announces Produce 0."""

import contextlib
import json
import random
import socket
import subprocess
import unittest

import client_seedlog
from common import CODECS, SECONDS_MAX, Record, cluster, new_topic, stored_codecs
from nodes import SEEDLOG, until


def run(*command: str, input: bytes = b"") -> bytes:
    done = subprocess.run(command, input=input, capture_output=True, timeout=SECONDS_MAX)
    if done.returncode:
        raise RuntimeError(done.stderr.decode())
    return done.stdout


def kcat(*arguments: str, input: bytes = b"", brokers: str | None = None) -> bytes:
    return run("kcat", "-b", brokers or cluster().brokers, *arguments, input=input)


def port_for_dev() -> int | None:
    """A port after which all those are free that `seedlog dev --nodes 3` takes."""
    first = random.randrange(21000, 21900)
    with contextlib.suppress(OSError):
        for port in range(first, first + 33):
            socket.create_server(("127.0.0.1", port)).close()
        return first
    return None


class Kcat(unittest.TestCase):
    def test_the_commands_of_the_readme_work_with_seedlog_dev(self):
        port = until("free ports", port_for_dev)
        flags = [f"--rpc-port={port}", f"--http-addr=127.0.0.1:{port + 30}", "--output=json"]
        command, log = (
            [SEEDLOG, "dev", "--nodes=3", *flags],
            self.enterContext((cluster().directory / "dev.log").open("w")),
        )
        dev = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log))
        self.addCleanup(dev.terminate)
        self.assertTrue(dev.stdout.readline())
        address = f"localhost:{port}"
        kcat("-P", "-t", "orders", input=b"hello\n", brokers=address)
        self.assertEqual(kcat("-C", "-t", "orders", "-e", brokers=address), b"hello\n")
        self.assertEqual(run(SEEDLOG, "consume", "-t", "orders", "--addr", address), b"hello\n")

    def test_kcat_compresses_with_each_codec(self):
        lines = b"".join(b"%d %s\n" % (number, b"x" * 500) for number in range(100))
        for codec in CODECS:
            with self.subTest(codec):
                topic = new_topic()
                kcat("-P", "-t", topic, f"-Xcompression.codec={codec}", input=lines)
                self.assertEqual(stored_codecs(topic), {codec})
                self.assertEqual(kcat("-C", "-t", topic, "-c100"), lines)
                self.assertEqual(cluster().seedlog("consume", "-t", topic), lines)

    def test_kcat_writes_keys_tombstones_and_repeated_headers(self):
        topic, headers = new_topic(), (("h", b"1"), ("h", b"2"))
        kcat("-P", "-t", topic, "-K:", "-Z", "-Hh=1", "-Hh=2", input=b"k:v\nk:\nv\n")
        found = [record[:3] for record in client_seedlog.read_http(topic).values()]
        self.assertEqual(found, [(b"k", b"v", headers), (b"k", None, headers), (None, b"v", headers)])

    def test_kcat_reads_what_grpc_writes_with_each_codec_also_from_a_time(self):
        topic, wanted = new_topic(), []
        for time_ms, codec in enumerate(CODECS, 1):
            records = [Record(None, b"", (("h", b"1"), ("h", b"2")), time_ms), Record(b"", None, (), time_ms)]
            client_seedlog.write_grpc(topic, records, codec)
            wanted += [[None, "", ["h", "1", "h", "2"], time_ms], ["", None, None, time_ms]]
        for start, skipped in ("beginning", 0), ("s@3", 4), ("-1", 9):
            shown = map(json.loads, kcat("-C", "-t", topic, "-e", "-J", "-o", start).splitlines())
            self.assertEqual(
                [[it["key"], it["payload"], it.get("headers"), it["ts"]] for it in shown], wanted[skipped:]
            )

    def test_each_node_names_all_nodes_and_the_leader(self):
        for node in cluster().nodes:
            metadata = json.loads(kcat("-L", "-J", "-t", "default", brokers=node.address))
            addresses = {broker["id"]: broker["name"] for broker in metadata["brokers"]}
            self.assertCountEqual(addresses.values(), [node.address for node in cluster().nodes])
            self.assertEqual(addresses[metadata["topics"][0]["partitions"][0]["leader"]], cluster().leader().address)

    def test_a_transaction_is_refused(self):
        with self.assertRaisesRegex(RuntimeError, "seedlog has no transactions"):
            kcat("-P", "-t", "default", "-Xtransactional.id=t", input=b"hello\n")
