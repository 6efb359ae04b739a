"""The commands `produce` and `consume` of ../fixtures/apps/drivers.py, with a login and without compression.

An additional first argument names kcat or one of the three Python libraries.
"""

import asyncio
import contextlib
import json
import logging
import os
import signal
import ssl
import subprocess
import sys
import threading

library, brokers, command, topic, group = sys.argv[1:]
terminated = threading.Event()

LIBRDKAFKA_SETTINGS = {
    "bootstrap.servers": brokers,
    "security.protocol": "SASL_SSL",
    "ssl.ca.location": os.environ["LOGIN_CA_FILE"],
    "sasl.mechanism": os.environ["LOGIN_MECHANISM"],
    "sasl.username": os.environ["LOGIN_USER"],
    "sasl.password": os.environ["LOGIN_PASSWORD"],
}
PYTHON_SETTINGS = {
    "bootstrap_servers": brokers.split(","),
    "security_protocol": "SASL_SSL",
    "ssl_context": ssl.create_default_context(cafile=os.environ["LOGIN_CA_FILE"]),
    "sasl_mechanism": os.environ["LOGIN_MECHANISM"],
    "sasl_plain_username": os.environ["LOGIN_USER"],
    "sasl_plain_password": os.environ["LOGIN_PASSWORD"],
}
PYTHON_CONSUMER_SETTINGS = PYTHON_SETTINGS | {"group_id": group, "auto_offset_reset": "earliest"}
# Without -E, kcat exits as soon as it has no connection.
KCAT = ["kcat", "-E", *(f"-X{name}={value}" for name, value in LIBRDKAFKA_SETTINGS.items())]


def batches():
    """Yields the keys and values of each input line. They count as acknowledged when the caller asks for more."""
    for line in sys.stdin:
        records = json.loads(line)
        yield [{name: text.encode() for name, text in record.items()} for record in records]
        print(len(records), flush=True)


def print_record(partition: int, offset: int, key: bytes, value: bytes) -> None:
    record = {"partition": partition, "offset": offset, "key": key.decode(), "value": value.decode()}
    print(json.dumps(record), flush=True)


class Kcat:
    def produce(self) -> None:
        for records in batches():
            lines = b"".join(b"%s:%s\n" % (record["key"], record["value"]) for record in records)
            subprocess.run([*KCAT, "-P", "-K:", "-t", topic, "-Xmessage.timeout.ms=60000"], input=lines, check=True)

    def consume(self) -> None:
        line = '{"partition": %p, "offset": %o, "key": "%k", "value": "%s"}\n'
        os.execvp("kcat", [*KCAT, "-u", "-f", line, "-Xauto.offset.reset=earliest", "-G", group, topic])


class Confluent:
    def produce(self) -> None:
        from confluent_kafka import Producer

        errors = []
        producer = Producer(LIBRDKAFKA_SETTINGS)
        for records in batches():
            for record in records:
                producer.produce(topic, **record, on_delivery=lambda error, _: errors.append(error))
            producer.flush()
            assert not any(errors), errors

    def consume(self) -> None:
        from confluent_kafka import Consumer

        settings = LIBRDKAFKA_SETTINGS | {"group.id": group, "auto.offset.reset": "earliest"}
        with contextlib.closing(Consumer(settings)) as consumer:
            consumer.subscribe([topic])
            while not terminated.is_set():
                for message in consumer.consume(100, timeout=0.1):
                    if message.error():
                        logging.error(message.error())
                    else:
                        print_record(message.partition(), message.offset(), message.key(), message.value())


class KafkaPython:
    def produce(self) -> None:
        from kafka import KafkaProducer

        with contextlib.closing(KafkaProducer(**PYTHON_SETTINGS)) as producer:
            for records in batches():
                results = [producer.send(topic, **record) for record in records]
                for result in results:
                    result.get()

    def consume(self) -> None:
        from kafka import KafkaConsumer
        from kafka.errors import KafkaConnectionError

        with contextlib.closing(KafkaConsumer(topic, **PYTHON_CONSUMER_SETTINGS)) as consumer:
            while not terminated.is_set():
                try:
                    # This client loses the response to a join that comes between two polls, so a poll outlasts a join.
                    polled = consumer.poll(8000)
                except KafkaConnectionError as error:
                    # It does not repeat a search for the coordinator whose connection has broken.
                    logging.error("polling again after: %s", error)
                    continue
                for records in polled.values():
                    for record in records:
                        print_record(record.partition, record.offset, record.key, record.value)


class Aiokafka:
    def produce(self) -> None:
        asyncio.run(self._produce())

    def consume(self) -> None:
        asyncio.run(self._consume())

    async def _produce(self) -> None:
        from aiokafka import AIOKafkaProducer

        async with AIOKafkaProducer(**PYTHON_SETTINGS) as producer:
            for records in batches():
                results = [await producer.send(topic, **record) for record in records]
                await asyncio.gather(*results)

    async def _consume(self) -> None:
        from aiokafka import AIOKafkaConsumer

        async with AIOKafkaConsumer(topic, **PYTHON_CONSUMER_SETTINGS) as consumer:
            while not terminated.is_set():
                for records in (await consumer.getmany(timeout_ms=100)).values():
                    for record in records:
                        print_record(record.partition, record.offset, record.key, record.value)


DRIVERS = {"kcat": Kcat(), "confluent-kafka": Confluent(), "kafka-python": KafkaPython(), "aiokafka": Aiokafka()}

logging.basicConfig()
signal.signal(signal.SIGTERM, lambda *_: terminated.set())
getattr(DRIVERS[library], command)()
