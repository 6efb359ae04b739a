"""Mutual TLS, and the access control list."""

import unittest

import client_confluent
from clients import with_each_client
from common import RUNNING, SECONDS_MAX, Record
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import Cluster
from test_kcat import kcat

REFUSED = "(?i)authorization.?failed"


class Security(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = RUNNING.enter_context(
            Cluster(1, policy="p, writer, orders, produce\np, reader, orders, consume\n")
        )
        cls.brokers = cls.cluster.brokers
        for name in "writer", "reader":
            cls.cluster.seedlog("certs", "issue", str(cls.cluster.certs), name)
        for topic in "orders", "secret":
            cls.cluster.seedlog("produce", "-t", topic, "-m", "first")

    def tls(self, client, name: str) -> dict:
        return client.tls(*(str(self.cluster.certs / file) for file in ["ca.pem", f"{name}.pem", f"{name}-key.pem"]))

    def kcat_flags(self, name: str) -> list[str]:
        return [f"-X{setting}={value}" for setting, value in self.tls(client_confluent, name).items()]

    def assert_refused(self, call, *arguments):
        with self.assertRaises(Exception) as raised:
            call(*arguments)
        self.assertRegex(repr(raised.exception), REFUSED)

    @with_each_client
    def test_a_certificate_may_do_what_the_policy_allows(self, client):
        record = Record(value=client.__name__.encode())
        [offset] = client.write(self.brokers, "orders", [record], self.tls(client, "writer"))
        self.assertEqual(client.read(self.brokers, "orders", offset + 1, self.tls(client, "reader"))[offset], record)

    @with_each_client
    def test_a_write_without_permission_is_refused(self, client):
        for name, topic in ("reader", "orders"), ("writer", "secret"), ("writer", "new"), ("nobody-client", "orders"):
            with self.subTest(name=name, topic=topic):
                self.assert_refused(client.write, self.brokers, topic, [Record()], self.tls(client, name))

    @with_each_client
    def test_a_read_without_permission_is_refused(self, client):
        self.assert_refused(client.read, self.brokers, "orders", 1, self.tls(client, "writer"))

    def test_a_hidden_topic_and_a_missing_one_get_the_same_refusal(self):
        for name, topic in ("reader", "secret"), ("reader", "missing"), ("nobody-client", "orders"):
            with self.subTest(name=name, topic=topic), self.assertRaisesRegex(RuntimeError, REFUSED):
                kcat("-C", "-t", topic, "-e", *self.kcat_flags(name), brokers=self.brokers)

    def test_a_client_sees_only_its_topics_and_needs_admin_to_change_them(self):
        writer, root = (
            AdminClient({"bootstrap.servers": self.brokers, **self.tls(client_confluent, name)})
            for name in ["writer", "root-client"]
        )
        self.assertEqual(set(writer.list_topics(timeout=SECONDS_MAX).topics), {"orders"})
        self.assert_refused(writer.delete_topics(["orders"])["orders"].result)
        self.assert_refused(writer.create_topics([NewTopic("new")])["new"].result)
        self.assertEqual(set(root.list_topics(timeout=SECONDS_MAX).topics), {"default", "orders", "secret"})

    def test_kcat_needs_a_certificate(self):
        settings = self.kcat_flags("reader")
        self.assertEqual(kcat("-C", "-t", "orders", "-c1", *settings, brokers=self.brokers), b"first\n")
        with self.assertRaisesRegex(RuntimeError, "certificate required"):
            kcat("-C", "-t", "orders", "-c1", *settings[:2], brokers=self.brokers)
