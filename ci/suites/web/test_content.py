"""Whatever clients write is shown as text, and unchanged."""

import contextlib
import uuid

import pytest
from confluent_kafka import Consumer
from playwright.sync_api import expect

from fixtures.orders import FIRST_ID
from web.data import commit, encoded, write

MARKUP = "<img src=x onerror=alert(1)></td><script>alert(2)</script>"


def test_markup_is_shown_as_text(ui, node, topic):
    headers = [{"name": MARKUP, "value_text": MARKUP}]
    write(node, topic, [{"key_text": MARKUP, "value_text": f"{MARKUP}\u202e\0", "headers": headers}])
    ui.open(f"topics/{topic}")
    ui.search(MARKUP)
    expect(ui.values.locator("mark")).to_have_text(MARKUP)
    ui.values.click()
    expect(ui.content).to_have_text(rf"{MARKUP}\u202e\u0000")
    expect(ui.main.locator(".facts dl").last).to_have_text(MARKUP * 2)
    ui.screenshot("hostile-record")

    group = f"{MARKUP}/../?#%2f&ü"
    commit(node, group, topic, [0])
    with contextlib.closing(
        Consumer({"bootstrap.servers": node.address, "group.id": group, "client.id": MARKUP})
    ) as it:
        it.subscribe([topic])
        ui.link("Consumers").click()
        ui.link(group).click()
        expect(ui.main.locator("h1")).to_have_text(group)
        ui.link("Members").click()
        expect(ui.rows.locator("td").first).to_have_text(MARKUP)
        ui.screenshot("hostile-group")


def test_formatting_changes_only_the_white_space_of_json(ui, node, topic):
    write(node, topic, [{"value_text": r'{"timestamp_ms":9223372036854775807,"2":[1.10,{}],"2":"a\",  b"}'}])
    ui.open(f"topics/{topic}?start=offset&partition=0&offset=0")
    assert ui.content.text_content().splitlines() == [
        "{",
        '  "timestamp_ms": 9223372036854775807,',
        '  "2": [',
        "    1.10,",
        "    {}",
        "  ],",
        r'  "2": "a\",  b"',
        "}",
    ]


@pytest.mark.nightly
def test_unusual_records(ui, node, topic):
    large = "[" + "1," * 500_000 + "2]"
    for record in [
        {"value": "/wBBQg==", "key": "/w=="},
        {"value": None, "key_text": "gone"},
        {"value_text": "", "timestamp_ms": 2**63 - 1},
        {"value_text": large},
        {"value_text": "[" * 5000 + "]" * 5000, "headers": [{"name": "h", "value_text": "v"}] * 1000},
    ]:
        write(node, topic, [record])
    ui.open(f"topics/{topic}?start=oldest")
    expect(ui.values).to_contain_text(["Binary ff 00 41 42", "Tombstone", "empty", "[1,1,", "[[["])
    expect(ui.rows.nth(2)).to_contain_text("9223372036854775807 ms")
    ui.values.first.click()
    expect(ui.content).to_have_text("00000000 ff 00 41 42 ..AB")
    ui.screenshot("unusual-records")

    for value in ui.values.all():
        value.click()
    expect(ui.main).to_contain_text("The first 64 KiB of 976.6 KiB")
    assert ui.element_count() < 1000
    with ui.page.expect_download() as download:
        ui.button("Download").nth(1).click()
    assert download.value.path().read_text() == large


def test_binary_keys_are_shown_and_found(ui, node, topic):
    identifier = uuid.UUID("123e4567-e89b-12d3-a456-426614174000")
    keys = {"Integer": ("-7", b"\xff\xff\xff\xf9"), "Long": (str(FIRST_ID), FIRST_ID.to_bytes(8))}
    keys["Binary UUID"] = (str(identifier), identifier.bytes)
    write(node, topic, [{"key": encoded(key), "value_text": name} for name, (_, key) in keys.items()])

    for name, (text, _) in keys.items():
        ui.open(f"topics/{topic}")
        ui.choose("Keys", name)
        expect(ui.rows.filter(has_text=name)).to_contain_text(text)
        ui.choose("Match", "Key equals")
        ui.search(text)
        expect(ui.values).to_have_text([name])


def test_a_search_continues_from_an_absurd_timestamp(ui, node, topic):
    write(node, topic, [{"value_text": "far", "timestamp_ms": 2**63 - 2}] * 60)
    ui.open(f"topics/{topic}")
    ui.button("Load more").click()
    expect(ui.values).to_have_count(60)


def test_the_policy_allows_no_inline_code(ui):
    headers = ui.page.goto("/").headers
    assert headers["x-content-type-options"] == "nosniff"
    assert headers["content-security-policy"].startswith("default-src 'none'; script-src 'self'; style-src 'self';")
