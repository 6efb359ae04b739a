"""Browsing, searching, following and writing records."""

import pytest
from playwright.sync_api import expect

from web.data import record_count, write, write_events


def events(numbers) -> list[str]:
    return [f"event {number}" for number in numbers]


def test_browsing_merges_the_partitions_and_has_a_url(ui, node, topic):
    write_events(node, topic, 90)
    ui.open(f"topics/{topic}")
    expect(ui.values).to_have_text(events(range(89, 39, -1)))
    expect(ui.rows.first).to_contain_text("2026-01-15 12:01:29.000")
    ui.button("Load more").click()
    expect(ui.values).to_have_text(events(range(89, -1, -1)))

    ui.fill("Since", "2026-01-15T12:00:10")
    ui.fill("Until", "2026-01-15T12:00:15")
    ui.choose("Order", "Oldest first")
    expect(ui.values).to_have_text(events(range(10, 15)))
    ui.page.reload()
    ui.choose("Partition", "1")
    expect(ui.values).to_have_text(events([10, 13]))
    ui.page.go_back()
    expect(ui.values).to_have_text(events(range(10, 15)))

    ui.search("event 77")
    ui.link("Search the whole topic").click()
    expect(ui.values).to_have_text(["event 77"])

    ui.open(f"topics/{topic}?partition=3")
    expect(ui.main).to_contain_text('"partition" must be between 0 and 2, not 3')


def test_only_the_dialog_writes_a_record(ui, node, topic):
    write_events(node, topic, 30)
    ui.open(f"topics/{topic}")
    ui.search("K2")
    expect(ui.coverage).to_contain_text("11 matches. Searched all 30 offsets in 3 partitions")
    ui.choose("Match", "Key equals")
    ui.search("k2")
    expect(ui.values).to_have_text(["event 2"])
    ui.search("order-7")
    expect(ui.main).to_contain_text("No matching records")
    ui.screenshot("search-nothing")
    assert record_count(node, topic) == 30

    ui.button("Write record").click()
    ui.fill("Key", "order-7")
    ui.page.keyboard.press("Enter")
    ui.fill("Value", "paid")
    ui.fill("Headers", "source=a=b")
    ui.screenshot("dialog-write")
    ui.button("Write record").click()
    ui.page.locator(".toast a").click()
    expect(ui.content).to_have_text("paid")
    expect(ui.button("a=b")).to_be_visible()
    assert record_count(node, topic) == 31


@pytest.mark.nightly
def test_an_interrupted_search_does_not_claim_that_nothing_matches(ui, node, topic):
    write(node, topic, [{"value_text": "needle"}])
    # One step reads 32 MiB.
    for _ in range(40):
        write(node, topic, [{"value_text": "hay " * 3000}] * 100)

    # The network lets the first step through, and holds back the second.
    held = []
    ui.page.route("**/search?*", lambda route: held.append(route))
    ui.page.route("**/search?*", lambda route: route.continue_(), times=1)
    ui.open(f"topics/{topic}?q=needle")
    expect(ui.coverage).to_contain_text("of 4,001 offsets")
    ui.screenshot("search-running")
    ui.button("Stop").click()
    expect(ui.coverage).to_contain_text("Stopped")
    expect(ui.main).to_contain_text("The search is incomplete")
    ui.screenshot("search-stopped")

    ui.page.route("**/search?*", lambda route: route.abort())
    ui.button("Continue").click()
    expect(ui.coverage).to_contain_text("Failed")
    expect(ui.main).to_contain_text("The search is incomplete")
    ui.screenshot("search-failed")

    ui.page.unroute("**/search?*")
    ui.button("Continue").click()
    expect(ui.coverage).to_contain_text("1 match. Searched all 4,001 offsets")


def test_leaving_a_view_cancels_its_search(ui, node, topic):
    write(node, topic, [{"value_text": "late"}])
    held = []
    ui.page.route(f"**/{topic}/search?*", lambda route: held.append(route))
    with ui.page.expect_request("**/search?*"):
        ui.open(f"topics/{topic}")
    with ui.page.expect_event("requestfailed", lambda request: "/search" in request.url, timeout=10_000):
        ui.open("topics/default")
    held[0].continue_()
    expect(ui.main).to_contain_text("No records")


def test_live_mode_says_what_it_has_skipped(ui, node, topic):
    ui.open(f"topics/{topic}")
    ui.button("Live").click()
    expect(ui.main).to_contain_text("Waiting for new records")
    write(node, topic, [{"value_text": "first"}], partition=2)
    ui.values.click()
    expect(ui.coverage).to_contain_text("Paused")

    write(node, topic, [{"value_text": text} for text in events(range(1000))])
    ui.values.click()
    expect(ui.values).to_have_text(events(range(999, 899, -1)))
    expect(ui.coverage).to_contain_text("Skipped 900 offsets")
    ui.screenshot("live-skipping")
