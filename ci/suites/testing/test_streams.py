"""Kafka Streams with exactly-once processing stays exact with all kinds of fault."""

from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from fixtures import until
from fixtures.java import class_path, compile_java, java_command
from fixtures.processes import running
from testing.dev import seedlog_dev

pytestmark = pytest.mark.nightly

WORDS = [f"word-{number}" for number in range(10)]
# Each round waits for its results, so it takes at least two transactions.
ROUNDS = 30


@pytest.mark.parametrize("seed", range(5))
def test_each_record_is_counted_once(seed, tmp_path):
    classes = compile_java(class_path("kafka"), Path(__file__).parent / "Counter.java")
    with (
        seedlog_dev("--nodes=3", "--chaos", f"--seed={seed}", "--topic=words:3", "--topic=counts:1") as dev,
        running(*java_command(classes, "Counter", dev.brokers, tmp_path)) as streams,
    ):
        client = {"bootstrap.servers": dev.brokers, "client.id": "test", "log_level": 0}
        producer = Producer({**client, "enable.idempotence": True})
        consumer = Consumer({**client, "group.id": "test", "enable.auto.commit": False})
        consumer.assign([TopicPartition("counts", 0, OFFSET_BEGINNING)])
        updates = []

        def has_updates(count: int) -> bool:
            assert streams.poll() is None, "Streams has stopped"
            updates.extend(it.value().decode() for it in consumer.consume(100, 0.05) if not it.error())
            return len(updates) >= count

        for round_number in range(1, ROUNDS + 1):
            for word in WORDS:
                producer.produce("words", word, key=word)
            producer.flush()
            until("the counts arrive", lambda: has_updates(round_number * len(WORDS)), seconds=180, interval=0)
        consumer.close()

        print(f"seed {seed}: {dev.injected()}")
        assert len(dev.injected()) >= 4
        assert sorted(updates) == sorted(f"{word} {count}" for word in WORDS for count in range(1, ROUNDS + 1))
