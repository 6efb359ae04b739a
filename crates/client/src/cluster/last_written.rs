//! Notices that a producer would continue in another history, as `last_read.rs` does for a tail.
//!
//! All partitions share one replicated log. So a log that has a producer's last record has its earlier records, too.

use super::last_read::may_be_read_later;
use crate::client::{Client, Fetch, Start};
use crate::error::Error;
use crate::topics::present;
use seedlog_api::ApiError;
use seedlog_api::v1::StoredBatch;
use seedlog_records::{Batch, ProducerSequence};
use std::time::Duration;

/// The last batch that the log has acknowledged to a producer.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastWritten {
    pub partition: u32,
    /// The offset of the last record.
    pub offset: u64,
    /// The producer's position after the batch.
    pub after: ProducerSequence,
}

impl LastWritten {
    /// Asks whether the log still has the batch. `client` addresses the topic.
    ///
    /// A gap: if the log does not know the producer, and the record is trimmed or damaged, or the caller may not read it,
    /// only the end of the partition is compared.
    ///
    /// # Errors
    /// [`Error::OtherHistory`] if the log lacks the batch, and those of the calls.
    pub async fn check(&self, client: &Client) -> Result<(), Error> {
        let is_there = match client.describe_for_produce(Some(self.after.id)).await {
            Ok(described) => described.producer.get(self.partition as usize).is_some_and(|known| {
                // Sequences wrap. The log is ahead if it has batches whose answers were lost.
                let is_reached = self.after.records_until(known.next_sequence) <= ProducerSequence::SEQUENCE_MAX / 2;
                (known.epoch, is_reached) >= (self.after.epoch.into(), true)
            }),
            Err(Error::Server(ApiError::ProducerForgotten { .. })) => self.has_record(client).await?,
            Err(error) => return Err(error),
        };
        if is_there { Ok(()) } else { Err(Error::OtherHistory { offset: self.offset }) }
    }

    async fn has_record(&self, client: &Client) -> Result<bool, Error> {
        let topic = present(client.describe_for_produce(None).await?.topic)?;
        if topic.partitions.get(self.partition as usize).is_none_or(|it| it.next_offset <= self.offset) {
            return Ok(false);
        }
        let fetch = Fetch { start: Start::Offset(self.offset), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        let batches = match client.partition(self.partition).fetch_batches(fetch).await {
            Err(error) if may_be_read_later(&error) => return Err(error),
            read => read.unwrap_or_default(),
        };
        let is_own = |stored: &StoredBatch| Batch::producer_of(&stored.batch).is_some_and(|it| it.id == self.after.id);
        Ok(batches.first().is_none_or(is_own))
    }
}
