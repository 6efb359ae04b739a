"""The APIs that the members of a group use."""

from fixtures import until

from ..groups import (
    JOIN_VERSION_WITH_REQUIRED_ID,
    assignment,
    compare_group,
    is_rebalancing,
    join,
    join_request,
    leave,
    leave_request,
    new_member_id,
    protocols,
    stable_member,
    start_rebalance,
    sync,
    sync_request,
    wait_for_rebalance,
)
from ..registry import case


def wrong_identities(run, member):
    return {
        "unknown member": member | {"member_id": "stranger"},
        "empty member id": member | {"member_id": ""},
        "unknown instance": member | {"group_instance_id": "stranger"},
        "unknown group": member | {"group_id": run.missing},
        "empty group id": member | {"group_id": ""},
    }


def compare_invalid_members(run, member):
    for label, identity in wrong_identities(run, member).items():
        run.compare(label, **identity)
    run.compare("past generation", **member | {"generation_id": 0})
    run.compare("future generation", **member | {"generation_id": 9})
    run.compare("follower", run.system.follower, **member)


@case("FindCoordinator", short=True)
def groups(run):
    response = run.compare("leader", key=run.group)
    run.observe("same on a follower", run.send(run.system.follower, key=run.group).response() == response)
    run.compare("empty group id", key="")


@case("FindCoordinator", first_version=4, short=True)
def several_groups(run):
    run.compare("two keys", coordinator_keys=[run.group, run.missing])
    run.compare("no keys", coordinator_keys=[])


@case("FindCoordinator", first_version=1)
def other_key_types(run):
    run.compare("share group", key=run.group, key_type=2)


@case("JoinGroup", short=True)
def first_member(run):
    member_id = run.compare("without an id", **join_request(run))["member_id"]
    response = run.compare("with the id", **join_request(run, member_id=member_id))

    sync(run, {"group_id": run.group, "member_id": member_id, "generation_id": response["generation_id"]})
    run.compare("the leader joins again", **join_request(run, member_id=member_id))
    run.compare("with other metadata", **join_request(run, member_id=member_id, protocols=protocols(run, "x", "range")))


@case("JoinGroup")
def second_member(run):
    offered = protocols(run, "range", "sticky")
    first = stable_member(run, protocols=offered)

    request = join_request(run, protocols=protocols(run, "sticky"))
    if run.version >= JOIN_VERSION_WITH_REQUIRED_ID:
        request["member_id"] = new_member_id(run)
    pending = run.send(**request)
    wait_for_rebalance(run, first)

    run.compare("first", **join_request(run, member_id=first["member_id"], protocols=offered))
    second = run.observe("second", pending.response())

    first["generation_id"] = second["generation_id"]
    sync(run, first, protocol_name="sticky")
    compare_group(run)

    rejoin = run.send(**request | {"member_id": second["member_id"]})
    with rejoin.connection:
        until("the coordinator has handled the join", lambda: rejoin.is_answered() or is_rebalancing(run, first))
        run.observe("rebalance after an unchanged join", is_rebalancing(run, first))


@case("JoinGroup")
def invalid_requests(run):
    stable_member(run)
    requests = {
        "empty group id": {"group_id": ""},
        "unknown member": {"member_id": "stranger"},
        "member of an unknown group": {"group_id": run.missing, "member_id": "stranger"},
        "session too short": {"session_timeout_ms": 10},
        "session too long": {"session_timeout_ms": 1_800_001},
        "other protocol type": {"protocol_type": "connect"},
        "other protocol": {"protocols": protocols(run, "sticky")},
        "no protocol type": {"group_id": run.name("no-type"), "protocol_type": ""},
        "no protocols": {"group_id": run.name("no-protocols"), "protocols": []},
    }
    for label, fields in requests.items():
        run.compare(label, **join_request(run, **fields))
    compare_group(run)

    run.compare("session of 2 s", **join_request(run, group_id=run.name("brief"), session_timeout_ms=2000))


@case("JoinGroup", first_version=5)
def static_member(run):
    old = stable_member(run, group_instance_id="instance")
    run.compare("restart", **join_request(run, group_instance_id="instance"))
    run.compare("old id", **join_request(run, group_instance_id="instance", member_id=old["member_id"]))
    run.compare_effect("old heartbeat", "Heartbeat", **old)
    run.compare_effect("old sync", "SyncGroup", **sync_request(run, old))
    compare_group(run)


@case("SyncGroup", short=True)
def one_member(run):
    member = join(run)
    run.compare("assign", **sync_request(run, member))
    run.compare("again", **sync_request(run, member, assignments=[]))
    run.compare("other protocol", **sync_request(run, member, protocol_name="sticky"))
    run.compare("other protocol type", **sync_request(run, member, protocol_type="connect"))
    run.compare("no protocol", **sync_request(run, member, protocol_type=None, protocol_name=None))
    compare_invalid_members(run, sync_request(run, member))


@case("SyncGroup")
def two_members(run):
    first = stable_member(run)
    joining = start_rebalance(run, first)
    run.compare("during a rebalance", **sync_request(run, first))

    joined = run.system.call("JoinGroup", **join_request(run, member_id=first["member_id"]))
    first["generation_id"] = joined["generation_id"]
    second = first | {"member_id": joining.response()["member_id"]}
    pending = run.send(**sync_request(run, second, assignments=[]))

    assignments = [{"member_id": name, "assignment": assignment(run, 1)} for name in (second["member_id"], "stranger")]
    run.compare("first gets nothing", **sync_request(run, first, assignments=assignments))
    run.observe("second", pending.response())
    compare_group(run)


@case("Heartbeat", short=True)
def states(run):
    member = join(run)
    run.compare("before the assignment", **member)

    sync(run, member)
    run.compare("stable", **member)
    compare_invalid_members(run, member)

    joining = start_rebalance(run, member)
    run.compare("during a rebalance", **member)

    leave(run, member)
    run.observe("remaining member", joining.response())
    run.compare("after leaving", **member)


@case("LeaveGroup", short=True)
def dynamic_member(run):
    member = stable_member(run)
    run.compare("member that only has an id", **leave_request(member | {"member_id": new_member_id(run)}))
    for label, identity in wrong_identities(run, member).items():
        if run.version >= 3 or identity["group_instance_id"] is None:
            run.compare(label, **leave_request(identity))

    run.compare("leave", **leave_request(member))
    run.compare("again", **leave_request(member))
    compare_group(run)
    run.observe("next member", join(run))


@case("LeaveGroup", first_version=3)
def static_members(run):
    member = stable_member(run, group_instance_id="instance")
    run.compare("no members", group_id=run.group, members=[])
    run.compare("wrong member id", **leave_request(member | {"member_id": "stranger"}))

    members = [{"group_instance_id": name} for name in ("instance", "stranger")]
    run.compare("by instance id", group_id=run.group, members=members)
    compare_group(run)
