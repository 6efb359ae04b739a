"""What seedlog lacks fails within seconds, with an error that names it."""

import time
import unittest

import client_aiokafka
import client_confluent
import client_python
from clients import with_each_client
from common import SECONDS_MAX, Record, cluster, new_topic


class Refusals(unittest.TestCase):
    def assert_refused(self, pattern: str, call, *arguments):
        """A client that tries until its own limit has not understood the refusal."""
        end = time.monotonic() + SECONDS_MAX
        with self.assertRaises(Exception) as raised:
            call(cluster().brokers, *arguments)
        self.assertRegex(repr(raised.exception), pattern)
        self.assertLess(time.monotonic(), end)

    @with_each_client
    def test_transactions_are_refused(self, client):
        self.assert_refused("seedlog has no transactions|TransactionalIdAuthorizationFailed", client.begin_transactions)

    def test_sasl_is_refused(self):
        self.assert_refused("seedlog has no SASL", client_confluent.log_in)
        # These two clients only log the reason.
        for client in client_python, client_aiokafka:
            with self.subTest(client.__name__), self.assertLogs(level="ERROR") as logs:
                self.assert_refused("Unable to bootstrap", client.log_in)
                self.assertIn("UnsupportedSaslMechanism", str(logs.output))

    @with_each_client
    def test_a_record_that_is_too_large_after_decompression_is_refused(self, client):
        limit = {"message.max.bytes" if client is client_confluent else "max_request_size": 4 << 20}
        arguments = new_topic(), [Record(value=bytes(2 << 20))], client.compressed("zstd") | limit
        self.assert_refused("MSG_SIZE_TOO_LARGE|MessageSizeTooLarge", client.write, *arguments)
