"""franz-go, Sarama, kafka-go and KafkaJS produce, consume in groups, and administer topics and groups."""

import pytest

from applications.failover import WRITE_INTERVAL, leader_killed_under_load
from fixtures.apps.drivers import FRANZ_GO, KAFKA_GO, LIBRARIES, SARAMA, Driver, consumed, go
from fixtures.apps.waiting import eventually, eventually_equal, wait_for_growth
from fixtures.background import repeating
from fixtures.groups.consumers import SEEDLOG, SEEDLOG_COOPERATIVE
from fixtures.lines import documented_example
from fixtures.topics import stored_codecs, unique_name


@pytest.fixture(params=LIBRARIES, ids=lambda library: library.name)
def driver(request, cluster, start):
    return Driver(request.param, cluster.brokers, start)


@pytest.fixture
def topic():
    return unique_name("topic")


@pytest.fixture
def group():
    return unique_name("group")


def wait_for_members(driver, topic, group, count):
    def is_stable():
        description = driver.call("describe-group", topic, group)
        return description["state"] == "Stable" and description["members"] == count

    eventually("the group exists", lambda: group in driver.call("list-groups"))
    eventually(f"the group has {count} members", is_stable)


def wait_for_commits(client, topic, group):
    eventually_equal("the committed offsets", lambda: client.committed_offsets(group, topic), client.end_offsets(topic))


def test_records_survive_a_round_trip_with_each_codec(driver, cluster, client, topic, group):
    client.create_topic(topic, partitions=1)
    consumer = driver.consumer(topic, group)

    sent = []
    for number, codec in enumerate(driver.library.codecs, 1):
        producer = driver.producer(topic, codec)
        producer.send(20)
        sent += producer.sent.items()
        assert stored_codecs(cluster, topic) == set(driver.library.codecs[:number])

    stored = client.records(topic)
    assert [(record.key, record.value) for record in stored] == sent
    eventually_equal("the consumed records", lambda: consumed(consumer), stored)


def test_the_admin_client_manages_topics(driver, cluster, client, topic):
    assert sorted(driver.call("list-brokers")) == sorted(node.address for node in cluster.nodes)

    driver.call("create-topic", topic, 4, "segment.bytes", 52428800)
    eventually_equal("the partitions", lambda: client.partitions(topic), [0, 1, 2, 3])
    description = driver.call("describe-topic", topic)
    assert description["partitions"] == 4
    assert description["settings"]["segment.bytes"] == "52428800"

    driver.call("alter-topic", topic, "retention.ms", 3600000)
    eventually_equal("the retention", lambda: client.settings(topic)["retention.ms"], "3600000")

    driver.call("delete-topic", topic)
    eventually("the topic is gone", lambda: not client.partitions(topic))


def test_the_admin_client_describes_rewinds_and_deletes_a_group(driver, client, topic, group):
    client.create_topic(topic)
    driver.producer(topic).send(60)

    first = driver.consumer(topic, group)
    wait_for_commits(client, topic, group)
    assert group in driver.call("list-groups")
    assert driver.call("describe-group", topic, group) == {"state": "Stable", "members": 1, "committed": 60}

    first.stop()
    assert driver.call("describe-group", topic, group) == {"state": "Empty", "members": 0, "committed": 60}

    driver.call("rewind-group", topic, group)
    assert client.committed_offsets(group, topic) == client.start_offsets(topic)

    second = driver.consumer(topic, group)
    eventually_equal("the records after the rewind", lambda: set(consumed(second)), set(client.records(topic)))
    second.stop()

    driver.call("delete-group", group)
    assert group not in driver.call("list-groups")


def test_a_group_survives_members_that_join_leave_and_die(driver, client, topic, group):
    client.create_topic(topic, partitions=6)
    producer = driver.producer(topic)

    consumers = []
    with repeating(lambda: producer.send(3), WRITE_INTERVAL):
        for _ in range(3):
            consumers.append(driver.consumer(topic, group))
            eventually("the new member receives records", consumers[-1].lines)

        consumers[0].stop()
        wait_for_members(driver, topic, group, 2)
        wait_for_growth("the second member receives records", lambda: len(consumers[1].lines()))
        consumers[1].kill()

    producer.send(60)
    wait_for_commits(client, topic, group)
    assert set(consumed(*consumers)) == set(client.records(topic))


# KafkaJS has its own name for its assignment strategy, so it can share a group with no other client.
@pytest.mark.parametrize(
    ("driver", "partner"),
    [(FRANZ_GO, SEEDLOG_COOPERATIVE), (SARAMA, SEEDLOG), (KAFKA_GO, SEEDLOG)],
    indirect=["driver"],
    ids=lambda each: each.name,
)
def test_a_group_is_shared_with_seedlog_consume(driver, partner, cluster, client, start, topic, group):
    client.create_topic(topic, partitions=6)
    theirs = driver.consumer(topic, group)
    wait_for_members(driver, topic, group, 1)
    ours = start("seedlog", partner.command(cluster.brokers, group, topic, 30_000))

    producer = driver.producer(topic)
    with repeating(lambda: producer.send(3), WRITE_INTERVAL):
        eventually("seedlog receives records", ours.lines)
        wait_for_growth("the library still receives records", lambda: len(theirs.lines()))
    wait_for_commits(client, topic, group)

    def positions(records):
        return {f"{record.partition} {record.offset}" for record in records}

    assert set(ours.lines()) | positions(consumed(theirs)) == positions(client.records(topic))


# All libraries but franz-go send separate requests for each partition. For 1,000, that takes minutes in a debug build.
@pytest.mark.parametrize(
    ("driver", "partitions"),
    [*((library, 6) for library in LIBRARIES), (FRANZ_GO, 1000)],
    indirect=["driver"],
    ids=lambda each: getattr(each, "name", each),
)
def test_no_record_is_lost_when_the_leader_is_killed(driver, cluster, client, topic, group, partitions):
    client.create_topic(topic, partitions)
    consumers = [driver.consumer(topic, group) for _ in range(2)]
    wait_for_members(driver, topic, group, 2)
    producer = driver.producer(topic)

    with leader_killed_under_load(cluster, lambda: producer.send(10), lambda: len(consumed(*consumers))):
        # Reach most of the partitions.
        producer.send(2 * partitions)

        stored = client.records(topic)
        assert {(record.key, record.value) for record in stored} == set(producer.sent.items())
        if driver.library.is_idempotent:
            assert len(stored) == len(producer.sent)

        eventually_equal("the consumed records", lambda: set(consumed(*consumers)), set(stored))
        wait_for_commits(client, topic, group)

    for consumer in consumers:
        assert consumer.lines()
        consumer.stop()
    driver.call("delete-topic", topic)


def test_the_go_example_in_the_documentation_writes_its_record(cluster, client, topic, tmp_path):
    body = documented_example(cluster, "go", topic)
    source = tmp_path / "example.go"
    source.write_text(f'package main\nimport ("fmt"; "log"; "github.com/IBM/sarama")\nfunc main() {{\n{body}}}\n')

    assert go("run", source) == "0 0 <nil>\n"
    assert [record.value for record in client.records(topic)] == ["hello"]
