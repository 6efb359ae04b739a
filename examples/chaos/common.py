"""What the examples share: the broker's address, the input, and the check of the result."""

import os
import sys
from collections import Counter
from collections.abc import Iterable
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

BROKER: dict[str, Any] = {
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "log_level": 0,
    # By default, librdkafka waits up to 10 s after several lost connections, which makes a sweep slow.
    "reconnect.backoff.max.ms": 200,
    # When it loses its only broker, librdkafka 2.16 bootstraps again, which can make a transactional producer hang.
    "metadata.recovery.strategy": "none",
}
GROUP_MEMBER = {**BROKER, "auto.offset.reset": "earliest", "enable.auto.commit": False, "session.timeout.ms": 6000}

ORDERS = [f"order-{number}" for number in range(60)]


def write_all(topic: str, values: Iterable[str]) -> None:
    producer = Producer({**BROKER, "client.id": "setup", "enable.idempotence": True})
    for value in values:
        producer.produce(topic, value, partition=0)
    producer.flush()


def next_record(consumer: Consumer) -> Message:
    """Waits for a record. The consumer recovers from all errors by itself, unless they are fatal."""
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        error = message.error()
        if error is None or error.code() == KafkaError._PARTITION_EOF:
            return message
        if error.fatal():
            raise KafkaException(error)


def order_in(record: Message) -> str:
    return (record.value() or b"").decode()


def try_commit(consumer: Consumer, record: Message) -> None:
    try:
        consumer.commit(message=record, asynchronous=False)
    except KafkaException as error:
        print(f"could not commit offset {record.offset()}: {error.args[0].str()}")


def read_all(topic: str) -> list[str]:
    """Returns the values of the committed records."""
    consumer = Consumer({**GROUP_MEMBER, "client.id": "check", "group.id": "check", "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    values = []
    while not (record := next_record(consumer)).error():
        values.append(order_in(record))
    consumer.close()
    return values


def check_each_order_once(found: Iterable[str]) -> None:
    """Exits with 1 unless `found` has each order exactly once."""
    counts = Counter(found)
    wrong = [f"{order} {counts[order]} times" for order in ORDERS if counts[order] != 1]
    if wrong:
        sys.exit(f"FAILED: found {', '.join(wrong)}")
    print(f"ok: found each of {len(ORDERS)} orders once")


def check_sequence(found: Iterable[str]) -> None:
    """Exits with 1 unless `found` has the orders in their sequence, apart from duplicates."""
    distinct = list(dict.fromkeys(found))
    for order, expected in zip(distinct, ORDERS, strict=False):
        if order != expected:
            sys.exit(f"FAILED: found {order} before {expected}")
    check_each_order_once(distinct)
