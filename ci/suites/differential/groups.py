"""Requests that cases use to prepare and inspect consumer groups."""

from kafka.errors import RebalanceInProgressError
from kafka.protocol.consumer.metadata import ConsumerProtocolAssignment, ConsumerProtocolSubscription

from fixtures import until
from fixtures.raw.protocol import Exchange, build

from .run import Run

# No member times out during a case.
SESSION_TIMEOUT_MS = 600_000

# From this version on, a new member must first ask for its id.
JOIN_VERSION_WITH_REQUIRED_ID = 4


def protocols(run: Run, *names: str) -> list[dict]:
    subscription = build(ConsumerProtocolSubscription, {"topics": [run.topic], "user_data": b""})
    return [{"name": name, "metadata": bytes(subscription.encode(version=0))} for name in names]


def assignment(run: Run, *partitions: int) -> bytes:
    fields = {"assigned_partitions": [{"topic": run.topic, "partitions": list(partitions)}], "user_data": b""}
    return bytes(build(ConsumerProtocolAssignment, fields).encode(version=0))


def join_request(run: Run, **fields) -> dict:
    return {
        "group_id": run.group,
        "session_timeout_ms": SESSION_TIMEOUT_MS,
        "rebalance_timeout_ms": SESSION_TIMEOUT_MS,
        "protocol_type": "consumer",
        "protocols": protocols(run, "range"),
        **fields,
    }


def new_member_id(run: Run, **fields) -> str:
    """Asks the coordinator for an id. Its placeholder is assigned now, as members are listed in arbitrary order."""
    member_id = run.system.send("JoinGroup", **join_request(run, **fields)).response()["member_id"]
    run.normalizer.placeholder("member", member_id)
    return member_id


def join(run: Run, **fields) -> dict:
    """Joins as the only member. Returns the fields that identify the member in further requests."""
    request = join_request(run, **fields)
    if "group_instance_id" not in fields:
        request["member_id"] = new_member_id(run, **fields)

    response = run.system.call("JoinGroup", **request)
    run.normalizer.placeholder("member", response["member_id"])
    return {
        "group_id": request["group_id"],
        "generation_id": response["generation_id"],
        "member_id": response["member_id"],
        "group_instance_id": fields.get("group_instance_id"),
    }


def sync_request(run: Run, member: dict, **fields) -> dict:
    assignments = [{"member_id": member["member_id"], "assignment": assignment(run, 0)}]
    return member | {"protocol_type": "consumer", "protocol_name": "range", "assignments": assignments} | fields


def sync(run: Run, member: dict, **fields) -> None:
    run.system.call("SyncGroup", **sync_request(run, member, **fields))


def stable_member(run: Run, protocol_type: str = "consumer", **fields) -> dict:
    member = join(run, protocol_type=protocol_type, **fields)
    sync(run, member, protocol_type=protocol_type)
    return member


def start_rebalance(run: Run, first: dict) -> Exchange:
    """Lets a second member join. It gets its response when the first member joins again or leaves."""
    exchange = run.system.send("JoinGroup", **join_request(run, member_id=new_member_id(run)))
    wait_for_rebalance(run, first)
    return exchange


def leave_request(member: dict) -> dict:
    identity = {"member_id": member["member_id"], "group_instance_id": member["group_instance_id"]}
    return {"group_id": member["group_id"], "member_id": member["member_id"], "members": [identity]}


def leave(run: Run, member: dict) -> None:
    run.system.call("LeaveGroup", **leave_request(member))


def is_rebalancing(run: Run, member: dict) -> bool:
    return run.system.send("Heartbeat", **member).response()["error_code"] == RebalanceInProgressError.errno


def wait_for_rebalance(run: Run, member: dict) -> None:
    until(f"{run.group} rebalances on {run.system.cluster.name}", lambda: is_rebalancing(run, member), interval=0.02)


def compare_group(run: Run, label: str = "group") -> None:
    run.compare_effect(label, "DescribeGroups", groups=[run.group])


def offsets(topic: str, offset: int, partition: int = 0, **fields) -> list[dict]:
    """The field `topics` of an OffsetCommit request."""
    return [{"name": topic, "partitions": [{"partition_index": partition, "committed_offset": offset, **fields}]}]


def commit(run: Run, offset: int, partition: int = 0, **fields) -> None:
    """Commits an offset without being a member."""
    run.system.call("OffsetCommit", group_id=run.group, topics=offsets(run.topic, offset, partition, **fields))


def committed_offset(run: Run) -> int:
    """The group's offset in partition 0, or -1."""
    topics = [{"name": run.topic, "partition_indexes": [0]}]
    response = run.system.call("OffsetFetch", group_id=run.group, topics=topics)
    return response["topics"][0]["partitions"][0]["committed_offset"]


def compare_offsets(run: Run, label: str = "offsets") -> None:
    run.compare_effect(label, "OffsetFetch", group_id=run.group, topics=None)
