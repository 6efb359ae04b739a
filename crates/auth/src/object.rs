//! The object of a call: the name of a topic, or one of two texts that no topic can have as its name.

/// The object of calls that concern the whole cluster. Only a rule for all objects, such as `*`, applies to it.
pub const CLUSTER: &str = "";

/// Asks whether the caller may do the action with at least one topic, which need not exist. The answer is also yes if
/// narrower rules than `*` deny each topic that other rules allow.
pub const ANY_TOPIC: &str = "any topic";

/// The object in a sentence.
pub fn shown(object: &str) -> String {
    match object {
        CLUSTER => "the cluster".to_owned(),
        ANY_TOPIC => object.to_owned(),
        topic => format!("the topic {topic:?}"),
    }
}
