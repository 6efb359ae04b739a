"""Each client library, with its default timeouts, copes with redirects to followers and with a leadership transfer."""

import pytest

from fixtures import until
from fixtures.apps.process import Process
from fixtures.apps.programs import DRIVERS, ONE_RECORD, consumed_offsets, consumer_command, producer_command
from fixtures.libraries.consumers import PATIENCE
from fixtures.operations import followers, make_leader, silent
from fixtures.raw.partitions import Partition, list_offsets
from fixtures.raw.records import batch, produce, produce_all, produce_request
from fixtures.topics import create_topic
from fixtures.traffic import Traffic, wait_until_clients_leave, wait_until_clients_settle

pytestmark = pytest.mark.nightly

OTHER_LIBRARIES = ["kafka-python", "aiokafka", "java", *DRIVERS]
STAY_WITH_LEADER = {
    "sarama": "gets no redirect, because it can take two minutes to return from a silent follower",
    "aiokafka": "ignores redirects unless it has a rack",
    "franz-go": "gets no redirect, because it would not return from a failed follower",
    "kafkajs": "gets no redirect, because it would not return from a failed follower",
    "kafka-go": "sends a version of Fetch that has no redirects",
    "kafka-python": "forgets a redirect after the follower's first response",
}
BACKLOG_RECORDS = 64


def wait_for_offset(consumer: Process, offset: int) -> None:
    what = f"offset {offset} arrives: see {consumer.log_file}"
    until(what, lambda: offset in consumed_offsets(consumer), PATIENCE, interval=0.5)
    assert set(consumed_offsets(consumer)) == set(range(offset + 1))


@pytest.mark.parametrize("library", ["confluent-kafka", *OTHER_LIBRARIES])
def test_a_consumer_reads_its_backlog_from_a_follower_and_survives_its_silence(cluster, start, library):
    partition = Partition(create_topic(cluster), 0)
    command = consumer_command(library, cluster.brokers, partition.topic)
    leader = cluster.wait_until_ready()
    produce_all(leader, [produce_request([partition], batch(b"x" * 250_000))] * BACKLOG_RECORDS)

    consumed = Traffic(cluster.nodes, "consumed")
    consumer = start(library, command)
    wait_for_offset(consumer, BACKLOG_RECORDS - 1)
    assert consumed_offsets(consumer) == list(range(BACKLOG_RECORDS))

    follower = max(followers(cluster), key=consumed.of)
    was_redirected = consumed.of(follower) > consumed.of(leader)
    assert was_redirected == (library not in STAY_WITH_LEADER)

    with silent(follower):
        produce(leader, [partition], batch(b"x"))
        wait_for_offset(consumer, BACKLOG_RECORDS)


@pytest.mark.parametrize("library", OTHER_LIBRARIES)
def test_clients_leave_a_former_leader(cluster, start, library):
    former = cluster.wait_until_ready()
    partition = Partition(create_topic(cluster), 0)
    consumer = start(f"{library}-consumer", consumer_command(library, cluster.brokers, partition.topic))
    producer = start(f"{library}-producer", producer_command(library, cluster.brokers, partition.topic))

    def round_trip() -> None:
        offset = len(producer.lines())
        producer.write_line(ONE_RECORD)
        until(f"the record is acknowledged: see {producer.log_file}", lambda: producer.lines()[offset:], PATIENCE)
        wait_for_offset(consumer, offset)

    round_trip()
    wait_until_clients_settle(cluster)

    successor = followers(cluster)[0]
    make_leader(cluster, successor)
    wait_until_clients_leave(former, round_trip)
    with silent(former):
        round_trip()

    assert list_offsets(successor, [partition]) == {partition: len(producer.lines())}
