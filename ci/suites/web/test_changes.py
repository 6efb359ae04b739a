"""The dialogs that change topics and groups."""

import pytest
from playwright.sync_api import expect

from web.data import commit, committed, record_count, write, write_events

CONFIRMATION = "Type the name of the topic to confirm"


def test_a_topic_is_created_configured_emptied_and_deleted(ui, node):
    ui.open("topics")
    ui.button("Create topic").click()
    ui.fill("Name", "invoices")
    ui.fill("Partitions", "3")
    ui.fill("Other settings", "max.message.bytes=5000")
    ui.fill("Retention time", "36")
    ui.button("Create").click()
    expect(ui.dialog).to_contain_text('with a unit (d, h, min, s, ms), not "36"')
    ui.screenshot("dialog-create")
    ui.fill("Retention time", "1.5d")
    ui.button("Create").click()
    expect(ui.figure("Retention")).to_have_text("36 h")

    write_events(node, "invoices", 30)
    ui.link("Settings").click()
    expect(ui.rows.last).to_contain_text("max.message.bytes5000")
    ui.button("Edit settings").click()
    ui.fill("Retention time", "90 min")
    ui.fill("Other settings", "")
    expect(ui.dialog).to_contain_text("Records beyond 90 min will be deleted")
    ui.screenshot("dialog-settings", dark=True)
    ui.button("Save").click()
    expect(ui.dialog).to_be_hidden()
    assert {it["name"]: it["value"] for it in node.http("/v1/topics/invoices")["configs"]} == {
        "retention.ms": "5400000"
    }

    ui.button("Empty topic").click()
    expect(ui.dialog).to_contain_text("deletes 30 records")
    expect(ui.button("Empty topic")).to_be_disabled()
    write(node, "invoices", [{"value_text": "not among the 30"}])
    ui.fill(CONFIRMATION, "invoices")
    ui.screenshot("dialog-empty")
    ui.button("Empty topic").click()
    expect(ui.dialog).to_be_hidden()
    assert record_count(node, "invoices") == 1

    ui.button("Delete topic").click()
    ui.fill(CONFIRMATION, "invoices")
    ui.button("Delete topic").click()
    expect(ui.link("default")).to_be_visible()
    expect(ui.link("invoices")).to_be_hidden()


@pytest.mark.parametrize("action", ["Empty topic", "Delete topic"])
def test_a_new_topic_of_the_same_name_is_spared(ui, node, topic, action):
    write(node, topic, [{"value_text": "old"}])
    ui.open(f"topics/{topic}/settings")
    ui.button(action).click()
    node.http(f"/v1/topics/{topic}", method="DELETE")
    write(node, topic, [{"value_text": "new"}])

    ui.fill(CONFIRMATION, topic)
    ui.button(action).click()
    expect(ui.dialog.get_by_role("alert")).to_contain_text("was deleted")
    assert record_count(node, topic) == 1


@pytest.mark.nightly
def test_a_reset_commits_what_its_preview_shows(ui, node, topic):
    write_events(node, topic, 30)
    commit(node, "audit", topic, [5, 5, 5])
    ui.open("groups/audit")
    for target, fields, effect, offsets in [
        ("Latest", {}, "skip 15 records and repeat 0", [10, 10, 10]),
        ("A time", {"Timestamp (Europe/Berlin)": "2026-01-15T12:00:10"}, "repeat 20", [4, 3, 3]),
        ("Shift by a number", {"Shift": "+7"}, "out of range in 1 partition", [10, 10, 10]),
        ("An offset", {"Offset": "2"}, "repeat 24", [2, 2, 2]),
        ("Earliest", {}, "repeat 6", [0, 0, 0]),
    ]:
        ui.button("Reset offsets").click()
        ui.choose("Move to", target)
        for label, text in fields.items():
            ui.fill(label, text)
        expect(ui.dialog).to_contain_text(effect)
        ui.button("Reset offsets").click()
        expect(ui.dialog).to_be_hidden()
        assert committed(node, "audit") == offsets

    ui.button("Delete group").click()
    expect(ui.dialog).to_contain_text("3 committed offsets")
    ui.screenshot("dialog-delete-group")
    ui.button("Delete group").click()
    expect(ui.dialog).to_be_hidden()
    assert "audit" not in [group["name"] for group in node.http("/v1/groups")["groups"]]


def test_a_reset_refuses_an_ambiguous_offset_and_an_outdated_preview(ui, node, topic):
    write_events(node, topic, 30)
    commit(node, "report", topic, [5, 5, 5])
    ui.open("groups/report")
    ui.button("Reset offsets").click()
    ui.choose("Move to", "An offset")
    ui.fill("Offset", "+1")
    expect(ui.dialog).to_contain_text('without a sign, not "+1"')
    expect(ui.button("Reset offsets")).to_be_disabled()

    ui.fill("Offset", "6")
    expect(ui.dialog).to_contain_text("skip 3 records")
    commit(node, "report", topic, [9])
    ui.button("Reset offsets").click()
    expect(ui.dialog).to_contain_text("skip 2 records and repeat 3 records")
    ui.screenshot("dialog-reset")
    assert committed(node, "report") == [9, 5, 5]


def test_partitions_without_a_commit_are_neither_caught_up_nor_free_to_skip(ui, node, topic):
    write_events(node, topic, 30)
    commit(node, "half", topic, [10])
    ui.open("groups/half")
    expect(ui.figure("Lag")).to_have_text("20")
    expect(ui.main).to_contain_text("No committed offset in 2 partitions")
    ui.button("Reset offsets").click()
    ui.choose("Move to", "Latest")
    expect(ui.dialog).to_contain_text("skip up to 20 records")


def test_the_keyboard_is_enough(ui, node, topic):
    write_events(node, topic, 30)
    commit(node, "keys", topic, [5, 4, 10])
    keyboard = ui.page.keyboard
    ui.open("topics")
    ui.press_by_keyboard(ui.link(topic))
    expect(ui.values).to_have_count(30)
    keyboard.type("/event 17\n")
    expect(ui.values).to_have_count(1)
    expect(ui.search_box).to_be_focused()
    ui.press_by_keyboard(ui.button("Partition 2, offset 5"))
    expect(ui.content).to_have_text("event 17")

    ui.press_by_keyboard(ui.link("Consumers"))
    ui.press_by_keyboard(ui.link("keys"))
    skip = ui.button("Skip…")
    ui.press_by_keyboard(skip.last)
    expect(ui.dialog).to_contain_text("event 15")
    keyboard.press("Escape")
    expect(skip.last).to_be_focused()

    # The focus follows its row to the top.
    commit(node, "keys", topic, [1])
    expect(skip.first).to_be_focused()
    keyboard.press("Enter")
    expect(ui.dialog).to_contain_text("event 3")
    ui.press_by_keyboard(ui.button("Skip record"))
    expect(ui.dialog).to_be_hidden()
    assert committed(node, "keys") == [2, 4, 10]
