"""confluent-kafka, which wraps librdkafka. `settings` are additional settings of the client, under its own names."""

import contextlib
import time
from collections.abc import Mapping

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

from fixtures import until

from .common import FETCH_WAIT_MS, POLL_SECONDS, SECONDS_MAX, Record


def tls(ca: str, cert: str, key: str) -> dict:
    files = {"ssl.ca.location": ca, "ssl.certificate.location": cert, "ssl.key.location": key}
    return {"security.protocol": "SSL", **files}


def compressed(codec: str) -> dict:
    return {"compression.type": codec}


def write(brokers: str, topic: str, records: list[Record], settings: Mapping = {}) -> list[int]:
    """Returns the offsets that the client reports."""
    return send(Producer({"bootstrap.servers": brokers, **settings}), topic, records)


def send(producer: Producer, topic: str, records: list[Record]) -> list[int]:
    reports = []
    for key, value, headers, timestamp_ms in records:
        producer.produce(
            topic, value, key, headers=list(headers), timestamp=timestamp_ms, on_delivery=lambda *it: reports.append(it)
        )
    if producer.flush(SECONDS_MAX):
        raise TimeoutError("some records have no report")
    for error, _ in reports:
        if error:
            raise KafkaException(error)
    return [message.offset() for _, message in reports]


def consumer(brokers: str, settings: Mapping = {}):
    """The client demands a group.id, also from a reader that joins no group."""
    settings = {"bootstrap.servers": brokers, "group.id": "unused", "log_level": 3, **settings}
    return contextlib.closing(Consumer(settings))


def poll(reader: Consumer):
    message = reader.poll(SECONDS_MAX)
    if message is None:
        raise TimeoutError("neither a record nor an error")
    if message.error():
        raise KafkaException(message.error())
    return message


def read(brokers: str, topic: str, count: int, settings: Mapping = {}) -> dict[int, Record]:
    """The first records of partition 0, by their offsets."""
    with consumer(brokers, settings) as reader:
        reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        messages = [poll(reader) for _ in range(count)]
        return {
            it.offset(): Record(it.key(), it.value(), tuple(it.headers() or ()), it.timestamp()[1]) for it in messages
        }


def offsets_at(brokers: str, topic: str, times_ms: list[int]) -> list[int | None]:
    with consumer(brokers) as reader:
        found = [reader.offsets_for_times([TopicPartition(topic, 0, it)], SECONDS_MAX)[0].offset for it in times_ms]
        return [None if offset == -1 else offset for offset in found]


def read_to_end(brokers: str, topic: str, isolation_level: str) -> list[bytes]:
    """The values of partition 0, up to the end that the client finds at this isolation level."""
    values = []
    with consumer(brokers, {"isolation.level": isolation_level, "fetch.wait.max.ms": FETCH_WAIT_MS}) as reader:
        partition = TopicPartition(topic, 0, OFFSET_BEGINNING)
        _, end = reader.get_watermark_offsets(partition, SECONDS_MAX)
        reader.assign([partition])

        def is_at_end() -> bool:
            values.extend(message.value() for message in reader.consume(100, POLL_SECONDS))
            return end == 0 or reader.position([partition])[0].offset >= end

        until("the reader is at the end", is_at_end, SECONDS_MAX, interval=0)
    return values


class TransactionalProducer:
    """Each method waits for the response. Records and offsets are those of partition 0."""

    def __init__(self, brokers: str, transactional_id: str, settings: Mapping = {}):
        self.brokers = brokers
        self.producer = Producer(
            {"bootstrap.servers": brokers, "transactional.id": transactional_id, "log_level": 0, **settings}
        )

    def initialize(self) -> None:
        self.producer.init_transactions(SECONDS_MAX)

    def begin(self) -> None:
        self.producer.begin_transaction()

    def write(self, topic: str, value: bytes) -> None:
        # Otherwise the client may look up a new topic only after a second.
        self.producer.list_topics(topic, SECONDS_MAX)
        send(self.producer, topic, [Record(value=value)])

    def send_offset(self, group: str, topic: str, offset: int) -> None:
        with consumer(self.brokers, {"group.id": group}) as reader:
            metadata = reader.consumer_group_metadata()
        self.producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], metadata, SECONDS_MAX)

    def commit(self) -> None:
        self.producer.commit_transaction(SECONDS_MAX)

    def abort(self) -> None:
        self.producer.abort_transaction(SECONDS_MAX)

    def close(self) -> None:
        del self.producer


def log_in(brokers: str) -> None:
    errors = []
    deadline = time.monotonic() + SECONDS_MAX
    sasl = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.username": "u",
        "sasl.password": "p",
    }
    producer = Producer({"bootstrap.servers": brokers, "error_cb": errors.append, "log_level": 0, **sasl})
    while not errors and time.monotonic() < deadline:
        producer.poll(0.05)
    raise KafkaException(errors)
