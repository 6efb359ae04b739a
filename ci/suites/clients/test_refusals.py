"""What a node does not offer fails promptly, with an error that names it."""

import pytest

from clients.refusal import refused
from fixtures.libraries import aio, confluent, kafka_python
from fixtures.libraries.common import Record


def test_sasl_without_passwords_is_refused_with_the_reason_in_the_error(cluster):
    with refused("setting passwords is off"):
        confluent.log_in(cluster.brokers)


@pytest.mark.parametrize("client", [kafka_python, aio], ids=["kafka-python", "aiokafka"])
def test_sasl_without_passwords_is_refused_with_the_reason_in_the_client_log(cluster, client, caplog):
    with caplog.at_level("ERROR"), refused("Unable to bootstrap"):
        client.log_in(cluster.brokers)
    assert "UnsupportedSaslMechanism" in caplog.text


def test_a_record_that_is_too_large_after_decompression_is_refused(cluster, topic, client):
    limit = {"message.max.bytes" if client is confluent else "max_request_size": 16 << 20}
    with refused("MSG_SIZE_TOO_LARGE|MessageSizeTooLarge"):
        client.write(cluster.brokers, topic, [Record(value=bytes(7 << 20))], client.compressed("zstd") | limit)
