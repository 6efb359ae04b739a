"""Produce, Fetch and ListOffsets with the records of transactions."""

from fixtures.raw.batches import BASE_TIME, CONTROL, TRANSACTIONAL, Record, batch
from fixtures.raw.fields import position
from fixtures.raw.protocol import TIMEOUT_MS

from ..isolation import LEVELS, READ_COMMITTED, compare_values, delivered_values
from ..logs import LATEST, MAX_TIMESTAMP, append, fetch_request, list_offsets_request
from ..registry import case
from ..transactions import Producer, replaced_producer


def open_transaction_between_plain_records(run):
    run.create_topic()
    producer = Producer(run)
    append(run, batch(Record(b"before")))
    producer.write(b"open")
    append(run, batch(Record(b"after", timestamp=BASE_TIME + 1)))
    return producer


@case("Produce", first_version=3, short=True)
def misuse_of_transactions(run):
    run.create_topic()
    producer = Producer(run)
    run.compare("outside a transaction", **producer.produce_request(b"outside"))

    producer.write(b"valid")
    run.compare("again", **producer.produce_request(b"valid", base_sequence=0))
    run.compare("gap", **producer.produce_request(b"gap", base_sequence=2))
    run.compare("control batch", **producer.produce_request(b"control", attributes=TRANSACTIONAL | CONTROL))
    run.compare("without the transactional bit", **producer.produce_request(b"plain", attributes=0))
    run.compare("unknown producer", **producer.produce_request(b"unknown", producer_id=1 << 40, base_sequence=0))
    run.compare("replaced producer", **replaced_producer(run).produce_request(b"replaced"))

    producer.commit()
    run.compare("after the commit", **producer.produce_request(b"late"))
    compare_values(run)


@case("Produce", first_version=3)
def old_epoch_in_a_transaction(run):
    run.create_topic()
    old = Producer(run)
    old.write(b"old")
    new = Producer(run)
    run.compare("before the successor writes", **old.produce_request(b"fenced"))

    new.write(b"new")
    run.compare("after the successor has written", **old.produce_request(b"fenced"))
    new.commit()
    compare_values(run)


@case("Produce", first_version=3)
def partition_outside_the_transaction(run):
    run.create_topic(partitions=2)
    producer = Producer(run)
    producer.add_partition()
    run.compare("partition that was not added", **producer.produce_request(b"other", partition=1))


@case("Fetch", short=True)
def open_transaction(run):
    open_transaction_between_plain_records(run)
    for name, level in LEVELS.items():
        for offset in range(5):
            run.compare(f"{name} from {offset}", **fetch_request(run, position(offset)), isolation_level=level)


@case("Fetch", short=True)
def markers(run):
    run.create_topic(partitions=2)
    producer = Producer(run)
    producer.write(b"committed")
    producer.commit()
    producer.write(b"aborted", partition=1)
    producer.abort()

    for name, level in LEVELS.items():
        run.compare(f"commit, {name}", **fetch_request(run, position()), isolation_level=level)
        run.compare(f"abort, {name}", **fetch_request(run, position(partition=1)), isolation_level=level)


@case("Fetch", short=True)
def interleaved_transactions(run):
    def read(label):
        for name, level in LEVELS.items():
            response = run.send(**fetch_request(run, position()), isolation_level=level).response()
            run.observe(f"{label}, {name}", delivered_values(response))

    run.create_topic()
    first = Producer(run, "first")
    second = Producer(run, "second")
    first.write(b"first 1")
    second.write(b"second 1")
    append(run, batch(Record(b"plain")))
    first.write(b"first 2")

    first.abort()
    read("the first aborts")
    first.write(b"first 3")
    second.write(b"second 2")
    second.commit()
    read("the second commits")
    first.commit()
    read("the first commits")


@case("Fetch")
def waiting_for_a_commit(run):
    producer = open_transaction_between_plain_records(run)
    request = fetch_request(run, position(1))
    pending = run.send(**request, isolation_level=READ_COMMITTED, min_bytes=1, max_wait_ms=TIMEOUT_MS // 2)
    producer.write(b"second")
    run.observe("answered before the commit", pending.is_answered())

    producer.commit()
    run.observe("values", delivered_values(pending.response()))


@case("ListOffsets", first_version=2, short=True)
def stable_end(run):
    def look_up(label, timestamp):
        for name, level in LEVELS.items():
            run.compare(f"{label}, {name}", **list_offsets_request(run.topic, timestamp), isolation_level=level)

    producer = open_transaction_between_plain_records(run)
    look_up("latest", LATEST)
    look_up("time before the transaction", BASE_TIME)
    look_up("time after its start", BASE_TIME + 1)
    look_up("maximum time", MAX_TIMESTAMP)

    producer.abort()
    look_up("after a marker", LATEST)
