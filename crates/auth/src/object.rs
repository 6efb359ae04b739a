//! The object of a call: the name of a topic, or a text that no topic can have as its name.

use seedlog_state::access::{CLUSTER_NAME, ResourceType};

/// The object of calls that concern the whole cluster. Only a rule for all objects, such as `*`, applies to it.
pub const CLUSTER: &str = "";

/// Asks whether the caller may do the action with at least one topic, which need not exist. This is also allowed if
/// narrower rules than `*` deny each topic that other rules allow.
pub const ANY_TOPIC: &str = "any topic";

pub(crate) const GROUP: &str = "group:";
pub(crate) const TRANSACTION: &str = "transaction:";

/// The object of a consumer group.
pub fn group(name: &str) -> String {
    format!("{GROUP}{name}")
}

/// The object of a transactional id.
pub fn transaction(id: &str) -> String {
    format!("{TRANSACTION}{id}")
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
    if let Some(name) = object.strip_prefix(GROUP) {
        return (ResourceType::Group, name);
    }
    if let Some(id) = object.strip_prefix(TRANSACTION) {
        return (ResourceType::TransactionalId, id);
    }
    if object == CLUSTER { (ResourceType::Cluster, CLUSTER_NAME) } else { (ResourceType::Topic, object) }
}

/// The object in a sentence.
pub fn shown(object: &str) -> String {
    match object {
        CLUSTER => "the cluster".to_owned(),
        ANY_TOPIC => object.to_owned(),
        other if other.starts_with(GROUP) || other.starts_with(TRANSACTION) => format!("the object {other:?}"),
        topic => format!("the topic {topic:?}"),
    }
}
