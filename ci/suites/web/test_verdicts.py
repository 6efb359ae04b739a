"""What the node does not know is never shown as good."""

import re

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from playwright.sync_api import expect

from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.background import repeating
from web.data import write_events

PASSWORD = "correct horse"


def status_of(node, group: str) -> str:
    return node.http(f"/v1/groups/{group}")["status"]


def join(cluster, group: str, topic: str, **settings) -> Consumer:
    """A member that has its partitions, and commits only when it is told to."""
    common = {"bootstrap.servers": cluster.brokers, "group.id": group, "auto.offset.reset": "earliest"}
    consumer = Consumer(common | {"enable.auto.commit": False} | settings)
    consumer.subscribe([topic])
    assert consumer.poll(60) is not None
    return consumer


@pytest.mark.nightly
def test_a_node_that_died_before_a_restart_is_unreachable_and_the_last_survivor_has_no_leader(connect):
    with SeedlogCluster(3) as cluster:
        leader = cluster.wait_until_ready()
        dead, other = (node for node in cluster.nodes if node is not leader)
        dead.kill()
        leader.kill()
        ui = connect(f"http://{other.http_address}")
        ui.open("nodes")
        expect(ui.page.locator(".health")).to_have_text("No leader")
        expect(ui.page.locator(".health .dot.bad")).to_be_visible()
        expect(ui.rows.filter(has_text=leader.name)).to_contain_text("Unreachablevoter")
        ui.screenshot("no-leader")

        leader.start()
        ui = connect(f"http://{leader.http_address}")
        ui.open("overview")
        expect(ui.page.locator(".health")).to_have_text("1 of 3 nodes unreachable")
        expect(ui.rows.filter(has_text=dead.name)).to_contain_text("Unreachable")
        ui.screenshot("one-unreachable")
        assert b"2 of 3 nodes ready" in cluster.try_seedlog("status").stdout


def test_the_clients_of_all_nodes_are_listed(connect):
    with SeedlogCluster(3, [STABLE_LEADER]) as cluster:
        leader = cluster.wait_until_ready()
        writer_node, dead = (node for node in cluster.nodes if node is not leader)
        ui = connect(f"http://{leader.http_address}")
        ui.open("clients")
        with repeating(lambda: writer_node.http("/v1/topics/default/records", {"record": {"value_text": "x"}}), 0.1):
            expect(ui.rows.filter(has_text="B/s")).to_contain_text([writer_node.name])
            dead.kill()
            expect(ui.main).to_contain_text(f"lacks the clients of {dead.name}")
            ui.screenshot("clients-of-all-nodes")


def test_a_stopped_group_has_the_backlog_of_a_partition_without_a_commit(ui, cluster, node, topic):
    write_events(node, topic, 30)
    consumer = join(cluster, "stopped", topic)
    consumer.commit(offsets=[TopicPartition(topic, partition, 10) for partition in (0, 1)], asynchronous=False)
    consumer.close()
    assert re.search(r"stopped +empty +0 +10 +\S+ +stopped", cluster.seedlog("group", "list").decode())
    ui.open("groups")
    expect(ui.rows.filter(has_text=topic)).to_contain_text(re.compile(r"stopped10.*Stopped"))


def test_a_blocked_group_names_the_transaction_and_its_partitions(ui, cluster, node, topic):
    write_events(node, topic, 3)
    consumer = join(cluster, "blocked", topic)
    consumer.commit(offsets=[TopicPartition(topic, partition, 1) for partition in range(3)], asynchronous=False)
    producer = Producer({"bootstrap.servers": cluster.brokers, "transactional.id": "checkout-7"})
    producer.init_transactions(60)
    producer.begin_transaction()
    for partition in (0, 2):
        producer.produce(topic, "pending", partition=partition)
    assert producer.flush(60) == 0

    ui.open("groups/blocked")
    expect(ui.figure("Progress")).to_have_text("Blocked")
    expect(ui.main).to_contain_text(re.compile(r"The transaction checkout-7, open for .*, blocks partitions 0, 2 of"))
    ui.screenshot("group-blocked")
    assert b'The transaction "checkout-7"' in cluster.seedlog("group", "describe", "blocked")
    producer.abort_transaction(60)
    consumer.close()


@pytest.mark.nightly
def test_a_consumer_that_crashes_between_two_samples_is_stalled(ui, cluster, node, topic):
    write_events(node, topic, 3)
    consumer = join(cluster, "crashing", topic)
    consumer.commit(offsets=[TopicPartition(topic, partition, 0) for partition in range(3)], asynchronous=False)
    consumer.close()
    with repeating(lambda: join(cluster, "crashing", topic).close(), 10):
        until("the group is stalled", lambda: status_of(node, "crashing") == "stalled", seconds=150, interval=1)
        ui.open("groups/crashing")
        expect(ui.figure("Progress")).to_have_text("Stalled")
        assert b"GROUP_STALLED" in cluster.try_seedlog("doctor").stdout


@pytest.mark.nightly
def test_a_slow_new_group_falls_behind(ui, cluster, node, topic):
    write_events(node, topic, 3000)
    consumer = join(cluster, "slow", topic)
    offset = iter(range(1, 1000))

    def work_slowly() -> None:
        write_events(node, topic, 3)
        consumer.commit(offsets=[TopicPartition(topic, 0, next(offset))], asynchronous=False)

    with repeating(work_slowly, 0.2):
        ui.open("groups/slow")
        expect(ui.figure("Progress")).to_contain_text("Falling behind", timeout=90_000)
    consumer.close()


@pytest.fixture(scope="module")
def secured():
    with SeedlogCluster(1, ["--passwords", STABLE_LEADER], policy="") as cluster:
        for user in ("admin", "bob", "bobby", "newcomer"):
            cluster.seedlog("user", "add", user, "--password-stdin", input=PASSWORD.encode())
        cluster.seedlog("acl", "allow", "admin", "--operation=all", "--cluster")
        yield cluster


def log_in(connect, cluster, user: str):
    credentials = {"username": user, "password": PASSWORD}
    return connect(f"https://{cluster.nodes[0].address}", http_credentials=credentials, ignore_https_errors=True)


@pytest.mark.nightly
def test_a_page_recovers_when_its_user_gets_a_permission(connect, secured):
    ui = log_in(connect, secured, "newcomer")
    ui.open("topics")
    expect(ui.main).to_contain_text("No permission")
    secured.seedlog("acl", "allow", "newcomer", "--operation=read", "--topic=default")
    expect(ui.link("default")).to_be_visible()
    expect(ui.page.locator(".health")).to_have_text("Cluster healthy")


def test_a_user_has_the_acls_that_apply_to_it(connect, secured):
    for principal, topic in {"bob": "own", "bobby": "similar", "User:*": "public"}.items():
        secured.seedlog("acl", "allow", principal, "--operation=read", f"--topic={topic}")
    ui = log_in(connect, secured, "admin")
    ui.open("users")
    ui.rows.filter(has=ui.page.get_by_text("bob", exact=True)).get_by_role("link").click()
    expect(ui.rows.locator("code")).to_have_count(2)
    assert sorted(ui.rows.locator("code").all_inner_texts()) == ["own", "public"]
    ui.screenshot("acls-of-user")
