//! Finds records by time, for all protocols. As in Kafka, a time means the timestamp of a record, in milliseconds since
//! 1970: that of its producer, or the append time if the topic has `message.timestamp.type=LogAppendTime`.
//!
//! Producer timestamps need not ascend, so a lookup has to scan batches, usually those of one segment.

use crate::batches::scan::{BatchScan, ScannedBatch};
use crate::read::{Reader, while_running};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX};
use seedlog_records::Batch;
use seedlog_state::topics::PartitionState;
use std::ops::Range;

/// A record that [`Reader::first_since`] has found.
pub(crate) struct OffsetAndTimestamp {
    pub offset: u64,
    pub timestamp_ms: i64,
}

/// Returns an upper bound on the timestamps of all records that the partition has ever held.
pub(crate) fn timestamp_ms_max(partition: &PartitionState, shows_append_time: bool) -> i64 {
    let time_ms = if shows_append_time { partition.last_time_ms } else { partition.timestamp_ms_max };
    i64::try_from(time_ms).unwrap_or(i64::MAX)
}

impl Reader {
    /// [`timestamp_ms_max`] in the applied state of this node.
    pub fn timestamp_ms_max(&self) -> Result<i64, ApiError> {
        Ok(timestamp_ms_max(&self.state()?, self.partition.shows_append_time()))
    }

    /// The offsets from the first record with a timestamp of at least `time_ms` to the end. Asks the leader.
    pub async fn offsets_since(&self, time_ms: i64) -> Result<Range<u64>, ApiError> {
        self.check_permission()?;
        let end = self.confirmed_end().await?;
        // The box keeps the future small for the reads that start at an offset.
        let found = Box::pin(self.first_since(self.first()..end, time_ms)).await?;
        Ok(found.map_or(end, |found| found.offset)..end)
    }

    /// Waits for the first record at or after `from` with a timestamp of at least `time_ms`, and returns its offset.
    ///
    /// If a trim may have deleted that record, a trimmed offset is returned instead. The caller's read then fails
    /// rather than silently skipping records.
    pub async fn wait_for_time(&self, mut from: u64, time_ms: i64) -> Result<u64, ApiError> {
        loop {
            while_running(&self.service, self.partition.wait_for(from)).await?;
            let end = self.offsets()?.end;
            if self.timestamp_ms_max()? >= time_ms {
                let found = Box::pin(self.first_since(from..end, time_ms)).await?;
                if self.first() > from {
                    return Ok(from);
                }
                if let Some(found) = found {
                    return Ok(found.offset);
                }
            }
            from = from.max(end);
        }
    }

    /// The first record among `offsets` with a timestamp of at least `time_ms`. This node must be able to read them.
    pub async fn first_since(
        &self,
        mut offsets: Range<u64>,
        time_ms: i64,
    ) -> Result<Option<OffsetAndTimestamp>, ApiError> {
        while let Some(candidates) = self.candidates_since(offsets.clone(), time_ms).await? {
            offsets.start = candidates.end;
            let mut scan = BatchScan::new(self, candidates);
            while let Some(scanned) = scan.next().await? {
                if let Some(found) = self.first_in_batch(scanned, time_ms).await? {
                    // After a gap, a scan can return a batch that is past its end.
                    return Ok(Some(found).filter(|found| found.offset < offsets.end));
                }
            }
        }
        Ok(None)
    }

    /// The first part of `offsets` that can have a timestamp of at least `time_ms`. Reads no records.
    pub async fn candidates_since(&self, offsets: Range<u64>, time_ms: i64) -> Result<Option<Range<u64>>, ApiError> {
        if offsets.is_empty() {
            return Ok(None);
        }
        let time_ms = u64::try_from(time_ms).unwrap_or(0);
        let found = if self.partition.shows_append_time() {
            let first = self.partition.first_appended_since(time_ms).await;
            first.map_err(|error| self.api_error(error))?..offsets.end
        } else {
            let stretches = self.partition.stretches(offsets.start, time_ms, 1).await;
            let Some(stretch) = stretches.map_err(|error| self.api_error(error))?.pop() else { return Ok(None) };
            stretch.offsets
        };
        let candidates = found.start.max(offsets.start)..found.end.min(offsets.end);
        Ok(Some(candidates).filter(|candidates| !candidates.is_empty()))
    }

    async fn first_in_batch(
        &self,
        scanned: ScannedBatch,
        time_ms: i64,
    ) -> Result<Option<OffsetAndTimestamp>, ApiError> {
        let ScannedBatch { stored, skipped } = scanned;
        let message = self.to_message(&stored, 0, self.partition.shows_append_time());
        if message.timestamp_ms(Batch::timestamp_ms_max_of(&message.batch)) < time_ms {
            return Ok(None);
        }

        let find = move |batch: Batch, _: &_| {
            for record in batch.records(DECOMPRESSED_BYTES_MAX)?.iter_from(skipped) {
                let record = record?;
                let timestamp_ms = message.timestamp_ms(record.timestamp_ms);
                if timestamp_ms >= time_ms {
                    return Ok(Some(OffsetAndTimestamp {
                        offset: message.first_offset + u64::from(record.offset_delta),
                        timestamp_ms,
                    }));
                }
            }
            Ok(None)
        };
        self.service.inspect_batch(stored.batch, find).await
    }
}
