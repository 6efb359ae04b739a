"""What a real client sees of each kind of fault, and logins without TLS."""

import re

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from kafka import KafkaProducer
from kafka.errors import InvalidTimestampError, KafkaConnectionError, NotEnoughReplicasError, NotLeaderForPartitionError

from fixtures import until
from testing.dev import Dev, seedlog_dev

TRIGGERED_ONLY = ["--chaos", "--fault-rate=0", "--topic=orders:4"]


@pytest.fixture
def dev():
    with seedlog_dev(*TRIGGERED_ONLY) as running:
        yield running


def write(dev: Dev, settings: dict | None = None):
    """Writes one record to partition 0. Returns its offset, or the error."""
    results = []
    producer = Producer({"bootstrap.servers": dev.brokers, "message.timeout.ms": 30_000, **(settings or {})})
    producer.produce("orders", "paid", partition=0, on_delivery=lambda error, it: results.append(error or it.offset()))
    producer.flush()
    return results[0]


def subscribe(dev: Dev, protocol: str, **callbacks) -> Consumer:
    settings = {"group.id": "billing", "group.protocol": protocol, "auto.offset.reset": "earliest"}
    consumer = Consumer({"bootstrap.servers": dev.brokers, "enable.auto.commit": False, **settings})
    consumer.subscribe(["orders"], **callbacks)
    return consumer


@pytest.mark.parametrize(
    ("kind", "error", "is_written"),
    [
        ("lost-response", KafkaConnectionError, True),
        ("retriable-error", NotLeaderForPartitionError, False),
        ("disconnect", KafkaConnectionError, False),
        ("overtaken-write", NotEnoughReplicasError, False),
        ("refused-write", InvalidTimestampError, False),
    ],
)
def test_a_failed_write_is_in_the_log_only_if_its_response_was_lost(dev, kind, error, is_written):
    dev.control("POST", f"/faults/{kind}")
    producer = KafkaProducer(bootstrap_servers=dev.brokers, retries=0, enable_idempotence=False)
    with pytest.raises(error):
        producer.send("orders", b"paid", partition=0).get(30)
    producer.close()

    assert write(dev) == int(is_written)
    assert dev.injected() == {kind: 1}


@pytest.mark.parametrize("is_idempotent", [False, True])
@pytest.mark.parametrize("overtaken", [1, 3])
def test_only_an_idempotent_producer_keeps_its_order_when_a_write_is_overtaken(is_idempotent, overtaken):
    with seedlog_dev("--chaos", f"--only-fault=overtaken-write:Produce:{overtaken}:shop", "--topic=orders") as dev:
        settings = {"client.id": "shop", "enable.idempotence": is_idempotent, "batch.num.messages": 1}
        producer = Producer({"bootstrap.servers": dev.brokers, **settings})
        offsets = {}
        for number in range(10):
            producer.produce("orders", str(number), on_delivery=lambda _, it: offsets.update({it.value(): it.offset()}))
        producer.flush()

        assert dev.injected() == {"overtaken-write": 1}
        assert sorted(offsets.values()) == list(range(10))
        assert (sorted(offsets, key=offsets.get) == sorted(offsets)) == is_idempotent


def test_an_outage_outlasts_a_short_delivery_timeout(dev):
    dev.control("POST", "/faults/outage")
    error = write(dev, {"message.timeout.ms": 3000})
    assert error.code() == KafkaError._MSG_TIMED_OUT
    dev.control("DELETE", "/faults")
    assert write(dev) == 0


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_consumer_that_loses_its_partitions_between_automatic_commits_gets_the_record_again(dev, protocol):
    write(dev)
    settings = {"group.id": "billing", "group.protocol": protocol, "auto.offset.reset": "earliest"}
    consumer = Consumer({"bootstrap.servers": dev.brokers, "auto.commit.interval.ms": 600_000, **settings})
    consumer.subscribe(["orders"])
    record = until("a record arrives", lambda: consumer.poll(1))

    dev.control("POST", "/faults/lost-partitions")
    assert until("the record arrives again", lambda: consumer.poll(1)).offset() == record.offset()
    consumer.close()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_an_expired_member_cannot_commit_and_gets_the_record_again(dev, protocol):
    write(dev)
    consumer = subscribe(dev, protocol)
    record = until("a record arrives", lambda: consumer.poll(1))

    dev.control("POST", "/faults/expire-member")
    with pytest.raises(KafkaException) as refused:
        consumer.commit(record, asynchronous=False)
    assert refused.value.args[0].code() == KafkaError.UNKNOWN_MEMBER_ID
    assert until("the record arrives again", lambda: consumer.poll(1)).offset() == record.offset()
    consumer.close()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_rebalance_revokes_partitions_and_gives_them_back(dev, protocol):
    revoked = []
    consumer = subscribe(dev, protocol, on_revoke=lambda _, partitions: revoked.extend(partitions))

    def has_all_partitions():
        consumer.poll(0.1)
        return len(consumer.assignment()) == 4

    until("the consumer has joined", has_all_partitions)
    dev.control("POST", "/faults/rebalance")
    until("the consumer has lost partitions, and has them again", lambda: has_all_partitions() and revoked)
    consumer.close()


def test_a_transaction_that_has_timed_out_cannot_commit(dev):
    producer = Producer({"bootstrap.servers": dev.brokers, "transactional.id": "shop"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("orders", "paid")

    dev.control("POST", "/faults/transaction-timeout")
    with pytest.raises(KafkaException) as refused:
        producer.commit_transaction()
    assert refused.value.args[0].code() == KafkaError._FENCED


def test_writes_continue_through_faults_of_the_leader():
    with seedlog_dev(*TRIGGERED_ONLY, "--nodes=3") as dev:
        for offset, kind in enumerate(["kill-leader", "pause-leader"]):
            dev.control("POST", f"/faults/{kind}")
            assert write(dev, {"enable.idempotence": True}) == offset
        assert dev.control("DELETE", "/faults")["injected"]["pause-leader"] == 1
        killed, paused = re.findall(r"on request: \w+ (node-\d)", dev.log_file.read_text())
        assert killed != paused


@pytest.mark.parametrize("options", [[], ["--chaos", "--fault-rate=0"], ["--nodes=3"]], ids=" ".join)
def test_a_user_logs_in_without_tls(options):
    with seedlog_dev("--topic=orders", "--user=app:se:cret", *options) as dev:
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.username": "app", "sasl.password": "se:cret"}
        for offset, mechanism in enumerate(["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]):
            assert write(dev, {**login, "sasl.mechanism": mechanism}) == offset

        errors = []
        wrong = {**login, "sasl.mechanism": "PLAIN", "sasl.password": "wrong", "error_cb": errors.append}
        stranger = Producer({"bootstrap.servers": dev.brokers, **wrong})
        stranger.produce("orders", "paid")
        until("the login is refused", lambda: stranger.poll(0.1) and errors)
        assert errors[0].code() == KafkaError._AUTHENTICATION
        stranger.purge()
        stranger.close()


def test_with_tls_a_user_may_do_everything():
    with seedlog_dev("--tls", "--kafka-sasl-plaintext", "--user=app:secret", "--topic=orders") as dev:
        login = {"sasl_mechanism": "SCRAM-SHA-512", "sasl_plain_username": "app", "sasl_plain_password": "secret"}
        producer = KafkaProducer(bootstrap_servers=dev.brokers, security_protocol="SASL_PLAINTEXT", **login)
        assert producer.send("orders", b"paid").get(30).offset == 0
        producer.close()
