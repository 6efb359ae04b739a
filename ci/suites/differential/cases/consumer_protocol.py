"""ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848), and how other APIs treat their groups."""

from fixtures import until
from fixtures.raw.acls import on_group, on_topic

from ..groups import SESSION_TIMEOUT_MS, commit, compare_offsets, join_request, offsets, protocols, stable_member
from ..registry import case, rights_case, tool_case
from ..rights import compare_rights

JOIN = 0
LEAVE = -1
STATIC_LEAVE = -2


def joining(run, name: str = "first", **fields) -> dict:
    return {
        "group_id": run.group,
        "member_id": run.name(name),
        "member_epoch": JOIN,
        "rebalance_timeout_ms": SESSION_TIMEOUT_MS,
        "subscribed_topic_names": [run.topic],
        "topic_partitions": [],
        **fields,
    }


class Member:
    """A member that takes each assignment at once."""

    def __init__(self, run, name: str = "first", **fields):
        self.run = run
        self.request = joining(run, name, **fields)
        run.normalizer.placeholder("member", self.request["member_id"])
        self.heartbeat()

    def heartbeat(self) -> int:
        """Returns the number of partitions that the member has afterwards."""
        response = self.run.system.call("ConsumerGroupHeartbeat", **self.request)
        self.request["member_epoch"] = response["member_epoch"]
        if response["assignment"]:
            self.request["topic_partitions"] = response["assignment"]["topic_partitions"]
        return sum(len(topic["partitions"]) for topic in self.request["topic_partitions"])

    def wait_for(self, count: int) -> Member:
        """Kafka may compute an assignment after it has responded."""
        until(f"the member has {count} partitions", lambda: self.heartbeat() == count, interval=0.02)
        self.heartbeat()
        return self

    def identity(self, **fields) -> dict:
        return {name: self.request[name] for name in ("group_id", "member_id", "member_epoch")} | fields

    def commit_fields(self, offset: int, epoch_change: int = 0) -> dict:
        fields = self.identity(topics=offsets(self.run.topic, offset))
        return fields | {"generation_id_or_member_epoch": fields.pop("member_epoch") + epoch_change}


def compare_description(run, label: str = "group") -> None:
    run.compare_effect(label, "ConsumerGroupDescribe", group_ids=[run.group])


@case("ConsumerGroupHeartbeat", short=True)
def life_cycle(run):
    run.create_topic(partitions=2)
    member = Member(run).wait_for(2)
    run.compare("unchanged", **member.identity())
    run.compare("all fields", **member.request)
    run.compare("future epoch", **member.identity(member_epoch=99))
    run.compare("unknown member", **member.identity(member_id="stranger"))
    run.compare("unknown group", **member.identity(group_id=run.missing))
    run.compare("follower", run.system.follower, **member.identity())
    run.compare("leave", **member.identity(member_epoch=LEAVE))
    run.compare("after leaving", **member.identity())
    compare_description(run)


@case("ConsumerGroupHeartbeat")
def invalid_requests(run):
    run.create_topic()
    requests = {
        "empty group id": {"group_id": ""},
        "no rebalance timeout": {"rebalance_timeout_ms": -1},
        "no subscription": {"subscribed_topic_names": None},
        "no partitions": {"topic_partitions": None},
        "empty instance id": {"instance_id": ""},
        "empty rack": {"rack_id": ""},
        "unknown assignor": {"server_assignor": "sticky"},
        "negative epoch": {"member_epoch": -3},
    }
    for label, fields in requests.items():
        run.compare(label, **joining(run, **fields))


@case("ConsumerGroupHeartbeat")
def second_member(run):
    run.create_topic(partitions=2)
    first = Member(run, server_assignor="range", instance_id="a").wait_for(2)
    second = Member(run, "second", server_assignor="range", instance_id="b")
    until("a partition is revoked", lambda: first.heartbeat() == 1, interval=0.02)
    run.compare("before the release", **second.request)

    first.wait_for(1)
    second.wait_for(1)
    run.compare("after the release", **second.request)
    compare_description(run)


@case("ConsumerGroupHeartbeat")
def static_member(run):
    run.create_topic(partitions=2)
    member = Member(run, instance_id="a").wait_for(2)
    run.compare("same instance id", **joining(run, "second", instance_id="a"))
    run.compare("other member id", **member.identity(member_id="stranger", instance_id="a"))
    run.compare("restart", **member.identity(member_epoch=STATIC_LEAVE, instance_id="a"))
    run.compare("successor", **joining(run, "third", instance_id="a"))
    compare_description(run)


@case("ConsumerGroupHeartbeat", first_version=1)
def patterns(run):
    run.create_topic(partitions=2)
    run.system.create_topic(run.name("topic-2"))
    run.compare("invalid", **joining(run, subscribed_topic_names=[], subscribed_topic_regex="a("))
    run.compare("empty member id", **joining(run, member_id=""))

    member = Member(run, subscribed_topic_names=[], subscribed_topic_regex=run.name("t.pic")).wait_for(2)
    run.compare("whole names match", **member.request)
    compare_description(run)


@case("ConsumerGroupHeartbeat")
def classic_group(run):
    run.create_topic()
    classic = stable_member(run)
    Member(run, "second", subscribed_topic_names=[run.missing])
    run.compare_effect("classic heartbeat", "Heartbeat", **classic)
    rejoin = join_request(run, member_id=classic["member_id"])
    joined = run.compare_effect("classic join", "JoinGroup", **rejoin)
    identity = classic | {"generation_id": joined["generation_id"]}
    run.compare_effect("classic sync", "SyncGroup", **identity, protocol_type="consumer", protocol_name="range")

    workers = run.name("workers")
    stable_member(run, group_id=workers, protocol_type="connect")
    run.compare("not consumers", **joining(run, group_id=workers))
    custom = join_request(run, group_instance_id="a", protocols=protocols(run, "custom"))
    run.compare_effect("custom strategy", "JoinGroup", **custom)


@case("ConsumerGroupDescribe", short=True)
def descriptions(run):
    run.create_topic(partitions=2)
    Member(run, rack_id="north").wait_for(2)
    run.compare("stable", group_ids=[run.group], include_authorized_operations=True)
    run.compare("unknown group", group_ids=[run.missing])
    run.compare("empty group id", group_ids=[""])
    run.compare("follower", run.system.follower, group_ids=[run.group])
    run.compare("classic group", group_ids=[stable_member(run, group_id=run.name("classic"))["group_id"]])
    run.compare_effect("classic description", "DescribeGroups", groups=[run.group])
    run.compare_effect("list", "ListGroups", types_filter=["consumer"])
    run.compare_effect("delete", "DeleteGroups", groups_names=[run.group])


@case("OffsetCommit", first_version=9, short=True)
def member_epochs(run):
    run.create_topic()
    run.compare("assigned by hand", group_id=run.group, member_id="librdkafka", topics=offsets(run.topic, 0))
    member = Member(run).wait_for(1)
    run.compare("assigned by hand beside a member", group_id=run.group, member_id="other", topics=offsets(run.topic, 0))
    run.compare("current epoch", **member.commit_fields(1))
    run.compare("future epoch of a member", **member.commit_fields(2, epoch_change=1))
    run.compare("unknown member", **member.commit_fields(3) | {"member_id": "stranger"})
    run.compare("no member", group_id=run.group, topics=offsets(run.topic, 4))
    compare_offsets(run)

    topics = [{"name": run.topic, "partitions": [{"partition_index": 0}]}]
    run.compare_effect("delete offsets", "OffsetDelete", group_id=run.group, topics=topics)


@case("OffsetFetch", first_version=8, short=True)
def several_groups(run):
    run.create_topic()
    commit(run, 5)
    topics = [{"name": run.topic, "partition_indexes": [0]}]
    run.compare("groups", groups=[{"group_id": name, "topics": topics} for name in (run.group, run.missing)])


@case("OffsetFetch", first_version=9)
def member_epochs_of_readers(run):
    run.create_topic()
    member = Member(run).wait_for(1)
    run.compare("current epoch", groups=[member.identity(topics=None)])
    run.compare("wrong epoch", groups=[member.identity(topics=None, member_epoch=99)])


@rights_case("ConsumerGroupHeartbeat")
def rights_to_subscribe(run):
    run.create_topic()
    needed = [on_group("READ", run.group), on_topic("DESCRIBE", run.topic)]
    compare_rights(run, needed, Member(run).wait_for(1).request)


@rights_case("ConsumerGroupDescribe")
def rights_to_describe(run):
    run.create_topic()
    Member(run).wait_for(1)
    needed = [on_group("DESCRIBE", run.group), on_topic("DESCRIBE", run.topic)]
    compare_rights(run, needed, {"group_ids": [run.group], "include_authorized_operations": True})


@tool_case("kafka-consumer-groups")
def consumer_protocol(run):
    run.create_topic(partitions=2)
    commit(run, 0)
    Member(run).wait_for(2)
    run.compare_output("list", "--list --type consumer")
    for options in ("", " --state", " --members"):
        run.compare_output(f"describe{options}", f"--describe --group {run.group}{options}")
