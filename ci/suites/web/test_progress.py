"""The verdict on real consumers, and the charts, on each node of a cluster whose leader changes."""

import contextlib
import json
import re
import time
import urllib.request

import pytest
from confluent_kafka import Consumer, Producer
from playwright.sync_api import expect

from fixtures import Node, SeedlogCluster, until
from fixtures.background import repeating

pytestmark = pytest.mark.nightly

HEALTHY = {"keeping_up", "caught_up"}
# A group has no status until it has its partitions.
NO_ALARM = HEALTHY | {"measuring", "unknown"}
BAD_RECORD = b"poison"


@pytest.fixture(scope="module")
def cluster():
    with SeedlogCluster(3) as cluster:
        cluster.seedlog("topic", "create", "orders", "--partitions=2")
        yield cluster


@contextlib.contextmanager
def consuming(cluster, group: str, commit_ms: int, pause_seconds: float = 0, fails_at: bytes | None = None):
    """A consumer that takes `pause_seconds` for each record, and gets no further in a partition than `fails_at`."""
    settings = {"group.id": group, "auto.offset.reset": "earliest", "auto.commit.interval.ms": commit_ms}
    consumer = Consumer({"bootstrap.servers": cluster.brokers, "enable.auto.offset.store": False} | settings)
    stuck = set()

    def process() -> None:
        message = consumer.poll(0.2)
        if message is None or message.error():
            return
        if message.value() == fails_at:
            stuck.add(message.partition())
        if message.partition() not in stuck:
            consumer.store_offsets(message)

    consumer.subscribe(["orders"])
    with contextlib.closing(consumer), repeating(process, pause_seconds):
        yield


def statuses(node: Node) -> dict[str, str]:
    """Empty while the node has no leader."""
    with contextlib.suppress(OSError):
        return {group["name"]: group["status"] for group in node.http("/v1/groups")["groups"]}
    return {}


def test_each_node_gives_the_right_verdicts_through_a_leader_change(connect, cluster):
    producer = Producer({"bootstrap.servers": cluster.brokers})

    def produce() -> None:
        for partition in range(2):
            producer.produce("orders", b"order", partition=partition)
        producer.poll(0)

    def check_healthy_groups() -> None:
        for node in cluster.nodes:
            seen = statuses(node)
            assert {seen.get("rare", "unknown"), seen.get("prompt", "unknown")} <= NO_ALARM, (node, seen)

    def wait_for_verdicts() -> None:
        def is_right(node: Node) -> bool:
            seen = statuses(node)
            is_healthy = all(seen.get(group) in HEALTHY for group in ["rare", "prompt"])
            return is_healthy and (seen["slow"], seen["stuck"]) == ("falling_behind", "stalled")

        until("each node has the right verdicts", lambda: all(map(is_right, cluster.nodes)), seconds=300, interval=1)

    with (
        repeating(produce, 0.02),
        consuming(cluster, "rare", commit_ms=30_000),
        consuming(cluster, "prompt", commit_ms=1000),
        consuming(cluster, "slow", commit_ms=1000, pause_seconds=0.05),
        consuming(cluster, "stuck", commit_ms=1000, fails_at=BAD_RECORD),
        repeating(check_healthy_groups, 0.5),
    ):
        until("the group commits", lambda: statuses(cluster.nodes[0]).get("stuck") == "keeping_up")
        producer.produce("orders", BAD_RECORD, partition=1)
        poisoned_at = time.monotonic()
        wait_for_verdicts()

        leader = cluster.wait_until_ready()
        follower = next(node for node in cluster.nodes if node is not leader)
        check_reports(cluster, follower, time.monotonic() - poisoned_at)
        check_ui(connect(f"http://{follower.http_address}"))

        # The restarted node has lost its history, and comes to the same verdicts again.
        leader.kill()
        until("the others keep their verdicts", lambda: statuses(follower).get("stuck") == "stalled", seconds=30)
        leader.start()
        wait_for_verdicts()

        steps = leader.http("/v1/activity")["steps"]
        rates = [max(step["appended_records"], step["cluster"]["produced_records"]) / 5 for step in steps]
        assert 0 < max(rates) < 300, "catching up is no peak"


def check_reports(cluster, node: Node, stuck_seconds: float) -> None:
    stuck = node.http("/v1/groups/stuck")
    assert [partition["stalled_ms"] is not None for partition in stuck["partitions"]] == [False, True]
    assert stuck["lag_ms"] / 1000 == pytest.approx(stuck_seconds, abs=10)

    assert re.search(r"stuck +stable +1 +\d+ +\w+ +stalled", cluster.seedlog("group", "list").decode())
    assert b'Partition 1 of "orders" is stalled' in cluster.seedlog("group", "describe", "stuck")
    assert json.loads(cluster.seedlog("group", "describe", "slow", "--output=json"))["status"] == "falling_behind"
    with urllib.request.urlopen(f"http://{node.http_address}/metrics") as metrics:
        assert b'seedlog_group_status{group="stuck",topic="orders",status="stalled"} 1' in metrics.read()


def check_ui(ui) -> None:
    ui.open("groups")
    for group, text in {"rare": "Keeping up", "slow": "Falling behind", "stuck": "Stalled"}.items():
        expect(ui.rows.filter(has_text=group)).to_contain_text(text)
    ui.screenshot("progress-groups")

    ui.link("stuck").click()
    expect(ui.rows.first).to_contain_text("Stalled for")
    chart = ui.page.locator(".chart", has_text="Lag in records")
    latest = chart.locator(".legend").inner_text()
    chart.get_by_role("img").hover(position={"x": 1, "y": 40})
    expect(chart).to_contain_text(re.compile(r"At \d\d:\d\d:\d\d"))
    assert chart.locator(".legend").inner_text() != latest
    ui.screenshot("progress-stalled")

    ui.open("topics/orders/activity")
    expect(ui.page.locator(".chart", has_text="Records per second")).to_contain_text(re.compile(r"Peak [1-9]"))
    ui.screenshot("progress-topic")

    # Kafka's producers write to the leader.
    ui.open("overview")
    expect(ui.page.locator(".chart", has_text="Produce latency")).to_contain_text(re.compile(r"\d msp99"))
    ui.screenshot("progress-overview", dark=True)
