//! The APIs of share groups (KIP-932). docs/internals/share-groups.md explains the design.
//!
//! `heartbeat.rs` handles the membership, `session.rs` the fetches and acknowledgements of a connection, and `read.rs`
//! reads the records that the leader has locked. The other files are for administrators.

pub(super) mod configs;
pub(super) mod describe;
pub(super) mod heartbeat;
pub(super) mod offsets;
mod read;
pub(super) mod session;

use super::error::KafkaError;
use super::handler::Handler;
use crate::queues::level_obstacle;
use seedlog_kafka::ErrorCode;

async fn check_level(handler: &Handler) -> Result<(), KafkaError> {
    level_obstacle(&handler.service)
        .await?
        .map_or(Ok(()), |what| Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what)))
}

fn not_found(group: &str) -> KafkaError {
    KafkaError::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {group} is not a share group."))
}
