"""The rights that requests about consumer groups need."""

import itertools

from fixtures.raw.acls import on_group, on_topic

from ..groups import commit, committed_offset, join, join_request, leave_request, offsets, stable_member, sync_request
from ..registry import rights_case
from ..rights import compare_rights


def members(run) -> list[dict]:
    return run.system.send("DescribeGroups", groups=[run.group]).response()["groups"][0]["members"]


def create_group(run) -> None:
    run.create_topic()
    commit(run, 5)


@rights_case("FindCoordinator")
def rights_to_find_a_group(run):
    compare_rights(run, [on_group("DESCRIBE", run.group)], {"key": run.group})


@rights_case("JoinGroup", short=True)
def rights_to_join(run):
    run.create_topic()
    member = join(run)
    compare_rights(run, [on_group("READ", run.group)], join_request(run, member_id=member["member_id"]))


@rights_case("SyncGroup")
def rights_to_sync(run):
    run.create_topic()
    compare_rights(run, [on_group("READ", run.group)], sync_request(run, stable_member(run)))


@rights_case("Heartbeat")
def rights_to_stay(run):
    run.create_topic()
    compare_rights(run, [on_group("READ", run.group)], stable_member(run))


@rights_case("LeaveGroup")
def rights_to_leave(run):
    def request():
        [member] = members(run) or [stable_member(run)]
        return leave_request(member | {"group_id": run.group})

    create_group(run)
    compare_rights(run, [on_group("READ", run.group)], request, lambda: len(members(run)))


@rights_case("OffsetCommit")
def rights_to_commit(run):
    def request():
        return {"group_id": run.group, "topics": offsets(run.topic, next(numbers))}

    numbers = itertools.count()
    run.create_topic()
    needed = [on_group("READ", run.group), on_topic("READ", run.topic)]
    compare_rights(run, needed, request, lambda: committed_offset(run))


@rights_case("OffsetCommit")
def rights_to_commit_for_a_missing_topic(run):
    request = {"group_id": run.group, "topics": offsets(run.missing, 1)}
    compare_rights(run, [on_group("READ", run.group), on_topic("READ", run.missing)], request, fails=True)


@rights_case("OffsetFetch")
def rights_to_fetch_offsets(run):
    create_group(run)
    request = {"group_id": run.group, "topics": [{"name": run.topic, "partition_indexes": [0]}]}
    compare_rights(run, [on_group("DESCRIBE", run.group), on_topic("DESCRIBE", run.topic)], request)


@rights_case("OffsetFetch", first_version=2)
def rights_to_fetch_all_offsets(run):
    create_group(run)
    request = {"group_id": run.group, "topics": None}
    compare_rights(run, [on_group("DESCRIBE", run.group), on_topic("DESCRIBE", run.topic)], request)


@rights_case("OffsetDelete")
def rights_to_delete_offsets(run):
    def request():
        commit(run, 5)
        return {"group_id": run.group, "topics": [{"name": run.topic, "partitions": [{"partition_index": 0}]}]}

    run.create_topic()
    needed = [on_group("DELETE", run.group), on_topic("READ", run.topic)]
    compare_rights(run, needed, request, lambda: committed_offset(run))


@rights_case("DescribeGroups")
def rights_to_describe(run):
    run.create_topic()
    stable_member(run)
    request = {"groups": [run.group], "include_authorized_operations": True}
    compare_rights(run, [on_group("DESCRIBE", run.group)], request)


@rights_case("DescribeGroups", first_version=6)
def rights_to_describe_a_missing_group(run):
    compare_rights(run, [on_group("DESCRIBE", run.missing)], {"groups": [run.missing]}, fails=True)


@rights_case("ListGroups")
def rights_to_list(run):
    create_group(run)
    compare_rights(run, [on_group("DESCRIBE", run.group)], {})


@rights_case("DeleteGroups")
def rights_to_delete(run):
    def request():
        commit(run, 5)
        return {"groups_names": [run.group]}

    run.create_topic()
    compare_rights(run, [on_group("DELETE", run.group)], request, lambda: committed_offset(run))


@rights_case("DeleteGroups")
def rights_to_delete_a_missing_group(run):
    compare_rights(run, [on_group("DELETE", run.missing)], {"groups_names": [run.missing]}, fails=True)
