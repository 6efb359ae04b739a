"""The rights that requests about the cluster, its users and its ACLs need."""

import itertools

from fixtures.raw.acls import ANY_ACL, on_cluster, on_topic
from fixtures.raw.sasl import ITERATIONS, credential

from ..logs import config_entries, quorum_request
from ..registry import rights_case
from ..rights import compare_rights
from ..secured import PASSWORD, USER

BROKER_RESOURCE = 4
ACLS_OF_USER = ANY_ACL | {"principal_filter": f"User:{USER}"}


def broker_request(run, **fields) -> dict:
    return {"resources": [{"resource_type": BROKER_RESOURCE, "resource_name": str(run.system.leader_id), **fields}]}


def delete_acls_of_user(run) -> dict:
    return run.system.call("DeleteAcls", filters=[ACLS_OF_USER])


@rights_case("ApiVersions")
def rights_to_negotiate(run):
    compare_rights(run, [], {"client_software_name": "suite", "client_software_version": "1.0"})

    # The systems announce different APIs.
    for label, response in run.observations.items():
        run.observations[label] = response["error_code"]


@rights_case("DescribeCluster")
def rights_to_describe(run):
    compare_rights(run, [on_cluster("DESCRIBE")], {"include_cluster_authorized_operations": True})


@rights_case("Metadata", first_version=8, last_version=10)
def rights_to_describe_the_cluster(run):
    compare_rights(run, [on_cluster("DESCRIBE")], {"topics": [], "include_cluster_authorized_operations": True})


@rights_case("DescribeLogDirs")
def rights_to_describe_sizes(run):
    run.create_topic()
    compare_rights(run, [on_cluster("DESCRIBE")], {"topics": [{"topic": run.topic, "partitions": [0]}]})


@rights_case("AlterPartitionReassignments")
def rights_to_reassign(run):
    run.create_topic()
    partitions = [{"partition_index": 0, "replicas": list(run.system.nodes)}]
    compare_rights(run, [on_cluster("ALTER")], {"topics": [{"name": run.topic, "partitions": partitions}]})


@rights_case("ListPartitionReassignments")
def rights_to_list_reassignments(run):
    compare_rights(run, [on_cluster("DESCRIBE")], {"topics": None})


@rights_case("DescribeConfigs")
def rights_to_describe_a_broker(run):
    compare_rights(run, [on_cluster("DESCRIBE_CONFIGS")], broker_request(run, configuration_keys=["num.partitions"]))


@rights_case("AlterConfigs")
@rights_case("IncrementalAlterConfigs")
def rights_to_change_a_broker(run):
    request = broker_request(run, configs=config_entries({"log.retention.ms": "1000"})) | {"validate_only": True}
    compare_rights(run, [on_cluster("ALTER_CONFIGS")], request)


@rights_case("IncrementalAlterConfigs", short=True)
def rights_to_change_the_defaults(run):
    resource = {"resource_type": BROKER_RESOURCE, "resource_name": ""}
    request = {"resources": [resource | {"configs": config_entries({"log.retention.ms": "1000"})}]}
    compare_rights(run, [on_cluster("ALTER_CONFIGS")], request | {"validate_only": True})


@rights_case("DescribeQuorum")
def rights_to_describe_the_quorum(run):
    compare_rights(run, [on_cluster("DESCRIBE")], quorum_request())

    # The two logs have different entries.
    for label, response in run.observations.items():
        run.observations[label] = response if isinstance(response, str) else response["error_code"]


@rights_case("DescribeClientQuotas")
def rights_to_describe_quotas(run):
    compare_rights(run, [on_cluster("DESCRIBE_CONFIGS")], {"components": []})


@rights_case("DescribeAcls")
def rights_to_describe_acls(run):
    run.system.create_acls(on_topic("READ", run.topic).of(USER))
    compare_rights(run, [on_cluster("DESCRIBE")], ACLS_OF_USER)


@rights_case("CreateAcls", short=True)
def rights_to_create_acls(run):
    request = {"creations": [on_topic("READ", run.topic).of(USER)]}
    compare_rights(run, [on_cluster("ALTER")], request, lambda: delete_acls_of_user(run))


@rights_case("DeleteAcls")
def rights_to_delete_acls(run):
    def request():
        run.system.call("CreateAcls", creations=[on_topic("READ", run.topic).of(USER)])
        return {"filters": [ACLS_OF_USER]}

    compare_rights(run, [on_cluster("ALTER")], request, lambda: delete_acls_of_user(run))


@rights_case("DescribeUserScramCredentials")
def rights_to_describe_users(run):
    compare_rights(run, [on_cluster("DESCRIBE")], {"users": [{"name": USER}]})


@rights_case("AlterUserScramCredentials", short=True)
def rights_to_change_users(run):
    def request():
        return {"upsertions": [credential(user, PASSWORD, iterations=next(iterations))]}

    def description():
        run.system.pass_barrier()
        return run.system.send("DescribeUserScramCredentials", users=[{"name": user}]).response()

    user = run.name("user")
    iterations = itertools.count(ITERATIONS)
    compare_rights(run, [on_cluster("ALTER")], request, description)
