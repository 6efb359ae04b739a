//! The object of a call: the name of a topic, or a text that no topic can have as its name.

/// The object of calls that concern the whole cluster. Only a rule for all objects, such as `*`, applies to it.
pub const CLUSTER: &str = "";

/// Asks whether the caller may do the action with at least one topic, which need not exist. This is also allowed if
/// narrower rules than `*` deny each topic that other rules allow.
pub const ANY_TOPIC: &str = "any topic";

const GROUP: &str = "group:";
const TRANSACTION: &str = "transaction:";

/// The object of a consumer group.
pub fn group(name: &str) -> String {
    format!("{GROUP}{name}")
}

/// The object of a transactional id.
pub fn transaction(id: &str) -> String {
    format!("{TRANSACTION}{id}")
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
