"""A record is the same through Kafka's protocol, gRPC and HTTP, with each codec."""

import pytest

from fixtures.libraries import aio, confluent, kafka_python, native
from fixtures.libraries.common import Record
from fixtures.topics import CODECS, create_topic, describe_topic, stored_codecs, unique_name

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


WRITERS = [confluent, kafka_python, aio]


def numbered_records(count: int) -> list[Record]:
    return [Record(value=b"%d" % number) for number in range(count)]


@pytest.fixture(scope="module")
def mixed_topic(cluster) -> str:
    """A topic with a copy of RECORDS from each protocol, library and codec."""
    topic = create_topic(cluster)
    native.write_http(cluster, topic, RECORDS)
    for codec in CODECS:
        native.write_grpc(cluster, topic, RECORDS, codec)
    assert stored_codecs(cluster, topic) == set(CODECS)

    for writer in WRITERS:
        for codec in CODECS[1:]:
            writer.write(cluster.brokers, topic, RECORDS, writer.compressed(codec))
    return topic


def test_a_client_with_default_settings_creates_a_topic_writes_and_reads(cluster, client):
    topic = unique_name()
    records = numbered_records(2000)

    assert client.write(cluster.brokers, topic, records) == list(range(2000))
    assert client.read(cluster.brokers, topic, 2000) == dict(enumerate(records))


@pytest.mark.parametrize("codec", CODECS)
def test_grpc_and_http_read_what_a_client_writes(cluster, topic, client, codec):
    settings = {} if codec == "none" else client.compressed(codec)
    assert client.write(cluster.brokers, topic, RECORDS, settings) == list(range(len(RECORDS)))

    assert stored_codecs(cluster, topic) == {codec}
    stored_bytes = describe_topic(cluster, topic)["partitions"][0]["bytes"]
    assert (stored_bytes < 50_000) == (codec != "none")

    assert native.read_grpc(cluster, topic) == dict(enumerate(RECORDS))
    assert native.read_http(cluster, topic) == dict(enumerate(RECORDS))


def test_a_client_reads_what_grpc_http_and_all_clients_write(cluster, mixed_topic, client):
    written = RECORDS * (1 + len(CODECS) + len(WRITERS) * len(CODECS[1:]))
    assert client.read(cluster.brokers, mixed_topic, len(written)) == dict(enumerate(written))


def test_a_null_header_value_stays_null_for_kafka_and_is_empty_elsewhere(cluster, topic):
    record = Record(None, None, (("null", None),))
    confluent.write(cluster.brokers, topic, [record])

    assert aio.read(cluster.brokers, topic, 1) == {0: record}
    for read in native.read_grpc, native.read_http:
        assert read(cluster, topic) == {0: record._replace(headers=(("null", b""),))}


def test_idempotent_producers_and_those_without_acknowledgements_write(cluster, topic):
    records = numbered_records(300)
    confluent.write(cluster.brokers, topic, records[:100], {"enable.idempotence": True})
    aio.write(cluster.brokers, topic, records[100:200], {"enable_idempotence": True})
    confluent.write(cluster.brokers, topic, records[200:], {"acks": 0})

    assert confluent.read(cluster.brokers, topic, 300) == dict(enumerate(records))


def test_a_timestamp_finds_the_first_record_that_is_not_earlier(cluster, topic, client):
    for codec, times_ms in {"none": [1000, 3000, 2000], "zstd": [2500, 5000, 4000]}.items():
        records = [Record(headers=(FILLER,), timestamp_ms=time_ms) for time_ms in times_ms]
        native.write_grpc(cluster, topic, records, codec)

    expected = {0: 0, 1000: 0, 1001: 1, 2000: 1, 3001: 4, 5000: 4, 5001: None}
    assert client.offsets_at(cluster.brokers, topic, list(expected)) == list(expected.values())
