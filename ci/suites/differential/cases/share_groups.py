"""The APIs of share groups (KIP-932)."""

import itertools

from fixtures import until
from fixtures.raw.acls import on_group, on_topic
from fixtures.raw.batches import Record, batch
from fixtures.raw.protocol import ask

from ..groups import commit, join_request, offsets
from ..logs import UNKNOWN_TOPIC_ID, append, topic_id
from ..registry import case, rights_case
from ..rights import compare_rights
from ..run import Run

JOIN = 0
LEAVE = -1
OPEN_SESSION = 0
CLOSE_SESSION = -1

ACCEPT = 1
RELEASE = 2
REJECT = 3
RENEW = 4


def start_offsets(run: Run, offset: int, **fields: object) -> dict:
    topic = {"topic_name": run.topic, "partitions": [{"partition_index": 0, "start_offset": offset}]}
    return {"group_id": run.group, "topics": [topic]} | fields


def offsets_query(run: Run, **fields: object) -> dict:
    return {"groups": [{"group_id": run.group, "topics": [{"topic_name": run.topic, "partitions": [0]}]} | fields]}


def create_group(run: Run, records: int = 0) -> None:
    """Creates a topic with a batch for each record, and an empty group that starts at the first one."""
    run.create_topic()
    for number in range(records):
        append(run, batch(Record(b"job %d" % number)))
    run.system.retry("AlterShareGroupOffsets", **start_offsets(run, 0))


def compare_start_offset(run: Run, label: str = "start offset") -> None:
    run.compare_effect(label, "DescribeShareGroupOffsets", **offsets_query(run))


class Member:
    """A member that has its assignment, and a connection for its session."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.identity = {"group_id": run.group, "member_id": run.name("first")}
        self.epoch = JOIN
        self.session_epochs = itertools.count(OPEN_SESSION)
        self.connection = run.system.connect(run.system.leader)
        until("the member has a partition", self.heartbeat, interval=0.02)

    def heartbeat(self) -> bool:
        response = self.run.system.call("ShareGroupHeartbeat", **self.heartbeat_fields())
        self.epoch = response["member_epoch"]
        return bool(response["assignment"] and response["assignment"]["topic_partitions"])

    def heartbeat_fields(self, **fields: object) -> dict:
        return self.identity | {"member_epoch": self.epoch, "subscribed_topic_names": [self.run.topic]} | fields

    def session_fields(self, *acknowledgements: tuple[int, int, list[int]]) -> dict:
        batches = [
            {"first_offset": first, "last_offset": last, "acknowledge_types": types}
            for first, last, types in acknowledgements
        ]
        partitions = [{"partition_index": 0, "acknowledgement_batches": batches}]
        topics = [{"topic_id": topic_id(self.run), "partitions": partitions}]
        return self.identity | {"share_session_epoch": next(self.session_epochs), "topics": topics}

    def fetch_fields(self, records: int, *acknowledgements: tuple[int, int, list[int]]) -> dict:
        limits = {"max_wait_ms": 30_000, "min_bytes": 1, "max_records": records, "batch_size": records}
        return self.session_fields(*acknowledgements) | limits

    def compare(self, label: str, fields: dict) -> None:
        self.run.observe(label, self.run.send_on(self.connection, **fields).receive())

    def fetch(self, records: int) -> dict:
        return ask(self.connection, "ShareFetch", self.run.version, **self.fetch_fields(records))


@case("ShareGroupHeartbeat", short=True)
def life_cycle(run):
    create_group(run)
    member = Member(run)
    run.compare("unchanged", **member.heartbeat_fields(subscribed_topic_names=None))
    run.compare("future epoch", **member.heartbeat_fields(member_epoch=99))
    run.compare("unknown member", **member.heartbeat_fields(member_id="stranger"))
    run.compare("no member id", **member.heartbeat_fields(member_id=""))
    run.compare("no topics", **member.heartbeat_fields(member_epoch=JOIN, subscribed_topic_names=[]))
    run.compare("leave", **member.heartbeat_fields(member_epoch=LEAVE))
    run.compare("after leaving", **member.heartbeat_fields())


@case("ShareGroupHeartbeat", short=True)
def other_types_of_group(run):
    create_group(run)
    run.compare_effect("join", "JoinGroup", **join_request(run))
    run.compare_effect("commit", "OffsetCommit", group_id=run.group, topics=offsets(run.topic, 1))

    run.group = run.name("classic")
    commit(run, 1)
    run.compare("classic", group_id=run.group, member_id="first", subscribed_topic_names=[run.topic])


@case("ShareGroupDescribe", short=True)
def states(run):
    create_group(run)
    Member(run)
    run.compare("stable", group_ids=[run.group], include_authorized_operations=True)
    run.compare("unknown", group_ids=[run.missing])
    run.compare_effect("listed", "ListGroups", types_filter=["share"])
    run.compare_effect("delete", "DeleteGroups", groups_names=[run.group])


@case("ShareFetch", short=True)
def deliveries(run):
    create_group(run, records=5)
    member = Member(run)
    member.compare("first", member.fetch_fields(3))
    member.compare("with acknowledgements", member.fetch_fields(2, (0, 2, [ACCEPT, REJECT, ACCEPT])))
    ask(member.connection, "ShareAcknowledge", run.version, **member.session_fields((3, 4, [RELEASE, ACCEPT])))
    member.compare("after a release", member.fetch_fields(1))
    compare_start_offset(run)


@case("ShareFetch", short=True)
def sessions(run):
    create_group(run, records=1)
    member = Member(run)
    first = member.fetch_fields(1)
    member.compare("no session", first | {"share_session_epoch": 1})
    member.compare("open", first)
    member.compare("wrong epoch", first | {"share_session_epoch": 7})
    unknown = [{"topic_id": UNKNOWN_TOPIC_ID, "partitions": [{"partition_index": 0}]}]
    member.compare("unknown topic", member.fetch_fields(1) | {"topics": unknown, "max_wait_ms": 0})


@case("ShareAcknowledge", short=True)
def acknowledgements(run):
    create_group(run, records=4)
    member = Member(run)
    member.fetch(3)
    member.compare("not acquired", member.session_fields((3, 3, [ACCEPT])))
    member.compare("too few types", member.session_fields((0, 2, [ACCEPT, ACCEPT])))
    member.compare("unknown type", member.session_fields((0, 0, [9])))
    member.compare("accept", member.session_fields((1, 1, [ACCEPT])))
    member.compare("accept again", member.session_fields((1, 1, [ACCEPT])))
    if run.version >= 2:
        member.compare("renew", member.session_fields((0, 0, [RENEW])) | {"is_renew_ack": True})
    member.compare("close", member.session_fields((0, 0, [ACCEPT])) | {"share_session_epoch": CLOSE_SESSION})
    member.compare("after closing", member.session_fields((2, 2, [ACCEPT])))
    compare_start_offset(run)


@case("DescribeShareGroupOffsets", short=True)
def start_offset_and_lag(run):
    create_group(run, records=2)
    run.compare("one partition", **offsets_query(run))
    run.compare("all", **offsets_query(run, topics=None))
    run.compare("unknown topic", **offsets_query(run, topics=[{"topic_name": run.missing, "partitions": [0]}]))
    run.compare("unknown group", **offsets_query(run, group_id=run.missing))


@case("AlterShareGroupOffsets", short=True)
def reset(run):
    create_group(run, records=3)
    run.compare("empty group", **start_offsets(run, 2))
    compare_start_offset(run)
    Member(run)
    run.compare("with a member", **start_offsets(run, 1))


@case("DeleteShareGroupOffsets", short=True)
def delete(run):
    create_group(run)
    request = {"group_id": run.group, "topics": [{"topic_name": run.topic}]}
    run.compare("unknown group", **request | {"group_id": run.missing})
    run.compare("empty group", **request)
    compare_start_offset(run)


@rights_case("ShareGroupHeartbeat")
def rights_to_stay(run):
    create_group(run)
    needed = [on_group("READ", run.group), on_topic("DESCRIBE", run.topic)]
    compare_rights(run, needed, Member(run).heartbeat_fields(member_id="stranger"), fails=True)


@rights_case("ShareGroupDescribe")
def rights_to_describe(run):
    create_group(run)
    Member(run)
    compare_rights(run, [on_group("DESCRIBE", run.group), on_topic("DESCRIBE", run.topic)], {"group_ids": [run.group]})


@rights_case("ShareFetch")
def rights_to_fetch(run):
    create_group(run)
    request = Member(run).fetch_fields(1) | {"max_wait_ms": 0}
    compare_rights(run, [on_group("READ", run.group), on_topic("READ", run.topic)], request)


@rights_case("ShareAcknowledge")
def rights_to_acknowledge(run):
    create_group(run)
    request = Member(run).session_fields((0, 0, [ACCEPT])) | {"share_session_epoch": 1}
    compare_rights(run, [on_group("READ", run.group)], request, fails=True)


@rights_case("DescribeShareGroupOffsets")
def rights_to_see_offsets(run):
    create_group(run)
    compare_rights(run, [on_group("DESCRIBE", run.group), on_topic("DESCRIBE", run.topic)], offsets_query(run))


@rights_case("AlterShareGroupOffsets")
def rights_to_reset(run):
    create_group(run)
    compare_rights(run, [on_group("READ", run.group), on_topic("READ", run.topic)], start_offsets(run, 0))


@rights_case("DeleteShareGroupOffsets")
def rights_to_delete(run):
    def request() -> dict:
        run.system.retry("AlterShareGroupOffsets", **start_offsets(run, 0))
        return {"group_id": run.group, "topics": [{"topic_name": run.topic}]}

    create_group(run)
    compare_rights(run, [on_group("DELETE", run.group), on_topic("READ", run.topic)], request)
