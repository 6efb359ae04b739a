"""DescribeGroups, ListGroups and DeleteGroups."""

from ..groups import commit, compare_group, compare_offsets, join, leave, stable_member, start_rebalance, sync
from ..registry import case


def pass_through_states(run):
    """Takes the group through its states, and yields a label in each."""
    yield "unknown"

    run.create_topic()
    commit(run, 1)
    yield "only offsets"

    member = join(run, group_instance_id="instance")
    yield "before the assignment"

    sync(run, member)
    yield "stable"

    joining = start_rebalance(run, member)
    yield "during a rebalance"

    leave(run, member)
    leave(run, member | {"member_id": joining.response()["member_id"], "group_instance_id": None})
    yield "empty"


@case("DescribeGroups", short=True)
def descriptions(run):
    for label in pass_through_states(run):
        run.compare(label, groups=[run.group])

    run.compare("operations", groups=[run.group], include_authorized_operations=True)
    run.compare("twice", groups=[run.group, run.group])
    run.compare("empty group id", groups=[""])
    run.compare("no groups", groups=[])
    run.compare("follower", run.system.follower, groups=[run.group])


@case("ListGroups", short=True)
def states(run):
    for label in pass_through_states(run):
        run.compare(label)
    run.compare("follower", run.system.follower)


@case("ListGroups", first_version=4)
def filters(run):
    run.create_topic()
    commit(run, 1)
    stable_member(run, group_id=run.name("workers"), protocol_type="connect")

    for names in ("Stable", "EMPTY", "Empty,Stable", "Dead", "nonsense"):
        run.compare(f"states {names}", states_filter=names.split(","))
    for names in ("classic", "Classic", "consumer", "share,classic", "nonsense"):
        run.compare(f"types {names}", types_filter=names.split(","))


@case("DeleteGroups", short=True)
def deletion(run):
    run.create_topic()
    commit(run, 1)
    member = stable_member(run)
    run.compare("with a member", groups_names=[run.group])

    leave(run, member)
    run.compare("known and unknown", groups_names=[run.group, run.missing])
    compare_group(run)
    compare_offsets(run)

    commit(run, 2)
    run.compare("twice", groups_names=[run.group, run.group])
    run.compare("empty group id", groups_names=[""])
    run.compare("no groups", groups_names=[])
