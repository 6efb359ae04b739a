"""A user's first test, which ci/steps/wheel runs with the log of pip."""

from pathlib import Path

from confluent_kafka import Consumer, Producer


def test_a_log_file_comes_back(seedlog_broker):
    lines = Path("pip.log").read_bytes().splitlines()
    producer = Producer({"bootstrap.servers": seedlog_broker.bootstrap_servers})
    producer.produce_batch("log", [{"value": line} for line in lines])
    assert lines and producer.flush(60) == 0
    settings = {"bootstrap.servers": seedlog_broker.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
    with Consumer(settings) as consumer:
        consumer.subscribe(["log"])
        assert [record.value() for record in consumer.consume(len(lines), 60)] == lines
