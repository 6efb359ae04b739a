//! Deletes the oldest records of a partition, for all APIs.

use crate::service::{Service, TargetPartition};
use seedlog_api::ApiError;

/// Refuses to delete records of an open transaction. The stable end only grows, so the result stays valid.
pub async fn check_no_open_transaction_before(
    service: &Service,
    target: &TargetPartition,
    offset: u64,
) -> Result<(), ApiError> {
    let blocked_at = || target.partition.state().ok()?.first_open_offset.filter(|open| *open < offset);
    if blocked_at().is_some() {
        service.confirm().await?;
    }
    let Some(open) = blocked_at() else { return Ok(()) };
    let what = format!("cannot trim up to offset {offset}: an open transaction begins at offset {open}");
    Err(ApiError::TopicRefused { what })
}

/// Trims a partition and returns its new first offset.
pub async fn trim_partition(
    service: &Service,
    topic: &str,
    target: &TargetPartition,
    offset: u64,
) -> Result<u64, ApiError> {
    check_no_open_transaction_before(service, target, offset).await?;
    target.partition.trim(offset).await.map_err(|error| service.trim_error(error, topic))
}
