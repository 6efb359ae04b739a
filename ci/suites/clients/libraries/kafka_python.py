"""kafka-python, with the functions of confluent.py."""

import contextlib
import itertools
from collections.abc import Mapping

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition

from fixtures import until

from .common import FETCH_WAIT_MS, POLL_SECONDS, SECONDS_MAX, Record

SASL = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN"}
SASL |= {"sasl_plain_username": "u", "sasl_plain_password": "p"}


def tls(ca: str, cert: str, key: str) -> dict:
    return {"security_protocol": "SSL", "ssl_cafile": ca, "ssl_certfile": cert, "ssl_keyfile": key}


def compressed(codec: str) -> dict:
    return {"compression_type": codec}


def write(brokers: str, topic: str, records: list[Record], settings: Mapping = {}) -> list[int]:
    with contextlib.closing(KafkaProducer(bootstrap_servers=brokers.split(","), **settings)) as producer:
        sent = [
            producer.send(topic, it.value, it.key, list(it.headers), timestamp_ms=it.timestamp_ms) for it in records
        ]
        return [future.get(SECONDS_MAX).offset for future in sent]


def consumer(brokers: str, settings: Mapping = {}):
    reader = KafkaConsumer(bootstrap_servers=brokers.split(","), consumer_timeout_ms=SECONDS_MAX * 1000, **settings)
    return contextlib.closing(reader)


def read(brokers: str, topic: str, count: int, settings: Mapping = {}) -> dict[int, Record]:
    with consumer(brokers, settings) as reader:
        reader.assign([TopicPartition(topic, 0)])
        reader.seek_to_beginning()
        messages = itertools.islice(reader, count)
        return {it.offset: Record(it.key, it.value, tuple(it.headers), it.timestamp) for it in messages}


def offsets_at(brokers: str, topic: str, times_ms: list[int]) -> list[int | None]:
    partition = TopicPartition(topic, 0)
    with consumer(brokers) as reader:
        return [(found := reader.offsets_for_times({partition: it})[partition]) and found.offset for it in times_ms]


def read_to_end(brokers: str, topic: str, isolation_level: str) -> list[bytes]:
    values = []
    partition = TopicPartition(topic, 0)
    with consumer(brokers, {"isolation_level": isolation_level, "fetch_max_wait_ms": FETCH_WAIT_MS}) as reader:
        reader.assign([partition])
        reader.seek_to_beginning()
        end = reader.end_offsets([partition])[partition]

        def is_at_end() -> bool:
            values.extend(message.value for message in reader.poll(POLL_SECONDS * 1000).get(partition, []))
            return reader.position(partition) >= end

        until("the reader is at the end", is_at_end, SECONDS_MAX, interval=0)
    return values


class TransactionalProducer:
    def __init__(self, brokers: str, transactional_id: str, settings: Mapping = {}):
        self.producer = KafkaProducer(
            bootstrap_servers=brokers.split(","), transactional_id=transactional_id, **settings
        )

    def initialize(self) -> None:
        self.producer.init_transactions()

    def begin(self) -> None:
        self.producer.begin_transaction()

    def write(self, topic: str, value: bytes) -> None:
        self.producer.send(topic, value).get(SECONDS_MAX)

    def send_offset(self, group: str, topic: str, offset: int) -> None:
        self.producer.send_offsets_to_transaction({TopicPartition(topic, 0): OffsetAndMetadata(offset, "", -1)}, group)

    def commit(self) -> None:
        self.producer.commit_transaction()

    def abort(self) -> None:
        self.producer.abort_transaction()

    def close(self) -> None:
        self.producer.close(SECONDS_MAX)


def log_in(brokers: str) -> None:
    """After any error, the client tries again until this timeout."""
    write(brokers, "default", [], {**SASL, "bootstrap_timeout_ms": 2000})
