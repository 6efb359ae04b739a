//! The *object* of a permission check: the string that identifies a resource in the policy file.
//!
//! The object of a topic is its name. Groups, transactional ids and the cluster use strings that are not valid topic
//! names.

use seedlog_state::access::{CLUSTER_NAME, ResourceType};

/// The object of calls that concern the whole cluster. Only a rule for all objects, such as `*`, applies to it.
pub const CLUSTER: &str = "";

/// A special object that checks whether the caller may perform the action on at least one topic, which need not exist.
/// Deny rules are considered only if they cover all topics.
pub const ANY_TOPIC: &str = "any topic";

/// A special object that checks whether the caller may perform the action on each topic that could exist. The check
/// fails if the model cannot prove this, such as one with deny rules.
pub const EVERY_TOPIC: &str = "every topic";

pub(crate) const GROUP_PREFIX: &str = "group:";
pub(crate) const TRANSACTION_PREFIX: &str = "transaction:";

/// The object of a consumer group.
pub fn group(name: &str) -> String {
    format!("{GROUP_PREFIX}{name}")
}

/// The object of a transactional id.
pub fn transaction(id: &str) -> String {
    format!("{TRANSACTION_PREFIX}{id}")
}

/// The object of a resource, whose name must be valid for its type.
pub fn object_of(resource_type: ResourceType, name: &str) -> String {
    match resource_type {
        ResourceType::Topic => name.to_owned(),
        ResourceType::Group => group(name),
        ResourceType::Cluster => CLUSTER.to_owned(),
        ResourceType::TransactionalId => transaction(name),
    }
}

/// The inverse of [`object_of`].
pub(crate) fn resource_of(object: &str) -> (ResourceType, &str) {
    if let Some(name) = object.strip_prefix(GROUP_PREFIX) {
        return (ResourceType::Group, name);
    }
    if let Some(id) = object.strip_prefix(TRANSACTION_PREFIX) {
        return (ResourceType::TransactionalId, id);
    }
    if object == CLUSTER { (ResourceType::Cluster, CLUSTER_NAME) } else { (ResourceType::Topic, object) }
}

/// Describes the object for an error message, such as `the topic "orders"`.
pub fn describe_object(object: &str) -> String {
    match object {
        CLUSTER => "the cluster".to_owned(),
        ANY_TOPIC => object.to_owned(),
        other if other.starts_with(GROUP_PREFIX) || other.starts_with(TRANSACTION_PREFIX) => {
            format!("the object {other:?}")
        }
        topic => format!("the topic {topic:?}"),
    }
}
