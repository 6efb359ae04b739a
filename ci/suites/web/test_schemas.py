"""Records with schemas in the web UI, the HTTP API and the CLI, with a real registry and real serializers."""

import http.server
import json
import socket
import threading
import urllib.error
import urllib.request

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from playwright.sync_api import expect

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.orders import ENCODINGS, FIRST_ID, avro_key, order
from fixtures.registry import schema_registry
from web.data import encoded, write

ORDERS = 1000
WANTED = 777
UNKNOWN_SCHEMA = b"\0\0\0\x27\x0fpayload"


@pytest.fixture(scope="module")
def registry():
    with schema_registry() as url:
        yield url


@pytest.fixture(scope="module")
def cluster(registry):
    """The topic `orders` has each order in each encoding and each version. One more record names an unknown schema."""
    client = SchemaRegistryClient({"url": registry})
    with SeedlogCluster(1, [STABLE_LEADER, f"--schema-registry={registry}"]) as cluster:
        cluster.seedlog("topic", "create", "orders", "--partitions=3")
        producer = Producer({"bootstrap.servers": cluster.brokers, "compression.type": "zstd"})
        key_of = avro_key(client, "orders")
        for partition, encoding in enumerate(ENCODINGS.values()):
            for version in (1, 2):
                serialize = encoding(client, f"orders-{encoding.__name__}", version)
                for number in range(ORDERS):
                    producer.produce("orders", serialize(order(number, version)), key_of(f"order-{number}"), partition)
        producer.produce("orders", UNKNOWN_SCHEMA, partition=0)
        assert producer.flush(60) == 0
        yield cluster


@pytest.mark.nightly
def test_one_search_finds_an_order_in_all_encodings_and_versions(ui):
    ui.open("topics/orders")
    for match, text in [
        ("Fields match", f"id = {FIRST_ID + WANTED}"),
        ("Key equals", f"order-{WANTED}"),
        ("Contains", str(FIRST_ID + WANTED)),
    ]:
        ui.choose("Match", match)
        ui.search(text)
        expect(ui.coverage).to_contain_text("6 matches. Searched all 6,001 offsets in 3 partitions for the")
        expect(ui.coverage).to_contain_text(text)
        for name in ENCODINGS:
            expect(ui.values.filter(has=ui.page.get_by_text(name, exact=True))).to_have_count(2)
    expect(ui.main).to_contain_text("Could not decode 1 record that may match, first at offset 2000 of partition 0")
    ui.screenshot("schemas-search")

    for name, in_schema in {"Avro": '"decimal"', "Protobuf": "repeated string skus", "JSON Schema": '"$ref"'}.items():
        value = ui.values.filter(has=ui.page.get_by_text(name, exact=True)).first
        value.click()
        expect(ui.content).to_contain_text(f'"id": {FIRST_ID + WANTED}')
        expect(ui.main).to_contain_text(f"Value schema{name}, ID ")
        ui.screenshot(f"schemas-{name.split()[0].lower()}")
        ui.button("Schema").click()
        expect(ui.content.first).to_contain_text(in_schema)
        expect(ui.content.last).to_contain_text("Customer")
        ui.screenshot(f"schemas-{name.split()[0].lower()}-schema", dark=True)
        ui.button("Hex").click()
        expect(ui.content).to_contain_text("00000000  00 00 00 00")
        value.click()


@pytest.mark.nightly
@pytest.mark.parametrize("flags", [[], ["--group=readers"], ["--search=gift-wrap"]])
def test_the_cli_prints_each_order_as_it_was_written(cluster, flags):
    lines = cluster.seedlog("consume", "orders", "--decode", "--json", *flags).splitlines()
    records = sorted(map(json.loads, lines), key=lambda record: (record["partition"], record["offset"]))
    with_key = [record for record in records if "key_text" in record]
    expected = [order(number, version) for version in (1, 2) for number in range(ORDERS)]
    assert [json.loads(record["value_text"]) for record in with_key] == 3 * expected
    assert with_key[5]["key_text"] == '"order-5"'


@pytest.mark.nightly
def test_the_cli_decodes_only_if_it_is_asked_to_and_reports_failures(cluster):
    assert cluster.seedlog("consume", "orders", "-p1", "-n1").startswith(b"\0\0\0\0")
    assert b"--decode also searches" in cluster.try_seedlog("consume", "orders", "--search=absent").stderr

    searched = cluster.try_seedlog("consume", "orders", "--where", "customer.id = 42")
    assert len(searched.stdout.splitlines()) == 6 * ORDERS // 100
    assert b"could not decode 1 record (first: offset 2000 of partition 0: cannot get schema 9999" in searched.stderr

    last = cluster.try_seedlog("consume", "orders", "-p0", "--from=-1", "--decode")
    assert (last.returncode, last.stdout) == (0, UNKNOWN_SCHEMA + b"\n")
    assert b"cannot decode offset 2000 of partition 0" in last.stderr


@pytest.mark.nightly
def test_reads_and_tails_over_http_are_decoded_on_request(node):
    assert "value_decoded" not in node.http("/v1/topics/orders/records?partition=1")["records"][0]
    read = node.http("/v1/topics/orders/records?partition=1&decode=true")["records"][3]
    assert (read["value_decoded"]["format"], json.loads(read["value_decoded"]["json"])) == ("protobuf", order(3, 1))

    tail = f"http://{node.http_address}/v1/topics/orders/tail?partition=1&offset=3&decode=true"
    with urllib.request.urlopen(tail, timeout=30) as events:
        assert next(json.loads(line[5:]) for line in events if line.startswith(b"data:")) == read

    with pytest.raises(urllib.error.HTTPError, match="400"):
        node.http("/v1/topics/orders/schema?partition=0&offset=2000")


def test_without_a_registry_the_ui_names_the_setting(connect):
    with SeedlogCluster(1) as cluster:
        (node,) = cluster.nodes
        write(node, "default", [{"value": encoded(UNKNOWN_SCHEMA)}])
        ui = connect(f"http://{node.http_address}")
        ui.open("topics/default")
        expect(ui.values).to_contain_text("Schema 9999?")
        expect(ui.main).to_contain_text("give it the setting schema-registry")
        ui.screenshot("schemas-no-registry")


@pytest.mark.parametrize("status", [404, 503])
def test_a_group_waits_for_a_registry_that_is_down(status):
    statuses = [status]

    class Registry(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response_only(statuses[-1])
            self.end_headers()
            self.wfile.write(json.dumps({"schema": '"int"'}).encode())

    with (
        http.server.HTTPServer(("127.0.0.1", 0), Registry) as registry,
        SeedlogCluster(1, [f"--schema-registry=http://127.0.0.1:{registry.server_port}"]) as cluster,
    ):
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        write(cluster.nodes[0], "default", [{"key_text": "k", "value": encoded(b"\0\0\0\0\1\x54")}])
        for selection in "--group=export", "--key=k":
            failed = cluster.try_seedlog("consume", "--decode", selection, "--timeout=1s")
            assert (failed.returncode, failed.stdout) == (1, b"")
            assert f"HTTP status {status}".encode() in failed.stderr

        statuses.append(200)
        assert cluster.seedlog("consume", "--decode", "--group=export") == b"42\n"
        registry.shutdown()


def test_a_registry_that_hangs_delays_no_client_and_its_password_stays_secret(tmp_path):
    credentials = tmp_path / "credentials"
    credentials.write_text("reader:very-secret\n")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        flags = [f"--schema-registry={url}", f"--schema-registry-credentials-file={credentials}", "--log=debug"]
        with SeedlogCluster(1, flags) as cluster:
            producer = Producer({"bootstrap.servers": cluster.brokers})
            producer.produce("default", UNKNOWN_SCHEMA)
            assert producer.flush(60) == 0
            consumer = Consumer(
                {"bootstrap.servers": cluster.brokers, "group.id": "g", "auto.offset.reset": "earliest"}
            )
            consumer.subscribe(["default"])
            assert until("the record arrives", lambda: consumer.poll(1)).value() == UNKNOWN_SCHEMA
            consumer.close()
            silent.setblocking(False)
            with pytest.raises(BlockingIOError):
                silent.accept()

            (node,) = cluster.nodes
            found = node.http("/v1/topics/default/search?decode=true", {"text": "absent"})
            assert found["undecoded_records"] == 1
            assert "no response within 3s" in found["decode_error"]

            cluster.seedlog("debug", "bundle", tmp_path / "bundle.json")
            shown = node.log() + (tmp_path / "bundle.json").read_text() + json.dumps(found)
            assert url in shown
            assert "very-secret" not in shown and encoded(b"reader:very-secret") not in shown
