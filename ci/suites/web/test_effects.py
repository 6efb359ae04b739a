"""An action does what its dialog says, and a search answers its question."""

import base64

import pytest
from confluent_kafka import Consumer, Producer
from playwright.sync_api import expect

from fixtures import until
from fixtures.topics import unique_name
from web.data import commit, committed, write, write_events

DAY_MS = 86_400_000


@pytest.fixture
def default_retention(cluster):
    cluster.seedlog("topic", "defaults", "--max-age=7d", "--yes")
    yield
    cluster.seedlog("topic", "defaults", "--max-age=none", "--yes")


def test_a_new_topic_shows_the_retention_that_it_will_have(ui, node, default_retention):
    for name, typed, age_ms in [("inherits", "", 7 * DAY_MS), ("exempt", "unlimited", 0)]:
        ui.open("topics")
        ui.button("Create topic").click()
        expect(ui.dialog).to_contain_text("Records beyond 7 d will be deleted")
        ui.fill("Name", name)
        ui.screenshot("dialog-create-with-default")
        ui.fill("Retention time", typed)
        ui.button("Create").click()
        expect(ui.dialog).to_be_hidden()
        assert node.http(f"/v1/topics/{name}")["age_ms_max"] == age_ms
    ui.open("topics/inherits/settings")
    expect(ui.main).to_contain_text("Retention time: the cluster's default")


def test_a_warning_uses_the_settings_at_the_time_of_saving(ui, node, topic):
    path = f"/v1/topics/{topic}"
    node.http(path, {"age_ms_max": DAY_MS}, "PATCH")
    ui.open(f"topics/{topic}/settings")
    ui.button("Edit settings").click()
    ui.fill("Retention time", "2 d")
    expect(ui.button("Save")).to_be_enabled()
    node.http(path, {"age_ms_max": 30 * DAY_MS}, "PATCH")
    ui.page.keyboard.press("Enter")
    expect(ui.dialog).to_contain_text("Records beyond 2 d will be deleted")
    assert node.http(path)["age_ms_max"] == 30 * DAY_MS


def test_compacting_and_deleting_name_their_other_effects(ui, node, topic):
    node.http(f"/v1/topics/{topic}", {"age_ms_max": DAY_MS}, "PATCH")
    ui.open(f"topics/{topic}/settings")
    ui.button("Edit settings").click()
    ui.choose("Cleanup policy", "Compact: keep the latest of each key")
    for effect in ["Records without a key will be refused", "The retention of 1 d ends", "spares the newest records"]:
        expect(ui.dialog).to_contain_text(effect)
    ui.screenshot("dialog-compact")
    ui.button("Cancel").click()
    ui.button("Delete topic").click()
    expect(ui.dialog).to_contain_text("A running producer will create the topic again")


def test_a_skip_needs_no_commit(ui, node, topic):
    write_events(node, topic, 3)
    commit(node, "first", topic, [1, 1])
    ui.open("groups/first")
    ui.button("Skip…").click()
    expect(ui.dialog).to_contain_text("event 2")
    ui.button("Skip record").click()
    expect(ui.dialog).to_be_hidden()
    assert committed(node, "first") == [1, 1, 1]


def test_a_skip_at_an_aborted_record_keeps_the_good_one_after_it(ui, cluster, node, topic):
    producer = Producer({"bootstrap.servers": cluster.brokers, "transactional.id": "aborting"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, "aborted", partition=0)
    assert producer.flush(60) == 0
    producer.abort_transaction(60)
    write(node, topic, [{"value_text": "good"}])
    commit(node, "uncommitted-reader", topic, [0])

    ui.open("groups/uncommitted-reader")
    ui.button("Skip…").click()
    expect(ui.button("Skip record")).to_be_enabled()
    ui.screenshot("dialog-skip-aborted")
    ui.button("Skip record").click()
    expect(ui.dialog).to_be_hidden()
    assert committed(node, "uncommitted-reader") == [1]


def test_a_group_without_offsets_can_be_reset(ui, cluster, node, topic):
    write_events(node, topic, 30)
    consumer = Consumer({"bootstrap.servers": cluster.brokers, "group.id": "new", "enable.auto.commit": False})
    consumer.subscribe([topic])
    until("the member has partitions", lambda: consumer.poll(0.1) is None and consumer.assignment())
    ui.open("groups/new")
    expect(ui.figure("Members")).to_have_text("1")
    consumer.close()
    expect(ui.figure("Members")).to_have_text("0")

    ui.button("Reset offsets").click()
    ui.choose("Topic", topic)
    ui.choose("Move to", "Latest")
    ui.button("Reset offsets").click()
    expect(ui.dialog).to_be_hidden()
    assert committed(node, "new") == [10, 10, 10]


def test_a_reset_covers_all_topics(ui, node, topic):
    other = unique_name("other")
    write(node, other, [{"value_text": "x"}])
    write_events(node, topic, 30)
    commit(node, "wide", topic, [5, 5, 5])
    commit(node, "wide", other, [1])
    ui.open("groups/wide")
    ui.button("Reset offsets").click()
    expect(ui.dialog).to_contain_text("repeat 16 records")
    ui.screenshot("dialog-reset-all")
    ui.button("Reset offsets").click()
    expect(ui.dialog).to_be_hidden()
    assert committed(node, "wide") == [0] * 4


def test_a_tombstone_reaches_the_partition_that_librdkafka_has_chosen(ui, cluster, node):
    cluster.seedlog("topic", "create", "profiles", "--partitions=6", "--cleanup-policy=compact")
    keys = [f"cust-{number}" for number in range(4)]
    producer = Producer({"bootstrap.servers": cluster.brokers})
    for key in keys:
        producer.produce("profiles", key=key, value="address")
    assert producer.flush(60) == 0

    ui.open("topics/profiles")
    for key in keys:
        ui.button("Write record").click()
        ui.fill("Key", key)
        ui.choose("Type", "Tombstone (null)")
        ui.screenshot("dialog-delete-key")
        ui.dialog.locator("button.primary").click()
        expect(ui.dialog).to_be_hidden()
        records = node.http("/v1/topics/profiles/search", {"key_text": key})["records"]
        assert [(it["partition"], it["value"] is None) for it in records] == [
            (records[0]["partition"], is_tombstone) for is_tombstone in (False, True)
        ]


def test_plain_text_among_records_with_a_schema_gets_a_warning(ui, node, topic):
    write(node, topic, [{"value": base64.b64encode(b"\0\0\0\0\x07payload").decode()}])
    ui.open(f"topics/{topic}")
    ui.button("Write record").click()
    expect(ui.dialog).to_contain_text("name a schema")
    ui.screenshot("dialog-write-among-schemas")


def test_writing_a_record_does_not_narrow_the_next_search(ui, node, topic):
    write_events(node, topic, 30)
    ui.open(f"topics/{topic}")
    ui.button("Write record").click()
    ui.fill("Value", "event by hand")
    ui.button("Write record").click()
    expect(ui.values.first).to_have_text("event by hand")
    ui.search("event")
    expect(ui.coverage).to_contain_text("31 matches")


def test_all_matches_are_counted_with_one_click(ui, node, topic):
    write_events(node, topic, 3000)
    ui.open(f"topics/{topic}?q=event")
    ui.button("Count all").click()
    expect(ui.coverage).to_contain_text("Complete3,000 matches")
    expect(ui.values).to_have_count(50)
    ui.screenshot("search-counted")


def test_a_condition_is_answered_or_refused(ui, node, topic):
    write(node, topic, [{"value_text": '{"id":1,"items":[{"sku":"a"}]}'}, {"value_text": "plain"}])
    ui.open(f"topics/{topic}?match=field")
    ui.search("id = 1 and items[0].sku = a")
    expect(ui.coverage).to_contain_text("Incomplete1 match")
    expect(ui.main).to_contain_text("first at offset 1 of partition 0")
    ui.search("idd = 1")
    expect(ui.main).to_contain_text("No searched record has a field idd")
    ui.screenshot("search-absent-field")
    ui.search("id = 1 or id = 2")
    expect(ui.main.get_by_role("alert")).to_contain_text("only comparisons joined by `and`")
