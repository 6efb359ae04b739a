"""librdkafka reads a backlog from the followers, and follows the leadership."""

import contextlib

import pytest
from confluent_kafka import Producer

from fixtures.libraries.consumers import PATIENCE, assign, consumer, receive
from fixtures.operations import followers, make_leader, silent
from fixtures.raw.partitions import DEFAULT, create_topics
from fixtures.raw.records import batch, produce_all, produce_request
from fixtures.traffic import Traffic, wait_until_clients_leave, wait_until_clients_settle

# The client must not leave a silent node merely because its request has timed out.
LONG_TIMEOUT = {"socket.timeout.ms": 300_000}


@pytest.mark.parametrize("reader_count", [1, 4])
def test_the_followers_share_a_backlog(cluster, reader_count):
    leader = cluster.wait_until_ready()
    partitions = create_topics(leader, [f"backlog-{reader_count}"], 2)
    records_each = 48
    produce_all(leader, [produce_request(partitions, batch(bytes(250_000)))] * records_each)
    consumed = Traffic(cluster.nodes, "consumed")

    with contextlib.ExitStack() as stack:
        readers = [stack.enter_context(consumer(cluster)) for _ in range(reader_count)]
        for reader in readers:
            assign(reader, partitions)

        for reader in readers:
            messages = receive(reader, len(partitions) * records_each)
            for partition in partitions:
                offsets = [message.offset() for message in messages if message.partition() == partition.number]
                assert offsets == list(range(records_each))

    for follower in followers(cluster):
        assert consumed.of(follower) > consumed.of(leader)


def test_clients_do_not_depend_on_a_former_leader(cluster):
    former = cluster.wait_until_ready()
    producer = Producer(LONG_TIMEOUT | {"bootstrap.servers": cluster.brokers, "enable.idempotence": True})
    sent = []

    def round_trip() -> None:
        values = [b"%d" % (len(sent) + number) for number in range(10)]
        sent.extend(values)
        for value in values:
            producer.produce(DEFAULT.topic, value)

        assert producer.flush(PATIENCE) == 0
        assert [message.value() for message in receive(reader, len(values))] == values

    with consumer(cluster, settings=LONG_TIMEOUT) as reader:
        assign(reader, [DEFAULT])
        round_trip()
        wait_until_clients_settle(cluster)

        make_leader(cluster, followers(cluster)[0])
        wait_until_clients_leave(former, round_trip)
        with silent(former):
            round_trip()

    assert cluster.seedlog("consume").splitlines() == sent
