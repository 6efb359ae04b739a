"""Sends one request as many users, each of whom has other rights."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from fixtures.raw.acls import Operation, Pattern, Permission, Resource, Right, on_cluster
from fixtures.raw.protocol import succeeded

from .run import Run
from .secured import SPARE_USERS

OPERATIONS = [operation for operation in Operation if operation not in (Operation.UNKNOWN, Operation.ANY)]
NAMED_RESOURCES = [Resource.TOPIC, Resource.GROUP, Resource.TRANSACTIONAL_ID]

NO_RIGHTS = "no rights"
NEEDED_RIGHTS = "the needed rights"


def substitutes(right: Right) -> Iterator[tuple[str, list[Right]]]:
    """What a user may have in place of a right, with a label."""
    yield "nothing", []
    for operation in OPERATIONS:
        yield operation.name, [replace(right, operation=operation)]

    denial = replace(right, permission=Permission.DENY)
    yield "denied", [right, denial]
    yield "all denied", [right, replace(denial, operation=Operation.ALL)]
    yield "DESCRIBE denied", [right, replace(denial, operation=Operation.DESCRIBE)]
    yield "all but READ", [replace(right, operation=Operation.ALL), replace(denial, operation=Operation.READ)]

    other_types = [resource for resource in NAMED_RESOURCES if resource != right.resource]
    yield "other types", [Right(Operation.ALL, other, name) for other in other_types for name in ("*", right.name)]

    if right.resource != Resource.CLUSTER:
        yield "wildcard", [replace(right, name="*")]
        yield "prefix", [replace(right, name=right.name[:-1], pattern=Pattern.PREFIXED)]
        yield "whole name as a prefix", [replace(right, pattern=Pattern.PREFIXED)]
        yield "similar names", near_misses(right)
        yield "prefix denied", [right, replace(denial, name=right.name[:-1], pattern=Pattern.PREFIXED)]


def near_misses(right: Right) -> list[Right]:
    literals = [replace(right, name=name) for name in (right.name[:-1], right.name[:-1] + "*", right.name.upper())]
    prefixes = [replace(right, name=name, pattern=Pattern.PREFIXED) for name in (right.name + "x", right.name[1:], "*")]
    return literals + prefixes


def variations(needed: list[Right]) -> dict[str, list[Right]]:
    """Sets of rights by their labels. In most of them, one needed right is replaced and the others remain."""
    result = {NO_RIGHTS: [], NEEDED_RIGHTS: needed}
    for right in needed:
        others = [other for other in needed if other != right]
        for label, rights in substitutes(right):
            result[f"{right.resource.name.lower()}: {label}"] = others + rights

    # A right on the cluster can take the place of some other rights.
    if all(right.resource != Resource.CLUSTER for right in needed):
        result |= {f"cluster: {operation.name}": [on_cluster(operation.name)] for operation in OPERATIONS}
    return result


def compare_rights(
    run: Run,
    needed: list[Right],
    request: dict | Callable[[], dict],
    effect: Callable[[], object] | None = None,
    fails: bool = False,
) -> None:
    """Observes the responses to `request` without a login, and with each variation of the `needed` rights.

    `needed` has at most one right for each type of resource. Kafka must confirm that these rights make a difference,
    and that the request succeeds with them, unless it `fails` for another reason.

    A request that cannot be repeated is given as a function, which also prepares for it. The result of `effect` is
    observed after each request, so that a refused request cannot take effect unnoticed.
    """
    system = run.system
    rights = variations(needed)
    users = {label: SPARE_USERS[index] for index, label in enumerate(rights)}
    system.create_acls(*(right.of(users[label]) for label in rights for right in rights[label]))

    responses = {}
    for label, user in ({"no login": None} | users).items():
        fields = request() if callable(request) else request
        connection = system.connect_as(user) if user else system.connect_without_login()
        responses[label] = run.observe(label, run.send_on(connection, **fields).response())
        if effect:
            run.observe(f"{label}, effect", effect())

    if system.cluster.name == "kafka":
        assert succeeded(responses[NEEDED_RIGHTS]) != fails, responses[NEEDED_RIGHTS]
        assert not needed or run.observations[NEEDED_RIGHTS] != run.observations[NO_RIGHTS], "no right is needed"
