"""A user's first test, which ci/steps/wheel runs. The log is that of the system's package manager."""

from pathlib import Path

from confluent_kafka import Consumer, Producer


def test_a_log_file_comes_back(seedlog_broker):
    log = next(file for file in map(Path, ["/var/log/dpkg.log", "/var/log/install.log"]) if file.exists())
    lines = log.read_bytes().splitlines()[:50_000]
    producer = Producer({"bootstrap.servers": seedlog_broker.bootstrap_servers})
    producer.produce_batch("log", [{"value": line} for line in lines])
    assert lines and producer.flush(60) == 0
    settings = {"bootstrap.servers": seedlog_broker.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
    consumer = Consumer(settings)
    consumer.subscribe(["log"])
    assert [record.value() for record in consumer.consume(len(lines), 60)] == lines
    consumer.close()
