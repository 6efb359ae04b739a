"""Transactions without faults."""

import pytest
from confluent_kafka import TopicPartition

from clients.refusal import refused
from fixtures import STABLE_LEADER, SeedlogCluster, until
from fixtures.libraries import confluent, native
from fixtures.libraries.common import SECONDS_MAX, Record
from fixtures.topics import create_topic, unique_name

FENCED = "(?i)fenced"


@pytest.fixture
def transactional_id() -> str:
    return unique_name("writer")


def begin_with(producer, value: bytes, *topics: str) -> None:
    producer.begin()
    for topic in topics:
        producer.write(topic, value)


def committed_offset(cluster, group: str, topic: str) -> int:
    with confluent.consumer(cluster.brokers, {"group.id": group}) as consumer:
        [partition] = consumer.committed([TopicPartition(topic, 0)], SECONDS_MAX)
        return partition.offset


def test_a_reader_gets_the_committed_transactions_of_all_topics(cluster, client, start_producer, transactional_id):
    topics = [create_topic(cluster), create_topic(cluster)]
    producer = start_producer(client, transactional_id)
    for number in range(2):
        begin_with(producer, b"committed %d" % number, *topics)
        producer.commit()
        begin_with(producer, b"aborted %d" % number, *topics)
        producer.abort()

    # The reader must also get past the aborted record at the end.
    for topic in topics:
        assert client.read_to_end(cluster.brokers, topic, "read_committed") == [b"committed 0", b"committed 1"]

    everything = [b"committed 0", b"aborted 0", b"committed 1", b"aborted 1"]
    assert client.read_to_end(cluster.brokers, topics[0], "read_uncommitted") == everything


def test_an_open_transaction_holds_back_later_records(cluster, client, topic, start_producer, transactional_id):
    confluent.write(cluster.brokers, topic, [Record(value=b"before")])
    producer = start_producer(client, transactional_id)
    begin_with(producer, b"open", topic)
    confluent.write(cluster.brokers, topic, [Record(value=b"after")])
    assert client.read_to_end(cluster.brokers, topic, "read_committed") == [b"before"]

    producer.commit()
    assert client.read_to_end(cluster.brokers, topic, "read_committed") == [b"before", b"open", b"after"]


def test_offsets_count_only_if_their_transaction_commits(cluster, client, topic, start_producer, transactional_id):
    group = unique_name("group")
    producer = start_producer(client, transactional_id)
    for offset, end in [(1, producer.commit), (2, producer.abort)]:
        producer.begin()
        producer.send_offset(group, topic, offset)
        end()
        assert committed_offset(cluster, group, topic) == 1


def test_a_new_producer_fences_the_old_one(cluster, client, topic, start_producer, transactional_id):
    old = start_producer(client, transactional_id)
    begin_with(old, b"old", topic)

    new = start_producer(client, transactional_id)
    begin_with(new, b"new", topic)
    with refused(FENCED):
        old.commit()

    new.commit()
    assert client.read_to_end(cluster.brokers, topic, "read_committed") == [b"new"]


def test_grpc_http_and_a_mirror_have_only_committed_records(cluster, topic, start_producer, transactional_id):
    producer = start_producer(confluent, transactional_id)
    begin_with(producer, b"aborted", topic)
    producer.abort()
    begin_with(producer, b"committed", topic)
    producer.commit()
    begin_with(producer, b"open", topic)

    def values(records: dict[int, Record]) -> dict[int, bytes]:
        return {offset: record.value for offset, record in records.items()}

    assert values(native.read_grpc(cluster, topic)) == {1: b"committed"}
    assert values(until("the node has a record", lambda: native.read_http(cluster, topic))) == {1: b"committed"}

    # `mirror --once` would wait for the open transaction. The abort fails if a reader has waited until its timeout.
    producer.abort()
    with SeedlogCluster(1, [STABLE_LEADER]) as destination:
        destination.seedlog("mirror", "--once", "--from", cluster.brokers, "-t", topic)
        assert values(native.read_grpc(destination, topic)) == {1: b"committed"}


def test_an_operator_finds_and_aborts_the_transaction_that_holds_back_a_partition(
    cluster, topic, start_producer, transactional_id
):
    producer = start_producer(confluent, transactional_id)
    begin_with(producer, b"open", topic)
    cluster.seedlog("produce", "-t", topic, "-m", "held back")

    assert transactional_id.encode() in cluster.seedlog("topic", "describe", topic)
    assert transactional_id.encode() in cluster.seedlog("transaction", "list")

    cluster.seedlog("transaction", "abort", transactional_id, "--yes")
    assert cluster.seedlog("consume", "-t", topic) == b"held back\n"
    assert transactional_id.encode() not in cluster.seedlog("topic", "describe", topic)
    with refused(FENCED):
        producer.commit()
