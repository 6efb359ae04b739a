"""A read fails only at the damaged offset."""

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from fixtures import SeedlogCluster, until

RECORDS = 600
DAMAGED = 200


@pytest.mark.parametrize("fetch_min_bytes", [1, 1 << 20])
def test_a_consumer_gets_the_records_around_the_damage_and_an_error_for_it(fetch_min_bytes):
    with SeedlogCluster(1, ["--segment-bytes-max=256KiB", "--scrub-rate=0"]) as cluster:
        connection = {"bootstrap.servers": cluster.brokers, "log_level": 0}
        producer = Producer(connection | {"batch.num.messages": 1})
        for number in range(RECORDS):
            producer.produce("orders", f"record-{number:05}-" + "x" * 500)
        assert producer.flush(90) == 0
        damage(cluster, f"record-{DAMAGED:05}-".encode())

        consumer = Consumer(connection | {"group.id": "g", "fetch.min.bytes": fetch_min_bytes})
        consumer.assign([TopicPartition("orders", 0, 0)])
        messages = poll(consumer, DAMAGED + 1)
        assert [message.offset() for message in messages[:DAMAGED]] == list(range(DAMAGED))
        assert messages[DAMAGED].error().code() == KafkaError.INVALID_MSG

        consumer.assign([TopicPartition("orders", 0, DAMAGED + 1)])
        assert [message.offset() for message in poll(consumer, RECORDS - DAMAGED - 1)] == [*range(DAMAGED + 1, RECORDS)]
        consumer.close()

        result = cluster.try_seedlog("consume", "orders")
        assert (result.returncode, len(result.stdout.splitlines())) == (1, DAMAGED)
        found = cluster.try_seedlog("consume", "orders", "--search=record-001")
        assert (found.returncode, len(found.stdout.splitlines())) == (1, 100)


def damage(cluster, text):
    [store] = [path for path in cluster.nodes[0].data_directory.rglob("*.store") if text in path.read_bytes()]
    with store.open("r+b") as file:
        file.seek(file.read().index(text) + len(text))
        file.write(b"?")


def poll(consumer, count):
    messages = []

    def has_all():
        messages.extend(consumer.consume(count - len(messages), 0.5))
        return len(messages) == count

    until(f"the consumer has {count} records or errors", has_all, 30)
    return messages
