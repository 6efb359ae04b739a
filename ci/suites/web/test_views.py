"""Each view with data, without data, while it loads, and while nodes fail."""

import json
import os
import re
import signal
import subprocess

import pytest
from confluent_kafka import Producer
from playwright.sync_api import expect

from fixtures import STABLE_LEADER, SeedlogCluster, running

pytestmark = pytest.mark.nightly


def test_the_demo_fills_the_views(connect, tmp_path):
    options = ["--demo", "--rpc-port=0", "--http-addr=127.0.0.1:0", "--output=json", f"--data-dir={tmp_path}/data"]
    with running(os.environ["SEEDLOG"], "dev", *options, stdout=subprocess.PIPE) as process:
        ui = connect(f"http://{json.loads(process.stdout.readline())['http_addr']}")
        for path, text in {
            "groups": "Falling behind",
            "groups/shipping": "Committed",
            "groups/shipping/members": "127.0.0.1",
            "topics": "Compacted",
            "topics/orders/partitions": "Partition 1",
            "topics/orders/groups": "billing",
            "topics/orders/settings": "Cleanup policy",
            "clients": "ANONYMOUS",
            "nodes": "this node",
            "overview": re.compile(r"\d msp99.*Falling behind"),
            "topics/orders": "50 records",
        }.items():
            ui.open(path)
            expect(ui.main).to_contain_text(text, timeout=120_000)
            ui.screenshot(f"demo-{path.replace('/', '-')}")
        ui.values.nth(1).click()
        expect(ui.button("JSON")).to_have_attribute("aria-pressed", "true")
        ui.screenshot("demo-record", dark=True)


def test_views_without_data(ui):
    for path, text in {
        "overview": "No groups",
        "topics/default": "No records",
        "topics/missing": "Not found",
        "groups": "No consumer groups",
        "transactions": "No open transactions",
        "users": "No users",
        "acls": "Access control is off",
        "nowhere": "This page does not exist",
    }.items():
        ui.open(path)
        expect(ui.main).to_contain_text(text)
        ui.screenshot(f"empty-{path.replace('/', '-')}")


@pytest.mark.parametrize(
    "path",
    "overview topics topics/default groups groups/billing transactions clients nodes users acls".split(),
)
def test_a_view_that_loads_and_fails(ui, path):
    held = []
    ui.page.route("**/v1/**", lambda route: held.append(route))
    ui.open(path)
    expect(ui.main.get_by_label("Loading")).to_be_visible()
    ui.screenshot(f"loading-{path.replace('/', '-')}")

    ui.page.route("**/v1/**", lambda route: route.abort())
    for route in held:
        route.abort()
    expect(ui.main.get_by_role("alert")).to_contain_text("This node is not responding")
    ui.screenshot(f"failing-{path.replace('/', '-')}")


def test_a_search_points_to_the_transaction_that_holds_records_back(ui, node, topic):
    producer = Producer({"bootstrap.servers": node.address, "transactional.id": "checkout-1"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, "pending")
    assert producer.flush(60) == 0

    ui.open(f"topics/{topic}?live=1")
    expect(ui.main).to_contain_text("Not included: 1 offset")
    ui.open(f"topics/{topic}?q=pending")
    expect(ui.main).to_contain_text("Not included: 1 offset")
    ui.link("open transactions").click()
    expect(ui.rows).to_contain_text(["checkout-1"])
    ui.screenshot("transactions")
    producer.commit_transaction(60)
    expect(ui.main).to_contain_text("No open transactions")


def test_a_throttled_client_comes_first(connect):
    with SeedlogCluster(1) as cluster:
        cluster.seedlog("quota", "set", "--for-client-id=<b>backfill", "--producer-rate=100")
        producers = [Producer({"bootstrap.servers": cluster.brokers, "client.id": it}) for it in ("a", "<b>backfill")]
        for producer in producers:
            producer.produce("default", os.urandom(100_000))
            assert producer.flush(60) == 0

        ui = connect(f"http://{cluster.nodes[0].http_address}")
        ui.open("clients")
        expect(ui.rows.first).to_contain_text(re.compile(r"ANONYMOUS<b>backfill127\.0\.0\.1.*16 min"))
        ui.screenshot("clients")


def test_failed_nodes_and_stale_data_are_marked(connect):
    with SeedlogCluster(3, [STABLE_LEADER]) as cluster:
        leader = cluster.wait_until_ready()
        follower = next(node for node in cluster.nodes if node is not leader)
        ui = connect(f"http://{leader.http_address}")
        ui.open("nodes")
        expect(ui.page.get_by_text("Cluster healthy")).to_be_visible()
        follower.kill()
        expect(ui.rows.filter(has_text=follower.name)).to_contain_text("Unreachable")
        ui.screenshot("node-killed")

        leader.process.send_signal(signal.SIGSTOP)
        expect(ui.main).to_contain_text("This node is not responding. This data is from")
        expect(ui.rows).to_have_count(3)
        ui.screenshot("node-stale")
        leader.process.send_signal(signal.SIGCONT)
        expect(ui.main).not_to_contain_text("This data is from")
