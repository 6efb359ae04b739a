"""OffsetCommit, OffsetFetch and OffsetDelete."""

from ..groups import commit, compare_offsets, join, leave, offsets, stable_member, start_rebalance, sync
from ..registry import case


@case("OffsetCommit", short=True)
def values(run):
    run.create_topic()
    commits = {
        "past the end": offsets(run.topic, 2**63 - 1),
        "earliest, as KafkaJS commits it": offsets(run.topic, -2),
        "latest": offsets(run.topic, -1, committed_metadata="note"),
        "null metadata": offsets(run.topic, 1, committed_metadata=None),
        "leader epoch": offsets(run.topic, 2, committed_leader_epoch=0),
        "longest metadata": offsets(run.topic, 3, committed_metadata="x" * 4096),
        "metadata too long": offsets(run.topic, 4, committed_metadata="x" * 4097),
        "known and unknown topic": offsets(run.topic, 5) + offsets(run.missing, 5),
        "unknown partition": offsets(run.topic, 6, partition=1),
        "negative partition": offsets(run.topic, 7, partition=-1),
        "no topics": [],
    }
    for label, topics in commits.items():
        run.compare(label, group_id=run.group, topics=topics)
        compare_offsets(run, f"after {label}")


@case("OffsetCommit")
def membership(run):
    def commit_as(label, offset, generation_id=-1, **identity):
        run.compare(label, **identity, generation_id_or_member_epoch=generation_id, topics=offsets(run.topic, offset))

    run.create_topic()
    member = join(run)
    commit_as("before the assignment", 1, **member)

    sync(run, member)
    commit_as("stable", 2, **member)
    commit_as("no member", 3, group_id=run.group)
    commit_as("unknown member", 4, **member | {"member_id": "stranger"})
    commit_as("wrong generation", 5, **member | {"generation_id": 9})
    commit_as("unknown group", 6, **member | {"group_id": run.missing})
    compare_offsets(run, "offsets while stable")

    joining = start_rebalance(run, member)
    commit_as("during a rebalance", 7, **member)

    leave(run, member)
    leave(run, member | {"member_id": joining.response()["member_id"]})
    commit_as("after leaving", 8, **member)
    compare_offsets(run)

    commit_as("no member of an empty group", 9, group_id=run.group)
    commit_as("long group id", 10, group_id=run.group.ljust(250, "x"))


@case("OffsetFetch", short=True)
def partitions(run):
    run.create_topic(partitions=2)
    commit(run, 5, committed_metadata="note")

    topics = [{"name": name, "partition_indexes": [0, 1, 2, -1]} for name in (run.topic, run.missing)]
    run.compare("known and unknown", group_id=run.group, topics=topics)
    run.compare("stable offsets", group_id=run.group, topics=topics, require_stable=True)
    run.compare("no topics", group_id=run.group, topics=[])

    topics = [{"name": run.topic, "partition_indexes": [0]}]
    run.compare("unknown group", group_id=run.missing, topics=topics)
    run.compare("empty group id", group_id="", topics=topics)
    run.compare("follower", run.system.follower, group_id=run.group, topics=topics)


@case("OffsetFetch", first_version=2)
def all_topics(run):
    run.create_topic(partitions=3)
    commit(run, 5)
    commit(run, 0, partition=2)
    run.compare("known group", group_id=run.group, topics=None)
    run.compare("unknown group", group_id=run.missing, topics=None)


def selection(topic, *indexes):
    return {"name": topic, "partitions": [{"partition_index": index} for index in indexes]}


@case("OffsetDelete", short=True)
def empty_group(run):
    run.create_topic(partitions=3)
    commit(run, 5)
    commit(run, 6, partition=1)

    run.compare("unknown group", group_id=run.missing, topics=[selection(run.topic, 0)])
    run.compare("empty group id", group_id="", topics=[selection(run.topic, 0)])
    run.compare("no topics", group_id=run.group, topics=[])
    run.compare("unknown topic", group_id=run.group, topics=[selection(run.missing, 0)])
    run.compare("known and unknown partitions", group_id=run.group, topics=[selection(run.topic, 0, 2, 3)])
    compare_offsets(run)

    run.compare("last offset", group_id=run.group, topics=[selection(run.topic, 1)])
    compare_offsets(run, "no offsets")


@case("OffsetDelete")
def active_group(run):
    other = run.name("other")
    run.create_topic()
    run.system.create_topic(other)
    run.system.call("OffsetCommit", group_id=run.group, topics=offsets(run.topic, 5) + offsets(other, 6))
    topics = [selection(run.topic, 0), selection(other, 0)]

    stable_member(run)
    run.compare("one topic is subscribed", group_id=run.group, topics=topics)
    compare_offsets(run)

    worker = stable_member(run, group_id=run.name("workers"), protocol_type="connect")
    run.compare("not consumers", group_id=worker["group_id"], topics=topics)
