"""Creating, listing and deleting ACLs."""

from fixtures.raw.acls import ANY_ACL, Operation, Pattern, Permission, Resource, on_cluster, on_group, on_topic

from ..registry import case, tool_case
from ..secured import USER

ACL = on_topic("READ", "shop.orders").of("billing")
ACLS = [
    ACL,
    on_topic("WRITE", "shop.orders").of("billing"),
    on_topic("ALL", "shop.orders").of("CN=web"),
    on_topic("READ", "shop.orders", Pattern.PREFIXED).of("audit"),
    on_topic("READ", "shop.", Pattern.PREFIXED).of("billing"),
    on_topic("READ", "shop.").of("billing"),
    on_topic("READ", "shop.orders.eu", Pattern.PREFIXED).of("billing"),
    on_topic("DESCRIBE", "*").of("*"),
    on_topic("DESCRIBE", "*", Pattern.PREFIXED).of("audit"),
    on_group("READ", "shop.orders").of("billing"),
    on_group("READ", "*").of("audit"),
    on_cluster("DESCRIBE").of("audit"),
]

FILTERS = {
    "all": {},
    **{f"resource {resource.name}": {"resource_type_filter": resource} for resource in Resource},
    **{f"operation {operation.name}": {"operation": operation} for operation in Operation},
    **{f"permission {permission.name}": {"permission_type": permission} for permission in Permission},
    **{f"host {host!r}": {"host_filter": host} for host in ("*", "127.0.0.1", "")},
    **{
        f"principal {principal!r}": {"principal_filter": principal}
        for principal in ("User:billing", "User:*", "User:CN=web", "User:web", "billing", "Group:billing", "")
    },
    **{
        f"pattern {pattern.name}, name {name!r}": {"pattern_type_filter": pattern, "resource_name_filter": name}
        for pattern in (Pattern.ANY, Pattern.MATCH, Pattern.LITERAL, Pattern.PREFIXED)
        for name in (None, "shop.orders", "shop.", "other", "*", "")
    },
    "pattern UNKNOWN": {"pattern_type_filter": Pattern.UNKNOWN},
    "several fields": {
        "resource_type_filter": Resource.TOPIC,
        "resource_name_filter": "shop.orders",
        "pattern_type_filter": Pattern.MATCH,
        "principal_filter": "User:billing",
        "operation": Operation.READ,
    },
}

UNUSUAL_ACLS = {
    **{f"resource {resource.name}": {"resource_type": resource} for resource in Resource},
    **{f"pattern {pattern.name}": {"resource_pattern_type": pattern} for pattern in Pattern},
    **{f"operation {operation.name}": {"operation": operation} for operation in Operation},
    **{f"permission {permission.name}": {"permission_type": permission} for permission in Permission},
    **{f"principal {principal!r}": {"principal": principal} for principal in ("billing", "Group:a", "User:", "")},
    "host": {"host": "127.0.0.1"},
    "empty name": {"resource_name": ""},
    "name of no topic": {"resource_name": "a b"},
    "wildcard for the cluster": {"resource_type": Resource.CLUSTER, "resource_name": "*"},
}


@case("CreateAcls", short=True)
def creation_without_an_authorizer(run):
    run.compare("create", creations=[ACL])


@case("DescribeAcls", short=True)
def description_without_an_authorizer(run):
    run.compare("describe", **ANY_ACL)


@case("DeleteAcls", short=True)
def deletion_without_an_authorizer(run):
    run.compare("delete", filters=[ANY_ACL])


@case("CreateAcls", secured=True)
def creation(run):
    run.compare("none", creations=[])
    run.compare("twice", creations=[ACL, ACL])
    run.compare("again", creations=[ACL])
    run.compare("valid beside invalid", creations=[ACL | {"resource_name": ""}, *ACLS])
    run.compare_effect("ACLs", "DescribeAcls", **ANY_ACL)


@case("CreateAcls", secured=True, first_version=3)
def unusual_acls(run):
    for label, fields in UNUSUAL_ACLS.items():
        run.observe(label, run.send(creations=[ACL | fields]).response())
        run.compare_effect(f"{label}, stored", "DeleteAcls", filters=[ANY_ACL])


@case("DescribeAcls", secured=True, short=True)
def filters(run):
    run.system.create_acls(*ACLS)
    for label, fields in FILTERS.items():
        run.compare(label, **ANY_ACL | fields)


@case("DeleteAcls", secured=True)
def deletion_filters(run):
    requests = {label: [ANY_ACL | fields] for label, fields in FILTERS.items()}
    requests["none"] = []
    requests["overlapping"] = requests["operation READ"] + requests["resource GROUP"]

    for label, filters in requests.items():
        run.system.call("CreateAcls", creations=ACLS)
        run.observe(label, run.send(filters=filters).response())
        run.observe(f"{label}, the rest", run.send(filters=[ANY_ACL]).response())


@tool_case("kafka-acls", secured=True)
def life_cycle(run):
    billing = "--allow-principal User:billing"
    consumer = f"{billing} --consumer --topic shop. --group billing --resource-pattern-type prefixed"
    run.compare_output("add without the right", f"--add {consumer}", fails=True)
    run.compare_output("list without the right", "--list", fails=True)

    run.system.create_acls(on_cluster("ALTER").of(USER))
    run.compare_output("add a consumer", f"--add {consumer}")
    run.compare_output("add a producer", f"--add {billing} --producer --topic bills --transactional-id b --idempotent")
    run.compare_output("add a wildcard", "--add --allow-principal User:* --operation Describe --topic *")
    run.compare_output("list", "--list")
    run.compare_output("list a principal", "--list --principal User:billing")
    run.compare_output("list matches", "--list --topic shop.orders --resource-pattern-type match")

    run.compare_output("remove a consumer", f"--remove --force {consumer}")
    run.compare_output("remove a topic", "--remove --force --topic bills")
    run.compare_output("list the rest", "--list")
    run.compare_effect("ACLs", "DescribeAcls", **ANY_ACL)
