"""Produce. Both systems announce the versions 0 to 2, for the sake of old versions of librdkafka, but refuse them."""

import random

from kafka.record.legacy_records import LegacyRecordBatchBuilder

from fixtures import until
from fixtures.raw.batches import BASE_TIME, CONTROL, HOUR_MS, LOG_APPEND_TIME, TRANSACTIONAL, Record, batch

from ..logs import LATEST, compare_log, create_filled_topic, delete_records, list_offsets_request, produce_request
from ..registry import case

DEFAULT_MAX_MESSAGE_BYTES = 1_048_588


def produce(run, label, records, **options):
    run.compare(label, **produce_request(run.topic, records, **options))


def legacy_batch():
    builder = LegacyRecordBatchBuilder(magic=1, compression_type=0, batch_size=1000)
    builder.append(0, BASE_TIME, b"key", b"value")
    return bytes(builder.build())


def batch_of_size(size):
    overhead = len(batch(Record(bytes(size)))) - size
    return batch(Record(bytes(size - overhead)))


def produce_separately(run, batches, settings=None):
    """Writes each batch to a partition of its own, so that one difference does not shift the offsets of the others."""
    run.create_topic(len(batches), settings)
    for partition, (label, records) in enumerate(batches.items()):
        produce(run, label, records, partition=partition)


@case("Produce", last_version=2)
def obsolete_versions(run):
    run.create_topic()
    produce(run, "format 1", legacy_batch())
    compare_log(run)


@case("Produce", first_version=3, short=True)
def records(run):
    run.create_topic()
    produce(run, "acks=1", batch(), acks=1)
    produce(run, "null and empty", batch(Record(None, None), Record(b"", b"")))
    produce(run, "headers", batch(Record(headers=[("a", b"1"), ("a", None), ("", b""), ("ü", b"\xff")])))
    produce(run, "no timestamp", batch(Record(timestamp=-1)))
    for codec in ("gzip", "snappy", "lz4"):
        produce(run, codec, batch(Record(bytes(500)), Record(), codec=codec))
    compare_log(run)

    produce(run, "zstd", batch(Record(bytes(500)), codec="zstd"))


@case("Produce", first_version=3, short=True)
def destinations(run):
    create_filled_topic(run)
    delete_records(run, 3)

    partitions = [{"index": index, "records": batch()} for index in (0, 1, 2, -1)]
    topics = [{"name": name, "partition_data": partitions} for name in (run.topic, run.missing)]
    run.compare("known and unknown", acks=-1, topic_data=topics)
    run.compare("invalid name", **produce_request("a b", batch()))
    produce(run, "acks=2", batch(), acks=2)
    run.compare("follower", run.system.follower, **produce_request(run.topic, batch()))


@case("Produce", first_version=3)
def without_acknowledgement(run):
    def end_offset():
        response = run.system.call("ListOffsets", **list_offsets_request(run.topic, LATEST))
        return response["topics"][0]["partitions"][0]["offset"]

    run.create_topic()
    with run.send(**produce_request(run.topic, batch(), acks=0)).connection:
        until("the record is written", lambda: end_offset() == 1)
    compare_log(run)

    run.compare("unknown topic", **produce_request(run.missing, batch(), acks=0))


@case("Produce", first_version=3)
def invalid_batches(run):
    batches = {
        "wrong checksum": batch(crc=1),
        "no bytes": b"",
        "truncated": batch()[:-3],
        "two batches": batch() + batch(),
        "format 1": legacy_batch(),
        "format 3": batch(magic=3),
        "count of 0": batch(records_count=0),
        "count too high": batch(records_count=2, last_offset_delta=1),
        "count too low": batch(Record(), Record(), records_count=1, last_offset_delta=0),
        "wrong last offset": batch(last_offset_delta=5),
        "base offset": batch(base_offset=5),
        "control batch": batch(attributes=CONTROL),
        "negative sequence": batch(producer_id=1, producer_epoch=0),
        "transactional": batch(attributes=TRANSACTIONAL, producer_id=1, producer_epoch=0, base_sequence=0),
    }
    produce_separately(run, batches)


@case("Produce", first_version=7, short=True)
def large_batches(run):
    noise = random.Random(0).randbytes(9_000_000)
    batches = {
        "at the limit": batch_of_size(DEFAULT_MAX_MESSAGE_BYTES),
        "above the limit": batch_of_size(DEFAULT_MAX_MESSAGE_BYTES + 1),
        "record of 2 MB": batch_of_size(2_000_000),
        "record of 2 MB before zstd": batch(Record(bytes(2_000_000)), codec="zstd"),
        "5 MB before zstd": batch(*[Record(bytes(500_000))] * 10, codec="zstd"),
        "70,000 records": batch(*[Record()] * 70_000, codec="zstd"),
        "9 MB of zstd": batch(Record(noise + bytes(100_000)), codec="zstd"),
        "9 MB before zstd": batch(*[Record(bytes(900_000))] * 10, codec="zstd"),
    }
    produce_separately(run, batches)


@case("Produce", first_version=3)
def max_message_bytes(run):
    batches = {
        "at the limit": batch_of_size(1000),
        "above the limit": batch_of_size(1001),
        "small records": batch(*[Record()] * 100),
        "compressed": batch(Record(bytes(5000)), codec="gzip"),
    }
    produce_separately(run, batches, {"max.message.bytes": "1000"})


@case("Produce", first_version=3)
def create_time(run):
    run.create_topic()
    produce(run, "wrong maximum", batch(Record(), Record(timestamp=BASE_TIME + 5), max_timestamp=BASE_TIME))
    compare_log(run)

    produce(run, "claims the append time", batch(attributes=LOG_APPEND_TIME))
    produce(run, "tomorrow", batch(Record(timestamp=BASE_TIME + 24 * HOUR_MS)))


@case("Produce", first_version=3)
def timestamp_limits(run):
    batches = {f"{hours} hours": batch(Record(timestamp=BASE_TIME + hours * HOUR_MS)) for hours in (-24, 0, 24)}
    limits = {f"message.timestamp.{side}.max.ms": str(12 * HOUR_MS) for side in ("before", "after")}
    produce_separately(run, batches, limits)


@case("Produce", first_version=3)
def log_append_time(run):
    run.create_topic(settings={"message.timestamp.type": "LogAppendTime"})
    produce(run, "plain", batch(Record(), Record()))
    produce(run, "compressed", batch(Record(bytes(500)), codec="gzip"))
    compare_log(run)


@case("Produce", first_version=3, short=True)
def compacted_topic(run):
    batches = {
        "no key in one record": batch(Record(), Record(key=None), Record()),
        "no key in two records": batch(Record(key=None), Record(key=None)),
        "no key, compressed": batch(Record(bytes(500), key=None), codec="gzip"),
        "empty key": batch(Record(key=b"")),
        "tombstone": batch(Record(value=None)),
    }
    produce_separately(run, batches, {"cleanup.policy": "compact"})
    compare_log(run)


@case("Produce", first_version=3, short=True)
def idempotence(run):
    run.create_topic(partitions=2)
    producer_id = run.system.call("InitProducerId", transactional_id=None)["producer_id"]

    def pair(sequence, epoch=0):
        return batch(Record(), Record(), producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence)

    for sequence in range(0, 12, 2):
        produce(run, f"sequence {sequence}", pair(sequence))
    produce(run, "last batch again", pair(10))
    produce(run, "fifth last batch again", pair(2))
    produce(run, "sixth last batch again", pair(0))
    produce(run, "overlap", pair(11))
    produce(run, "gap", pair(13))
    produce(run, "new epoch with the next sequence", pair(12, epoch=1))
    produce(run, "new epoch", pair(0, epoch=1))
    produce(run, "old epoch", pair(12))
    compare_log(run)

    produce(run, "gap in an empty partition", pair(5, epoch=1), partition=1)


@case("InitProducerId", short=True)
def producer_ids(run):
    first = run.compare("first", transactional_id=None)
    run.compare("second", transactional_id=None)
    run.compare("with an id", transactional_id=None, producer_id=first["producer_id"], producer_epoch=0)
    run.compare("id without epoch", transactional_id=None, producer_id=first["producer_id"])
    run.compare("empty transactional id", transactional_id="", transaction_timeout_ms=1000)
