//! Kafka's topic ids (KIP-516). An id needs no state, and changes when a topic is created again or restored:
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

/// A topic that a request has asked for by its id. Its name may pass to another topic at any time, so whoever opens the
/// name must compare the id.
#[derive(Clone)]
pub struct Identified {
    pub name: Arc<str>,
    pub id: TopicId,
}

pub fn uuid(service: &Service, id: TopicId) -> Uuid {
    let prefix = service.cluster_id() & !Uuid::from(TopicId::MAX);
    prefix | Uuid::from(id)
}

/// Only the leader can say that an id is unknown. A topic that the caller may not see is unknown too.
pub async fn identify(handler: &Handler, asked: Uuid) -> Result<Identified, KafkaError> {
    handler.begin_part().await;
    if let Some(found) = local(&handler.service, asked) {
        return Ok(found);
    }
    handler.confirm().await?;
    let unknown =
        || KafkaError::new(ErrorCode::UNKNOWN_TOPIC_ID, format!("there is no topic with the id {asked:032x}"));
    local(&handler.service, asked).ok_or_else(unknown)
}

fn local(service: &Service, asked: Uuid) -> Option<Identified> {
    let id = asked as TopicId;
    let name = service.monitor().topic_name(id)?;
    (uuid(service, id) == asked && service.may_see(&name)).then_some(Identified { name, id })
}
