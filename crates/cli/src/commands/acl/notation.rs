//! Parses and formats principals, operations and resources as they appear in the arguments and the output of `seedlog
//! acl`.

use crate::output::table::table;
use seedlog_state::access::{Binding, Operation, Principal, ResourceType};
use serde_json::{Value, json};

/// Reads `NAME`, `CN=NAME` or `*`, also after the prefix that Kafka or the policy file uses.
pub fn parse_principal(given: &str) -> Result<Principal, String> {
    let name = given.strip_prefix("User:").or(given.strip_prefix("user:")).unwrap_or(given);
    format!("User:{name}").parse()
}

/// The shortest text that [`parse_principal`] reads as this principal.
pub fn principal_text(principal: &Principal) -> String {
    let full = principal.to_string();
    let short = full.replacen("User:", "", 1);
    if parse_principal(&short).as_ref() == Ok(principal) { short } else { full }
}

/// Parses an operation such as `alter-configs`. Kafka's spellings `AlterConfigs` and `ALTER_CONFIGS` also work.
pub fn parse_operation(given: &str) -> Result<Operation, String> {
    let plain = |name: &str| name.replace(['-', '_'], "").to_lowercase();
    let found = Operation::ALL.into_iter().find(|known| plain(operation_name(*known)) == plain(given));
    found.ok_or_else(|| format!("expected one of {}", operation_list(Operation::ALL)))
}

pub fn operation_name(operation: Operation) -> &'static str {
    match operation {
        Operation::All => "all",
        Operation::Read => "read",
        Operation::Write => "write",
        Operation::Create => "create",
        Operation::Delete => "delete",
        Operation::Alter => "alter",
        Operation::Describe => "describe",
        Operation::ClusterAction => "cluster-action",
        Operation::DescribeConfigs => "describe-configs",
        Operation::AlterConfigs => "alter-configs",
        Operation::IdempotentWrite => "idempotent-write",
    }
}

pub fn operation_list(all: impl IntoIterator<Item = Operation>) -> String {
    all.into_iter().map(operation_name).collect::<Vec<_>>().join(", ")
}

/// The name of the flag for this type.
pub fn resource_flag_name(resource_type: ResourceType) -> &'static str {
    match resource_type {
        ResourceType::Topic => "topic",
        ResourceType::Group => "group",
        ResourceType::Cluster => "cluster",
        ResourceType::TransactionalId => "transactional-id",
    }
}

/// The name of the resource, followed by `*` if it is a prefix.
pub fn name_pattern(acl: &Binding) -> String {
    if acl.is_prefix { format!("{}*", acl.name) } else { acl.name.clone() }
}

fn resource_text(acl: &Binding) -> String {
    let kind = resource_flag_name(acl.resource_type);
    if acl.resource_type == ResourceType::Cluster {
        return kind.to_owned();
    }
    // A literal name that ends in `*` would be mistaken for a prefix. Only Kafka's tools can create such an ACL.
    let looks_like_prefix = !acl.is_prefix && acl.name != "*" && acl.name.ends_with('*');
    format!("{kind} {}{}", name_pattern(acl), if looks_like_prefix { " (literal name)" } else { "" })
}

/// Describes what an ACL allows, such as `read on topic shop.*`.
pub fn access_text(acl: &Binding) -> String {
    format!("{} on {}", operation_name(acl.operation), resource_text(acl))
}

/// Names an ACL as the reason for an access.
pub fn reason_text(acl: &Binding) -> String {
    format!("the ACL of {}: {}", principal_text(&acl.principal), access_text(acl))
}

pub fn has_same_resource(one: &Binding, other: &Binding) -> bool {
    one.resource_type == other.resource_type && one.is_prefix == other.is_prefix && one.name == other.name
}

/// One row for each principal and resource.
pub fn as_table(acls: &[Binding]) -> String {
    let mut sorted = acls.to_vec();
    sorted.sort();
    let rows = sorted.chunk_by(|one, other| one.principal == other.principal && has_same_resource(one, other));
    let row = |acls: &[Binding]| {
        [
            principal_text(&acls[0].principal),
            resource_text(&acls[0]),
            operation_list(acls.iter().map(|acl| acl.operation)),
        ]
    };
    table(["PRINCIPAL", "RESOURCE", "OPERATIONS"], rows.map(row))
}

pub fn as_json(acl: &Binding) -> Value {
    json!({
        "principal": principal_text(&acl.principal),
        "resource_type": resource_flag_name(acl.resource_type),
        "resource_name": acl.name,
        "is_prefix": acl.is_prefix,
        "operation": operation_name(acl.operation),
    })
}

pub fn as_json_list(acls: &[Binding]) -> Value {
    acls.iter().map(as_json).collect()
}
