"""kafka-python, with the functions of confluent.py."""

import contextlib
import itertools

from kafka import KafkaConsumer, KafkaProducer, TopicPartition

from .common import SECONDS_MAX, Record

SASL = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN"}
SASL |= {"sasl_plain_username": "u", "sasl_plain_password": "p"}


def tls(ca: str, cert: str, key: str) -> dict:
    return {"security_protocol": "SSL", "ssl_cafile": ca, "ssl_certfile": cert, "ssl_keyfile": key}


def compressed(codec: str) -> dict:
    return {"compression_type": codec}


def write(brokers: str, topic: str, records: list[Record], settings: dict = {}) -> list[int]:
    with contextlib.closing(KafkaProducer(bootstrap_servers=brokers.split(","), **settings)) as producer:
        sent = [
            producer.send(topic, it.value, it.key, list(it.headers), timestamp_ms=it.timestamp_ms) for it in records
        ]
        return [future.get(SECONDS_MAX).offset for future in sent]


def consumer(brokers: str, settings: dict = {}):
    reader = KafkaConsumer(bootstrap_servers=brokers.split(","), consumer_timeout_ms=SECONDS_MAX * 1000, **settings)
    return contextlib.closing(reader)


def read(brokers: str, topic: str, count: int, settings: dict = {}) -> dict[int, Record]:
    with consumer(brokers, settings) as reader:
        reader.assign([TopicPartition(topic, 0)])
        reader.seek_to_beginning()
        messages = itertools.islice(reader, count)
        return {it.offset: Record(it.key, it.value, tuple(it.headers), it.timestamp) for it in messages}


def offsets_at(brokers: str, topic: str, times_ms: list[int]) -> list[int | None]:
    partition = TopicPartition(topic, 0)
    with consumer(brokers) as reader:
        return [(found := reader.offsets_for_times({partition: it})[partition]) and found.offset for it in times_ms]


def begin_transactions(brokers: str) -> None:
    with contextlib.closing(KafkaProducer(bootstrap_servers=brokers.split(","), transactional_id="t")) as producer:
        producer.init_transactions()


def log_in(brokers: str) -> None:
    """After any error, the client tries again until this timeout."""
    write(brokers, "default", [], {**SASL, "bootstrap_timeout_ms": 2000})
