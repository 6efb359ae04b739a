//! Decides which schemas a caller may see.
//!
//! A producer can name any schema id in a record, so the permission to read the record is not enough. The schema must
//! also have a subject that names a topic that the caller may read, or no topic at all.

use crate::service::{Service, name_or_default};
use seedlog_api::check_topic_name;
use seedlog_auth::{EVERY_TOPIC, Permission};
use seedlog_schemas::{RegistryView, SchemaRegistry, SubjectFilter};
use std::sync::Arc;

/// The node's registry as the caller may see it while it reads `topic`, if the node has one.
pub fn registry_view(
    service: &Service,
    registry: Option<&Arc<dyn SchemaRegistry>>,
    topic: &str,
) -> Option<RegistryView> {
    let registry = registry?.clone();
    let filter = (!service.may(Permission::READ, EVERY_TOPIC)).then(|| {
        let service = service.clone();
        Arc::new(move |subject: &str| may_see_subject(&service, subject)) as Arc<SubjectFilter>
    });
    Some(RegistryView { registry, topic: name_or_default(topic).into(), filter })
}

fn may_see_subject(service: &Service, subject: &str) -> bool {
    let topics = service.monitor().state().topics;
    topic_of(subject, |name| topics.find(name).is_some()).is_none_or(|topic| service.may(Permission::READ, topic))
}

/// The topic that a subject names, by the strategies of Confluent's serializers.
///
/// `TOPIC-key` and `TOPIC-value` name a topic even if it was deleted, or is in another cluster. `TOPIC-RECORD` looks
/// like any name with a hyphen, so it counts only if the topic `exists`.
fn topic_of(subject: &str, exists: impl Fn(&str) -> bool) -> Option<&str> {
    // A subject in a context has the form `:.CONTEXT:NAME`.
    let name = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name);
    let of_part = name.strip_suffix("-key").or_else(|| name.strip_suffix("-value"));
    let of_record = || name.rmatch_indices('-').map(|(at, _)| &name[..at]).find(|topic| exists(topic));
    of_part.filter(|topic| check_topic_name(topic).is_ok()).or_else(of_record)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_names_at_most_one_topic() {
        for (subject, topic) in [
            ("orders-value", Some("orders")),
            ("orders-deleted-key", Some("orders-deleted")),
            (":.eu:orders-value", Some("orders")),
            ("orders-com.shop.Order", Some("orders")),
            ("orders-eu-com.shop.Order", Some("orders-eu")),
            ("com.shop.Order", None),
            ("shared-types.proto", None),
            ("any topic-value", None),
        ] {
            assert_eq!(topic_of(subject, |name| ["orders", "orders-eu"].contains(&name)), topic, "{subject}");
        }
    }
}
