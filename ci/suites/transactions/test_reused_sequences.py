"""After an abort, librdkafka reuses the sequence numbers of unacknowledged records, even if the log has the records."""

import json

import pytest
from confluent_kafka import KafkaException, Producer

from fixtures import until
from fixtures.apps.waiting import PATIENCE, eventually_equal
from fixtures.wire import Api

TOPIC = "debits"
ABORTED_RECORDS = 3

SETTINGS = {
    "transactional.id": "billing",
    # The records of a transaction form one batch, and the test aborts it before its retry.
    "linger.ms": 1000,
    "retry.backoff.ms": 10_000,
    "retry.backoff.max.ms": 10_000,
    "statistics.interval.ms": 50,
}


def begin_and_send(producer: Producer, count: int) -> None:
    producer.begin_transaction()
    for number in range(count):
        producer.produce(TOPIC, str(number))


@pytest.fixture
def producer(cluster, proxy, client):
    """Has aborted a transaction whose batch was appended, but not acknowledged."""
    client.create_topic(TOPIC, partitions=1)
    reports = []
    producer = Producer(SETTINGS | {"bootstrap.servers": cluster.brokers, "stats_cb": reports.append})
    producer.list_topics(TOPIC, PATIENCE)
    producer.init_transactions(PATIENCE)

    caught = proxy.hold_next(Api.PRODUCE)
    begin_and_send(producer, ABORTED_RECORDS)
    request = caught.result(PATIENCE)
    request.disconnect_client()
    request.release()
    eventually_equal("the end of the topic", lambda: client.end_offsets(TOPIC), {0: ABORTED_RECORDS})

    def waits_for_retry() -> bool:
        producer.poll(0)
        partition = json.loads(reports[-1])["topics"][TOPIC]["partitions"]["0"]
        return partition["txmsgs"] == ABORTED_RECORDS and partition["msgs_inflight"] == 0

    until("the producer has noticed the lost connection", waits_for_retry, PATIENCE)
    producer.abort_transaction(PATIENCE)
    yield producer

    producer.purge()
    producer.close()


@pytest.mark.filterwarnings("ignore:Producer abort_transaction failed during close")
@pytest.mark.parametrize("count", [ABORTED_RECORDS - 1, ABORTED_RECORDS])
def test_the_next_transaction_does_not_commit_without_its_records(producer, count):
    begin_and_send(producer, count)
    with pytest.raises(KafkaException, match="OUT_OF_ORDER_SEQUENCE_NUMBER"):
        producer.flush(PATIENCE)
        producer.commit_transaction(PATIENCE)
