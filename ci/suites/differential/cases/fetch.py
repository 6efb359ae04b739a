"""Fetch."""

from fixtures.raw.batches import Record, batch
from fixtures.raw.fields import position
from fixtures.raw.protocol import TIMEOUT_MS

from ..logs import UNKNOWN_TOPIC_ID, append, create_filled_topic, delete_records, delete_topic, fetch_request
from ..registry import case


def fetch(run, label, *positions, **fields):
    run.compare(label, **fetch_request(run, *positions), **fields)


@case("Fetch", short=True)
def offsets(run):
    create_filled_topic(run)
    for offset in (0, 3, 6, 7, -1):
        fetch(run, f"offset {offset}", position(offset))
    fetch(run, "empty partition", position(partition=1))
    fetch(run, "read committed", position(4), isolation_level=1)

    delete_records(run, 3)
    fetch(run, "before the start", position(2))
    fetch(run, "at the start", position(3))


@case("Fetch", short=True)
def sources(run):
    create_filled_topic(run)
    fetch(run, "unknown partitions", position(4), position(partition=2), position(partition=-1))
    run.compare("no topics", topics=[])

    unknown = {"topic": run.missing, "topic_id": UNKNOWN_TOPIC_ID, "partitions": [position()]}
    run.compare("unknown topic", topics=[unknown])

    request = fetch_request(run, position())
    delete_topic(run)
    run.compare("deleted topic", **request)
    run.create_topic()
    run.compare("recreated topic", **request)
    fetch(run, "follower", position(), node=run.system.follower)


@case("Fetch")
def size_limits(run):
    run.create_topic(partitions=2)
    for partition in (0, 0, 0, 1):
        append(run, batch(), partition)

    size = len(batch())
    for limit in (0, 1, 2 * size - 1, 2 * size):
        positions = [position(partition=partition, partition_max_bytes=limit) for partition in (0, 1)]
        fetch(run, f"{limit} bytes per partition", *positions)
        fetch(run, f"{limit} bytes in all", position(), position(partition=1), max_bytes=limit)


@case("Fetch")
def waiting(run):
    run.create_topic()
    fetch(run, "nothing arrives", position(), min_bytes=1, max_wait_ms=50)

    pending = run.send(**fetch_request(run, position()), min_bytes=1, max_wait_ms=TIMEOUT_MS)
    append(run, batch())
    run.observe("a record arrives", pending.response())

    fetch(run, "too little arrives", position(), min_bytes=10_000, max_wait_ms=50)


@case("Fetch")
def zstd(run):
    run.create_topic()
    append(run, batch(Record(bytes(500)), codec="zstd"))
    fetch(run, "batch", position())


@case("Fetch", first_version=7)
def sessions(run):
    run.create_topic()
    fetch(run, "unknown session", position(), session_id=123, session_epoch=1)
    fetch(run, "close an unknown session", position(), session_id=123, session_epoch=-1)
    fetch(run, "new session", position(), session_epoch=0)


@case("Fetch", first_version=9)
def leader_epochs(run):
    run.create_topic()
    fetch(run, "first epoch", position(current_leader_epoch=0))
    fetch(run, "future epoch", position(current_leader_epoch=5))
