"""Prints batches.txt: the batches that librdkafka and kafka-python encode for the same records, with each codec.

Needs: pip install confluent-kafka kafka-python python-snappy lz4 zstandard
"""

import base64
import socket
import struct

import confluent_kafka
import kafka
from kafka.record.default_records import DefaultRecordBatchBuilder

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
TIME = 1_700_000_000_000
RECORDS = [
    (TIME, b"key", b"value " * 50, [("a", b"1"), ("a", b""), ("é", None)]),
    (TIME + 900, None, b"", []),
    (TIME - 5, b"", None, []),
]


def of_librdkafka(codec):
    """Produces to the mock broker of librdkafka, and reads the batch back with version 4 of Fetch."""
    producer = confluent_kafka.Producer({"test.mock.num.brokers": 1, "compression.type": codec, "linger.ms": 5000})
    (broker,) = producer.list_topics("t").brokers.values()
    for time, key, value, headers in RECORDS:
        producer.produce("t", value, key, partition=0, timestamp=time, headers=headers)
    producer.flush()
    fetch = struct.pack(">hhih iiiib ih1s iiqi", 1, 4, 0, -1, -1, 0, 1, 1 << 20, 0, 1, 1, b"t", 1, 0, 0, 1 << 20)
    with socket.create_connection((broker.host, broker.port)) as connection:
        connection.sendall(struct.pack(">i", len(fetch)) + fetch)
        answer = connection.makefile("rb")
        return answer.read(struct.unpack(">i", answer.read(4))[0])[struct.calcsize(">ii ih1s iihqqii") :]


def of_kafka_python(codec):
    """This client writes snappy in blocks, as the Java client does."""
    builder = DefaultRecordBatchBuilder(2, CODECS.index(codec), False, -1, -1, -1, 1 << 20)
    for offset, record in enumerate(RECORDS):
        builder.append(offset, *record)
    return builder.build()


for client, encode in [
    (f"librdkafka-{confluent_kafka.libversion()[0]}", of_librdkafka),
    (f"kafka-python-{kafka.__version__}", of_kafka_python),
]:
    for codec in CODECS:
        print(client, codec, base64.b64encode(encode(codec)).decode())
