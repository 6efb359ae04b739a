"""What the examples share: the broker's address, the input, and the check of the result."""

import sys
import uuid
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

BROKER = {
    "bootstrap.servers": sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:8400",
    "log_level": 0,
    # When it loses its only broker, librdkafka 2.16 bootstraps again, which can make a transactional producer hang.
    "metadata.recovery.strategy": "none",
}
GROUP_MEMBER = {**BROKER, "auto.offset.reset": "earliest", "enable.auto.commit": False, "session.timeout.ms": 6000}

ORDERS = [f"order-{number}" for number in range(60)]


def unique(name):
    """Each run has its own topics and groups."""
    return f"{name}-{uuid.uuid4().hex[:8]}"


def write_all(topic, values):
    producer = Producer({**BROKER, "client.id": "setup", "enable.idempotence": True})
    for value in values:
        producer.produce(topic, value, partition=0)
    producer.flush()


def next_record(consumer):
    """Waits for a record. The consumer recovers from all errors by itself, unless they are fatal."""
    while True:
        message = consumer.poll(1)
        if message is None:
            continue
        if not message.error() or message.error().code() == KafkaError._PARTITION_EOF:
            return message
        if message.error().fatal():
            raise KafkaException(message.error())


def read_all(topic):
    """Returns the values of the committed records."""
    consumer = Consumer({**GROUP_MEMBER, "client.id": "check", "group.id": "check", "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    values = []
    while not (record := next_record(consumer)).error():
        values.append(record.value().decode())
    consumer.close()
    return values


def check_each_order_once(found):
    """Exits with 1 unless `found` has each order exactly once."""
    counts = Counter(found)
    wrong = [f"{order} {counts[order]} times" for order in ORDERS if counts[order] != 1]
    if wrong:
        sys.exit(f"FAILED: found {', '.join(wrong)}")
    print(f"ok: found each of {len(ORDERS)} orders once")
