"""DescribeProducers, DescribeTransactions and ListTransactions."""

from fixtures.raw.batches import HOUR_MS

from ..registry import case
from ..transactions import Producer, producers_in_each_state


@case("DescribeProducers", short=True)
def partitions(run):
    def describe(label, topic, *indexes, node=None):
        run.compare(label, node, topics=[{"name": topic, "partition_indexes": list(indexes)}])

    run.create_topic(partitions=3)
    first = Producer(run, "first")
    second = Producer(run, "second")
    for producer in (first, second, first):
        producer.write(b"open")
    describe("open transactions", run.topic, 0)
    describe("empty and unknown partitions", run.topic, 1, 3, -1)
    describe("unknown topic", run.missing, 0)
    describe("follower", run.topic, 0, node=run.system.follower)
    run.compare("no topics", topics=[])

    first.commit()
    describe("after a commit", run.topic, 0)


@case("DescribeTransactions", short=True)
def states(run):
    run.create_topic(partitions=3)
    producers = producers_in_each_state(run)
    for name, producer in producers.items():
        run.compare(name, transactional_ids=[producer.transactional_id])

    known = producers["open"].transactional_id
    run.compare("known and unknown", transactional_ids=[known, run.missing])
    run.compare("empty transactional id", transactional_ids=[""])
    run.compare("no ids", transactional_ids=[])
    run.compare("follower", run.system.follower, transactional_ids=[known])


@case("DescribeTransactions")
def partitions_without_records(run):
    run.create_topic()
    producer = Producer(run)
    producer.add_partition()
    producer.send_offset(5)
    run.compare("partition and group", transactional_ids=[producer.transactional_id])


@case("ListTransactions", short=True)
def filters(run):
    run.create_topic(partitions=3)
    producers = producers_in_each_state(run)
    run.compare("all")
    run.compare("on a follower", run.system.follower)
    for states in (["Ongoing"], ["Empty", "CompleteAbort"], ["CompleteCommit", "unknown"], ["PrepareCommit"]):
        run.compare(" or ".join(states), state_filters=states)

    ids = [producers["open"].id, producers["committed"].id]
    run.compare("producer ids", producer_id_filters=ids)
    run.compare("producer ids and state", producer_id_filters=ids, state_filters=["Ongoing"])
    run.compare("open for an hour", duration_filter=HOUR_MS, state_filters=["Ongoing"])
    run.compare("open for any time", duration_filter=0, state_filters=["Ongoing"])
    run.compare("any state for an hour", duration_filter=HOUR_MS)
