//! Converts between seedlog's topic ids and Kafka's topic UUIDs (KIP-516). A UUID is derived rather than stored, and
//! changes when a topic is recreated or restored:
//!
//! ```text
//! | the first 12 bytes of the cluster id | seedlog's topic id u32 |
//! ```

use super::error::KafkaError;
use super::handler::Handler;
use crate::service::Service;
use seedlog_kafka::{ErrorCode, Uuid};
use seedlog_state::topics::TopicId;
use std::sync::Arc;

/// A topic that was looked up by its UUID. The topic can be deleted and recreated at any time, so a caller that opens
/// it by `name` must check that it still has this `id`.
#[derive(Clone)]
pub struct ResolvedTopic {
    pub name: Arc<str>,
    pub id: TopicId,
}

pub fn uuid(service: &Service, id: TopicId) -> Uuid {
    let prefix = service.cluster_id().0 & !Uuid::from(TopicId::MAX);
    prefix | Uuid::from(id)
}

/// The reverse of [`uuid`]. `None` if the UUID belongs to another cluster.
pub fn topic_id(service: &Service, given: Uuid) -> Option<TopicId> {
    Some(given as TopicId).filter(|id| uuid(service, *id) == given)
}

/// Finds the topic with the UUID `asked`, catching up with the leader before it reports an unknown id. A topic that the
/// caller may not see is also reported as unknown.
pub async fn resolve_uuid(handler: &Handler, asked: Uuid) -> Result<ResolvedTopic, KafkaError> {
    handler.begin_part().await;
    if let Some(found) = find_locally(&handler.service, asked) {
        return Ok(found);
    }
    handler.confirm().await?;
    let unknown =
        || KafkaError::new(ErrorCode::UNKNOWN_TOPIC_ID, format!("there is no topic with the id {asked:032x}"));
    find_locally(&handler.service, asked).ok_or_else(unknown)
}

fn find_locally(service: &Service, asked: Uuid) -> Option<ResolvedTopic> {
    let id = topic_id(service, asked)?;
    let name = service.monitor().topic_name(id)?;
    service.may_see_topic(&name).then_some(ResolvedTopic { name, id })
}
