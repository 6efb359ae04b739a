"""The modest application of `ci/bench neighbours`, which uses librdkafka."""

import json
import statistics
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

TOPIC = "modest"
# Large enough to need a reservation of request memory.
RECORD = bytes(20_000)
RECORDS_PER_S = 100
TIMEOUT_SECONDS = 15


class ModestApplication:
    """`errors` collects all that librdkafka reports, and the requests that it had to repeat."""

    def __init__(self, settings: dict):
        self.errors = []
        self.settings = settings | {"error_cb": self.errors.append}
        self.producer_settings = self.settings | {
            "enable.idempotence": True,
            "linger.ms": 0,
            "message.timeout.ms": TIMEOUT_SECONDS * 1000,
            "statistics.interval.ms": 200,
            "stats_cb": self._note_statistics,
        }
        self.producer = Producer(self.producer_settings)
        self.transactional = Producer(self.settings | {"transactional.id": "modest"})
        self.transactional.init_transactions(TIMEOUT_SECONDS)
        self.retries = 0

    def _note_statistics(self, text: str) -> None:
        retries = sum(broker["txretries"] for broker in json.loads(text)["brokers"].values())
        self.retries = max(self.retries, retries)

    def error_count(self) -> int:
        return len(self.errors) + self.retries

    def p99_ms(self, seconds: float) -> float:
        """Writes at a fixed rate, however long the acknowledgements take."""
        latencies = []

        def note_delivery(error, message) -> None:
            if error:
                self.errors.append(error)
            latencies.append(TIMEOUT_SECONDS if error else message.latency())

        started = time.monotonic()
        for number in range(int(seconds * RECORDS_PER_S)):
            # A latency ends when its callback runs, so the wait must serve callbacks.
            while (seconds_left := started + number / RECORDS_PER_S - time.monotonic()) > 0:
                self.producer.poll(max(seconds_left, 0.001))
            self.producer.produce(TOPIC, RECORD, partition=0, on_delivery=note_delivery)
        self.producer.flush()
        return statistics.quantiles(latencies, n=100)[-1] * 1000

    def do_everything_once(self, group: str) -> None:
        """Commits a transaction with the old transactional id, and starts a new producer and a new group."""
        try:
            self.transactional.begin_transaction()
            self.transactional.produce(TOPIC, RECORD, partition=0)
            self.transactional.commit_transaction(TIMEOUT_SECONDS)
            self._write_with_new_producer()
            self._read_with_new_group(group)
        except KafkaException as error:
            self.errors.append(error)

    def _write_with_new_producer(self) -> None:
        producer = Producer(self.producer_settings)
        producer.produce(TOPIC, RECORD, partition=0, on_delivery=lambda error, _: error and self.errors.append(error))
        producer.flush()

    def _read_with_new_group(self, group: str) -> None:
        consumer = Consumer(self.settings | {"group.id": group, "auto.offset.reset": "earliest"})
        consumer.subscribe([TOPIC])
        message = consumer.poll(TIMEOUT_SECONDS)
        if message is None or message.error():
            self.errors.append(message.error() if message else "a new consumer has received nothing")
        else:
            consumer.commit(offsets=[TopicPartition(TOPIC, 0, message.offset() + 1)], asynchronous=False)
        consumer.close()

    def close(self) -> None:
        self.producer.close()
        self.transactional.close()
