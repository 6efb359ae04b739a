"""ACLs and their filters, as they appear in requests."""

from dataclasses import dataclass
from enum import IntEnum

# The values are those of Kafka's protocol.
Resource = IntEnum("Resource", "UNKNOWN ANY TOPIC GROUP CLUSTER TRANSACTIONAL_ID DELEGATION_TOKEN USER", start=0)
Pattern = IntEnum("Pattern", "UNKNOWN ANY MATCH LITERAL PREFIXED", start=0)
Permission = IntEnum("Permission", "UNKNOWN ANY DENY ALLOW", start=0)
Operation = IntEnum(
    "Operation",
    "UNKNOWN ANY ALL READ WRITE CREATE DELETE ALTER DESCRIBE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS "
    "IDEMPOTENT_WRITE",
    start=0,
)

CLUSTER_NAME = "kafka-cluster"

# The filter that matches all ACLs.
ANY_ACL = {
    "resource_type_filter": Resource.ANY,
    "resource_name_filter": None,
    "pattern_type_filter": Pattern.ANY,
    "principal_filter": None,
    "host_filter": None,
    "operation": Operation.ANY,
    "permission_type": Permission.ANY,
}


@dataclass(frozen=True)
class Right:
    """An ACL without its principal."""

    operation: Operation
    resource: Resource
    name: str
    pattern: Pattern = Pattern.LITERAL

    def of(self, user: str) -> dict:
        """An element of the field `creations` of CreateAcls."""
        return {
            "resource_type": self.resource,
            "resource_name": self.name,
            "resource_pattern_type": self.pattern,
            "principal": f"User:{user}",
            "host": "*",
            "operation": self.operation,
            "permission_type": Permission.ALLOW,
        }


def on_topic(operation: str, name: str, pattern: Pattern = Pattern.LITERAL) -> Right:
    return Right(Operation[operation], Resource.TOPIC, name, pattern)


def on_group(operation: str, name: str) -> Right:
    return Right(Operation[operation], Resource.GROUP, name)


def on_transactional_id(operation: str, name: str) -> Right:
    return Right(Operation[operation], Resource.TRANSACTIONAL_ID, name)


def on_cluster(operation: str) -> Right:
    return Right(Operation[operation], Resource.CLUSTER, CLUSTER_NAME)
