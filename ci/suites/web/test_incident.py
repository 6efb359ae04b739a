"""What an operator does when a consumer is stuck at one bad order among a million, in a cluster with passwords."""

import contextlib
import json
import urllib.error
import urllib.request

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from playwright.sync_api import expect

from fixtures import STABLE_LEADER, SeedlogCluster
from fixtures.background import repeating
from web.ui import Ui

pytestmark = pytest.mark.nightly

ORDERS = 1_000_000
PARTITIONS = 12
BAD_ORDER = 612_343
BAD_VALUE = "truncated by the gateway"
PASSWORD = "correct horse"


def root_settings(cluster) -> dict:
    return {
        "bootstrap.servers": cluster.brokers,
        "security.protocol": "SSL",
        "ssl.ca.location": cluster.certs / "ca.pem",
        "ssl.certificate.location": cluster.certs / "root-client.pem",
        "ssl.key.location": cluster.certs / "root-client-key.pem",
    }


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(1, ["--passwords", STABLE_LEADER], policy="") as cluster:
        cluster.seedlog("topic", "create", "orders", f"--partitions={PARTITIONS}")
        cluster.seedlog("topic", "create", "salaries")
        for user in ("operator", "support"):
            cluster.seedlog("user", "add", user, "--password-stdin", input=PASSWORD.encode())
        cluster.seedlog("acl", "allow", "operator", "--consume", "--topic=*", "--group=*")
        cluster.seedlog("acl", "allow", "operator", "--operation=all", "--cluster")
        cluster.seedlog("acl", "allow", "support", "--consume", "--topic=orders")

        producer = Producer(root_settings(cluster) | {"queue.buffering.max.messages": ORDERS, "linger.ms": 100})
        for number in range(ORDERS):
            value = BAD_VALUE if number == BAD_ORDER else f'{{"invoice":"INV-{number:07}","state":"paid"}}'
            producer.produce("orders", value, f"order-{number}", partition=number % PARTITIONS)
        assert producer.flush(300) == 0
        yield cluster


def log_in(connect, node, user: str) -> Ui:
    credentials = {"username": user, "password": PASSWORD}
    return connect(f"https://{node.address}", http_credentials=credentials, ignore_https_errors=True)


@contextlib.contextmanager
def billing(cluster):
    """Runs a consumer that commits each order it has parsed, and gets no further in a partition with a bad one."""
    settings = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(root_settings(cluster) | settings)
    stuck = set()

    def process() -> None:
        offsets = {}
        for message in consumer.consume(20_000, timeout=0.5):
            if message.partition() in stuck:
                continue
            try:
                json.loads(message.value())
                offsets[message.partition()] = message.offset() + 1
            except ValueError:
                stuck.add(message.partition())
        if offsets:
            consumer.commit(offsets=[TopicPartition("orders", *it) for it in offsets.items()], asynchronous=False)

    consumer.subscribe(["orders"])
    with contextlib.closing(consumer), repeating(process, 0):
        yield


def find_an_order(ui: Ui) -> None:
    ui.link("orders").click()
    expect(ui.values).to_have_count(50)
    for match, text in [("Key equals", "order-123457"), ("Contains", "inv-0123457")]:
        ui.choose("Match", match)
        ui.search(text)
        expect(ui.coverage).to_contain_text("1 match. Searched all 1,000,000 offsets in 12 partitions", timeout=180_000)
        expect(ui.coverage).to_contain_text(text)
        ui.values.click()
        expect(ui.content).to_contain_text('"invoice": "INV-0123457"')


def test_an_operator_finds_an_order_and_frees_the_stuck_group(connect, cluster, node):
    ui = log_in(connect, node, "operator")
    ui.open("topics")
    find_an_order(ui)
    ui.screenshot("search-found")

    lag = len(range(BAD_ORDER, ORDERS, PARTITIONS))
    with billing(cluster):
        ui.link("Consumer groups").click()
        ui.rows.filter(has_text=f"{lag:,}").get_by_role("link", name="billing").click(timeout=180_000)
        expect(ui.rows.first).to_contain_text("Stalled for", timeout=240_000)
        ui.screenshot("group-stuck")
        ui.link("View").click()
        expect(ui.content).to_have_text(BAD_VALUE)

        ui.page.go_back()
        ui.button("Skip…").click()
        expect(ui.dialog).to_contain_text(BAD_VALUE)
        expect(ui.dialog).to_contain_text("The group has 1 member. Stop its consumers first")
        expect(ui.button("Skip record")).to_be_disabled()
        ui.screenshot("dialog-skip")

    ui.button("Skip record").click()
    expect(ui.figure("Lag")).to_have_text(f"{lag - 1:,}")
    with billing(cluster):
        expect(ui.figure("Lag")).to_have_text("0")


def test_a_user_who_may_only_read_one_topic(connect, cluster, node):
    with contextlib.closing(Consumer(root_settings(cluster) | {"group.id": "audit"})) as consumer:
        consumer.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)

    ui = log_in(connect, node, "support")
    ui.open("overview")
    expect(ui.page.get_by_text("Logged in as support")).to_be_visible()
    expect(ui.figure("Topics")).to_have_text("1")
    expect(ui.figure("Consumer groups")).to_have_text("0")
    ui.screenshot("reader-overview")
    find_an_order(ui)

    ui.link("Settings").click()
    expect(ui.main).to_contain_text("Cleanup policy")
    expect(ui.main.get_by_role("button")).to_have_count(0)
    for path, title in {
        "users": "Users",
        "acls": "ACLs",
        "groups/audit": "audit",
        "topics/salaries": "salaries",
    }.items():
        ui.open(path)
        expect(ui.main.get_by_role("heading")).to_have_text([title, "No permission"])
    ui.screenshot("reader-refused")


def test_users_and_their_acls_are_listed(connect, node):
    ui = log_in(connect, node, "operator")
    ui.open("users")
    expect(ui.rows).to_contain_text(["operator", "support"])
    ui.screenshot("users")
    ui.link("Show ACLs").last.click()
    expect(ui.rows.filter(has_text="read")).to_have_text(["User:support read topic orders"], use_inner_text=True)
    ui.search_box.clear()
    ui.screenshot("acls")


def test_the_files_need_a_login(cluster, node):
    with pytest.raises(urllib.error.HTTPError, match="401"):
        urllib.request.urlopen(f"https://{node.address}/ui/main.js", context=cluster.tls_context())
