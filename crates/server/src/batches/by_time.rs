//! Finds records by time, for all protocols. As in Kafka, a time means the timestamp of a record, in milliseconds since
//! 1970: that of its producer, or the append time if the topic had `message.timestamp.type=LogAppendTime` then.
//!
//! Producer timestamps need not ascend, so a lookup has to scan batches, usually those of one segment.

use super::decode::inspect_batch;
use super::scan::{BatchScan, ScannedBatch};
use crate::read::{Reader, while_running};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX};
use seedlog_records::Batch;
use seedlog_state::settings::TimestampTypes;
use seedlog_state::topics::PartitionState;
use std::ops::Range;

/// A record that [`Reader::first_since`] has found.
pub(crate) struct OffsetAndTimestamp {
    pub offset: u64,
    pub timestamp_ms: i64,
}

/// Consecutive offsets whose records have the same timestamp type.
pub(crate) struct TimestampRange {
    pub offsets: Range<u64>,
    pub shows_append_time: bool,
}

/// Returns an upper bound on the timestamps of all records that the partition has ever held.
pub(crate) fn timestamp_ms_max(partition: &PartitionState, types: &TimestampTypes) -> i64 {
    let appended_ms = if types.may_show_append_time() { partition.last_time_ms } else { 0 };
    let created_ms = if types.may_show_create_time() { partition.timestamp_ms_max } else { 0 };
    i64::try_from(appended_ms.max(created_ms)).unwrap_or(i64::MAX)
}

impl Reader {
    /// [`timestamp_ms_max`] in the applied state of this node.
    pub fn timestamp_ms_max(&self) -> Result<i64, ApiError> {
        Ok(timestamp_ms_max(&self.state()?, &self.partition.timestamp_types()))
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
        let time_ms = u64::try_from(time_ms).unwrap_or(0);
        for TimestampRange { offsets, shows_append_time } in self.timestamp_ranges(offsets).await? {
            let found = if shows_append_time {
                self.first_appended_since(time_ms).await?..offsets.end
            } else {
                let stretches = self.partition.stretches(offsets.start, time_ms, 1).await;
                let Some(stretch) = stretches.map_err(|error| self.api_error(error))?.pop() else { continue };
                stretch.offsets
            };
            let candidates = found.start.max(offsets.start)..found.end.min(offsets.end);
            if !candidates.is_empty() {
                return Ok(Some(candidates));
            }
        }
        Ok(None)
    }

    /// Splits `offsets` where the timestamp type of the topic has changed. No range is empty.
    pub async fn timestamp_ranges(&self, offsets: Range<u64>) -> Result<Vec<TimestampRange>, ApiError> {
        let types = self.partition.timestamp_types();
        let mut ranges = Vec::new();
        let mut start = offsets.start;
        let mut shows_append_time = types.shows_append_time(0);
        for switch_ms in types.switches_ms() {
            let end = self.first_appended_since(*switch_ms).await?.min(offsets.end).max(start);
            ranges.push(TimestampRange { offsets: start..end, shows_append_time });
            start = end;
            shows_append_time = !shows_append_time;
        }
        ranges.push(TimestampRange { offsets: start..offsets.end, shows_append_time });
        ranges.retain(|range| !range.offsets.is_empty());
        Ok(ranges)
    }

    async fn first_appended_since(&self, time_ms: u64) -> Result<u64, ApiError> {
        self.partition.first_appended_since(time_ms).await.map_err(|error| self.api_error(error))
    }

    async fn first_in_batch(
        &self,
        scanned: ScannedBatch,
        time_ms: i64,
    ) -> Result<Option<OffsetAndTimestamp>, ApiError> {
        let ScannedBatch { stored, skipped } = scanned;
        let message = self.to_message(&stored, 0, &self.partition.timestamp_types());
        if message.timestamp_ms(Batch::timestamp_ms_max_of(&message.batch)) < time_ms {
            return Ok(None);
        }

        let find = move |batch: Batch| {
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
        inspect_batch(&self.service, stored.batch, find).await
    }
}
