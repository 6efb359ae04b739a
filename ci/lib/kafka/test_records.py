"""A record is the same through Kafka's protocol, gRPC and HTTP, with each codec."""

import unittest

import client_aiokafka
import client_confluent
import client_seedlog
from clients import CLIENTS, with_each_client
from common import CODECS, Record, cluster, described, new_name, new_topic, stored_codecs

# A client sends a batch uncompressed if that is shorter. With this header, each record shrinks.
FILLER = ("filler", b"x" * 2000)
RECORDS = [
    record._replace(headers=(*record.headers, FILLER))
    for record in [
        Record(None, b"no key"),
        Record(b"", b"empty key"),
        Record(b"no value", None),
        Record(b"empty value", b""),
        Record(b"\x00\xff", bytes(range(256))),
        Record(headers=(("same", b"1"), ("other", b""), ("same", b"2"), ("same", b"1"), ("größe", b"\xff"))),
        Record(timestamp_ms=1),
        Record(timestamp_ms=4_000_000_000_000),
        # Several blocks of snappy and of lz4.
        Record(value=b"large" * 30_000),
    ]
]


class Records(unittest.TestCase):
    def assert_stored(self, topic: str, codec: str):
        self.assertEqual(stored_codecs(topic), {codec})
        kept_bytes = described(topic)["partitions"][0]["bytes"]
        self.assertEqual(kept_bytes < 50_000, codec != "none", kept_bytes)

    @with_each_client
    def test_a_client_with_default_settings_creates_a_topic_writes_and_reads(self, client):
        topic, records = new_name(), [Record(value=b"%d" % number) for number in range(2000)]
        self.assertEqual(client.write(cluster().brokers, topic, records), list(range(2000)))
        self.assertEqual(client.read(cluster().brokers, topic, 2000), dict(enumerate(records)))

    @with_each_client
    def test_grpc_and_http_read_what_a_client_writes_with_each_codec(self, client):
        for codec in CODECS:
            with self.subTest(codec):
                topic, settings = new_topic(), {} if codec == "none" else client.compressed(codec)
                self.assertEqual(client.write(cluster().brokers, topic, RECORDS, settings), list(range(len(RECORDS))))
                self.assert_stored(topic, codec)
                self.assertEqual(client_seedlog.read_grpc(topic), dict(enumerate(RECORDS)))
                self.assertEqual(client_seedlog.read_http(topic), dict(enumerate(RECORDS)))

    def test_each_client_reads_what_grpc_http_and_the_clients_write_with_each_codec(self):
        topic = new_topic()
        client_seedlog.write_http(topic, RECORDS)
        for codec in CODECS:
            client_seedlog.write_grpc(topic, RECORDS, codec)
        self.assertEqual(stored_codecs(topic), set(CODECS))
        for client in CLIENTS.values():
            for codec in CODECS[1:]:
                client.write(cluster().brokers, topic, RECORDS, client.compressed(codec))
        written = RECORDS * (1 + len(CODECS) + len(CLIENTS) * len(CODECS[1:]))
        for name, client in CLIENTS.items():
            with self.subTest(name):
                self.assertEqual(client.read(cluster().brokers, topic, len(written)), dict(enumerate(written)))

    def test_a_null_value_of_a_header_stays_null_for_kafka_and_is_empty_elsewhere(self):
        topic, record = new_topic(), Record(None, None, (("null", None),))
        client_confluent.write(cluster().brokers, topic, [record])
        self.assertEqual(client_aiokafka.read(cluster().brokers, topic, 1), {0: record})
        for read in client_seedlog.read_grpc, client_seedlog.read_http:
            self.assertEqual(read(topic), {0: record._replace(headers=(("null", b""),))})

    def test_idempotent_producers_and_those_without_acknowledgements_write(self):
        topic, records = new_topic(), [Record(value=b"%d" % number) for number in range(300)]
        client_confluent.write(cluster().brokers, topic, records[:100], {"enable.idempotence": True})
        client_aiokafka.write(cluster().brokers, topic, records[100:200], {"enable_idempotence": True})
        client_confluent.write(cluster().brokers, topic, records[200:], {"acks": 0})
        self.assertEqual(client_confluent.read(cluster().brokers, topic, 300), dict(enumerate(records)))

    def test_a_time_finds_the_first_record_that_is_not_earlier(self):
        topic = new_topic()
        for codec, times_ms in ("none", [1000, 3000, 2000]), ("zstd", [2500, 5000, 4000]):
            client_seedlog.write_grpc(topic, [Record(headers=(FILLER,), timestamp_ms=it) for it in times_ms], codec)
        wanted = {0: 0, 1000: 0, 1001: 1, 2000: 1, 3001: 4, 5000: 4, 5001: None}
        for name, client in CLIENTS.items():
            with self.subTest(name):
                self.assertEqual(client.offsets_at(cluster().brokers, topic, list(wanted)), list(wanted.values()))
