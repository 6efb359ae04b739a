"""TxnOffsetCommit, and how the offsets of an open transaction affect other APIs."""

from ..groups import commit, compare_offsets, join, offsets, start_rebalance, sync
from ..registry import case
from ..transactions import Producer, replaced_producer


@case("TxnOffsetCommit", short=True)
def producers(run):
    run.create_topic()
    producer = Producer(run)
    run.compare("outside a transaction", **producer.offsets_request(1))

    producer.add_group()
    # Kafka checks the transactional id only until the transaction has an offset.
    for label, identity in producer.wrong_identities().items():
        run.compare(label, **producer.offsets_request(2) | identity)
    run.compare("replaced producer", **replaced_producer(run).offsets_request(3))
    run.compare("valid", **producer.offsets_request(4))
    run.compare("follower", run.system.follower, **producer.offsets_request(4))

    producer.commit()
    run.compare("after the commit", **producer.offsets_request(5))
    compare_offsets(run)


@case("TxnOffsetCommit")
def values(run):
    run.create_topic(partitions=3)
    producer = Producer(run)
    producer.add_group()
    commits = {
        "metadata": offsets(run.topic, 1, committed_metadata="note"),
        "null metadata": offsets(run.topic, 2, partition=1, committed_metadata=None),
        "metadata too long": offsets(run.topic, 3, committed_metadata="x" * 4097),
        "known and unknown topic": offsets(run.topic, 4, partition=2) + offsets(run.missing, 4),
        "unknown partition": offsets(run.topic, 5, partition=3),
        "no topics": [],
    }
    for label, topics in commits.items():
        run.compare(label, **producer.identity, group_id=run.group, topics=topics)

    producer.commit()
    compare_offsets(run)


@case("TxnOffsetCommit", first_version=3, short=True)
def membership(run):
    def commit_as(label, offset, **identity):
        run.compare(label, **producer.offsets_request(offset) | identity)

    run.create_topic()
    producer = Producer(run)
    producer.add_group()
    commit_as("generation of an unknown group", 1, generation_id=1, member_id="stranger")

    member = join(run, group_instance_id="instance")
    commit_as("before the assignment", 2, **member)
    sync(run, member)
    commit_as("stable", 3, **member)
    commit_as("no member", 4)

    start_rebalance(run, member)
    commit_as("during a rebalance", 5, **member)
    commit_as("unknown member", 6, **member | {"member_id": "stranger", "group_instance_id": None})
    commit_as("replaced instance", 7, **member | {"member_id": "stranger"})
    commit_as("wrong generation", 8, **member | {"generation_id": 9})

    producer.commit()
    compare_offsets(run)


@case("TxnOffsetCommit", first_version=3)
def later_write_wins(run):
    run.create_topic(partitions=3)
    first = Producer(run, "first")
    second = Producer(run, "second")

    first.add_group()
    run.compare("before a plain commit", **first.offsets_request(1))
    commit(run, 2)

    commit(run, 3, partition=1)
    first.send_offset(4, partition=1)

    first.send_offset(5, partition=2)
    second.send_offset(6, partition=2)
    second.commit()
    first.commit()
    compare_offsets(run)


@case("OffsetFetch", first_version=7, short=True)
def pending_offsets(run):
    def fetch(label):
        topics = [{"name": run.topic, "partition_indexes": [0, 1, 2]}]
        run.compare(label, group_id=run.group, topics=topics)
        run.compare(f"{label}, stable", group_id=run.group, topics=topics, require_stable=True)
        run.compare(f"{label}, all stable", group_id=run.group, topics=None, require_stable=True)

    run.create_topic(partitions=3)
    commit(run, 1)
    commit(run, 1, partition=2)
    producer = Producer(run)
    for offset, (outcome, end) in enumerate({"abort": producer.abort, "commit": producer.commit}.items(), 2):
        producer.send_offset(offset)
        producer.send_offset(offset, partition=1)
        fetch(f"before the {outcome}")
        end()
        fetch(f"after the {outcome}")


@case("DeleteGroups")
def pending_offsets_of_the_group(run):
    run.create_topic()
    producer = Producer(run)
    producer.send_offset(5)
    run.compare("while the transaction is open", groups_names=[run.group])

    producer.abort()
    compare_offsets(run)
