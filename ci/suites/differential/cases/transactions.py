"""The APIs with which a producer begins and ends its transactions."""

from fixtures.raw.fields import add_partitions_request

from ..groups import compare_offsets
from ..isolation import compare_values
from ..registry import case
from ..system import TRANSACTION_KEY
from ..transactions import Producer, expired_producer, init_request, replaced_producer

MINUTE_MS = 60_000


def invalid_identities(run, producer):
    return producer.wrong_identities() | {"replaced producer": replaced_producer(run).identity}


@case("FindCoordinator", first_version=1, short=True)
def transactional_ids(run):
    request = {"key": run.name("writer"), "key_type": TRANSACTION_KEY}
    response = run.compare("leader", **request)
    run.observe("same on a follower", run.send(run.system.follower, **request).response() == response)
    run.compare("empty transactional id", key="", key_type=TRANSACTION_KEY)


@case("InitProducerId", short=True)
def instances(run):
    run.compare("first", **init_request(run))
    run.compare("second", **init_request(run))
    run.compare("other transactional id", **init_request(run, "other"))
    run.compare("follower", run.system.follower, **init_request(run, "third"))


@case("InitProducerId", short=True)
def transaction_timeouts(run):
    for minutes in (-1, 0, 15, 60, 61):
        request = init_request(run, str(minutes), transaction_timeout_ms=minutes * MINUTE_MS)
        run.compare(f"{minutes} minutes", **request)


@case("InitProducerId", short=True)
def fencing(run):
    run.create_topic()
    old = Producer(run)
    old.write(b"old")
    old.send_offset(5)

    run.compare("while a transaction is open", **init_request(run))
    compare_values(run)
    run.compare_effect("offsets", "OffsetFetch", group_id=run.group, topics=None, require_stable=True)
    run.compare_effect("commit", "EndTxn", **old.identity, committed=True)
    run.compare_effect("abort", "EndTxn", **old.identity, committed=False)


@case("InitProducerId", first_version=3, short=True)
def own_epoch(run):
    """A producer raises its epoch after an error, as in KIP-360."""
    producer = Producer(run)
    for label, identity in producer.wrong_identities().items():
        run.compare(label, **init_request(run) | identity)

    run.compare("current epoch", **init_request(run) | producer.identity)
    run.compare("the same again", **init_request(run) | producer.identity)
    Producer(run)
    run.compare("after a new instance", **init_request(run) | producer.identity)


@case("InitProducerId", first_version=3)
def own_epoch_in_a_transaction(run):
    run.create_topic()
    producer = Producer(run)
    producer.write(b"given up")
    run.compare("while a transaction is open", **init_request(run) | producer.identity)
    compare_values(run)

    expired = expired_producer(run)
    run.compare("after the timeout", **init_request(run) | expired.identity)


@case("AddPartitionsToTxn", short=True)
def partitions(run):
    def add(label, identity, topics, node=None):
        run.compare(label, node, **add_partitions_request(identity, topics))

    run.create_topic(partitions=2)
    producer = Producer(run)
    for label, identity in invalid_identities(run, producer).items():
        add(label, identity, {run.topic: [0]})
    add("known and unknown partitions", producer.identity, {run.topic: [0, 2, -1]})
    add("known and unknown topics", producer.identity, {run.topic: [0], run.missing: [0]})
    run.observe("state after the refusals", producer.state())

    add("first", producer.identity, {run.topic: [0]})
    add("old and new", producer.identity, {run.topic: [0, 1]})
    add("no topics", producer.identity, {})
    add("follower", producer.identity, {run.topic: [0]}, run.system.follower)
    run.observe("state", producer.state())


@case("AddOffsetsToTxn", short=True)
def groups(run):
    run.create_topic()
    producer = Producer(run)
    for label, identity in invalid_identities(run, producer).items():
        run.compare(label, **identity, group_id=run.group)
    run.observe("state after the refusals", producer.state())

    run.compare("first", **producer.identity, group_id=run.group)
    run.compare("again", **producer.identity, group_id=run.group)
    run.compare("empty group id", **producer.identity, group_id="")
    run.compare("follower", run.system.follower, **producer.identity, group_id=run.group)
    run.observe("state", producer.state())


@case("EndTxn", short=True)
def outcomes(run):
    def end(label, committed):
        run.compare(label, **producer.identity, committed=committed)
        producer.wait_for_end()

    run.create_topic(partitions=2)
    producer = Producer(run)
    end("commit of nothing", True)
    end("abort of nothing", False)

    for offset, (outcome, committed) in enumerate({"commit": True, "abort": False}.items()):
        producer.write(outcome.encode())
        producer.write(outcome.encode(), partition=1)
        producer.send_offset(offset)
        end(outcome, committed)
        end(f"{outcome} again", committed)
        end(f"the opposite of the {outcome}", not committed)

    compare_values(run)
    compare_values(run, "values of the second partition", partition=1)
    compare_offsets(run)


@case("EndTxn", short=True)
def invalid_producers(run):
    run.create_topic()
    producer = Producer(run)
    producer.write(b"open")
    for label, identity in invalid_identities(run, producer).items():
        run.compare(f"commit, {label}", **identity, committed=True)
        run.compare(f"abort, {label}", **identity, committed=False)

    run.observe("state", producer.state())
    compare_values(run)
    run.compare("follower", run.system.follower, **producer.identity, committed=True)


@case("EndTxn", first_version=3, short=True)
def after_the_timeout(run):
    run.create_topic()
    producer = expired_producer(run)
    run.observe("state", producer.state())
    run.compare("commit", **producer.identity, committed=True)
    run.compare("abort", **producer.identity, committed=False)
    run.compare_effect("next group", "AddOffsetsToTxn", **producer.identity, group_id=run.group)
    run.compare_effect("offset", "TxnOffsetCommit", **producer.offsets_request(5))


@case("EndTxn", first_version=3)
def timeout_releases_the_partition(run):
    run.create_topic()
    producer = Producer(run, transaction_timeout_ms=10_000)
    producer.write(b"expires")
    producer.send_offset(5)
    other = Producer(run, "other")
    other.write(b"held back")
    other.commit()

    producer.wait_for_end()
    compare_values(run)
    run.compare_effect("offsets", "OffsetFetch", group_id=run.group, topics=None, require_stable=True)
    run.compare_effect("write", "Produce", **producer.produce_request(b"too late"))
    run.compare("commit", **producer.identity, committed=True)
