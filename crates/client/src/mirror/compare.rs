//! Detects a copy that has diverged from its source, by comparing records of both clusters before the mirror appends
//! more. This can happen when the source is restored from a backup or replaced. This module only reads.

use super::pair::{PartitionStatus, TopicPair};
use super::{Mirror, MirrorError, Side};
use crate::client::{Fetch, Start};
use crate::cluster::Cluster;
use crate::error::Error;
use futures_util::future::try_join;
use seedlog_api::v1::{Record, StoredBatch};
use seedlog_runtime::buggify::Threshold;
use std::ops::Range;
use std::time::Duration;

/// How many offsets of both sides are compared at once.
const WINDOW_OFFSETS_MAX: Threshold<u64> = Threshold::new(1 << 16, "short_steps", 64);

/// Reads one partition from either the source or the destination.
struct PartitionReader {
    partition: Cluster,
    side: Side,
}

impl Mirror {
    /// Checks that the last record of the copy equals the record at the same offset in the source. If the copy was made
    /// from another source, also checks that this one has not aborted transactions whose records are in the copy.
    pub(super) async fn check_not_diverged(
        &self,
        pair: &TopicPair,
        status: &PartitionStatus,
    ) -> Result<(), MirrorError> {
        let PartitionStatus { source, destination, .. } = status;
        let Some(mut offset) = destination.end.checked_sub(1) else { return Ok(()) };
        if !source.contains(&offset) || destination.is_empty() {
            return compare_ids(pair);
        }

        let (from, to) = self.partition_clients(pair, status.partition);
        let original = PartitionReader { partition: from, side: Side::Source };
        let copy = PartitionReader { partition: to, side: Side::Destination };
        let is_new_source = pair.foreign_copy().is_some();
        let common_offsets = source.start.max(destination.start)..destination.end;

        let mut last = try_join(original.comparable_record(offset), copy.comparable_record(offset)).await?;
        if is_new_source && last == (None, None) {
            // Both sides end with a gap, such as an aborted transaction. It must begin at the same record.
            let ends = try_join(original.last_offset(common_offsets.clone()), copy.last_offset(common_offsets.clone()))
                .await?;
            offset = match ends {
                (Some(at_source), Some(in_copy)) if at_source == in_copy => in_copy,
                _ => return compare_ids(pair),
            };
            last = try_join(original.comparable_record(offset), copy.comparable_record(offset)).await?;
        }

        let diverged =
            |offset| MirrorError::Diverged { topic: status.topic.clone(), partition: status.partition, offset };
        match last {
            (Some(at_source), Some(in_copy)) if !is_same_record(&at_source, &in_copy) => return Err(diverged(offset)),
            (Some(_), Some(_)) => {}
            _ => return compare_ids(pair),
        }

        // A restore aborts open transactions, which the earlier source may have committed.
        let restored = &pair.source.partitions[status.partition as usize];
        if is_new_source && let Some(start) = restored.first_reset_offset {
            let doubtful = start.max(common_offsets.start)..restored.gaps_end.min(common_offsets.end);
            if let Some(offset) = first_missing(&original, &copy, doubtful).await? {
                return Err(diverged(offset));
            }
        }
        Ok(())
    }
}

/// Whether one record is a copy of the other. A copy has its own append time. If the original shows its append time,
/// that is the copy's timestamp.
fn is_same_record(first: &Record, second: &Record) -> bool {
    let has_same_timestamp = first.timestamp_ms == second.timestamp_ms
        || first.timestamp_ms == Some(second.append_time_ms)
        || second.timestamp_ms == Some(first.append_time_ms);
    let without_times = |record: &Record| Record { timestamp_ms: None, append_time_ms: 0, ..record.clone() };
    has_same_timestamp && without_times(first) == without_times(second)
}

/// The fallback when no record can be compared: the copy must already name the cluster id and topic id of this source.
fn compare_ids(pair: &TopicPair) -> Result<(), MirrorError> {
    let Some(copy) = pair.foreign_copy() else { return Ok(()) };
    Err(MirrorError::OtherSource { topic: copy.name.clone(), mirror_of: copy.mirror_of.clone() })
}

/// The first of the `offsets` at which only the copy has a record.
async fn first_missing(
    original: &PartitionReader,
    copy: &PartitionReader,
    offsets: Range<u64>,
) -> Result<Option<u64>, MirrorError> {
    for start in offsets.clone().step_by(WINDOW_OFFSETS_MAX.get() as usize) {
        let window = start..offsets.end.min(start + WINDOW_OFFSETS_MAX.get());
        let (at_source, in_copy) = try_join(original.offsets(window.clone()), copy.offsets(window)).await?;
        if let Some(missing) = in_copy.into_iter().find(|offset| at_source.binary_search(offset).is_err()) {
            return Ok(Some(missing));
        }
    }
    Ok(None)
}

impl PartitionReader {
    /// The record at `offset` with its producer's timestamp, and without its term. `None` in a gap.
    async fn comparable_record(&self, offset: u64) -> Result<Option<Record>, MirrorError> {
        let fetch = Fetch { start: Start::Offset(offset), records_max: 1, bytes_max: 1, wait: Duration::ZERO };
        let fetched = self.partition.read(|client| async move { client.fetch_batches(fetch).await }).await;
        let Some(stored) = fetched.map_err(MirrorError::from_call(self.side))?.batches.into_iter().next() else {
            return Ok(None);
        };

        let mut as_produced = StoredBatch { term: 0, shows_append_time: false, ..stored };
        let undecodable =
            |_| MirrorError::from_call(self.side)(Error::BadResponse { what: "a batch that does not decode" });
        let records = as_produced.take_records().map_err(undecodable)?;
        Ok(records.into_iter().find(|record| record.offset == offset))
    }

    /// The last of the offsets `range` that has a record. Searches backwards, in growing windows.
    async fn last_offset(&self, mut range: Range<u64>) -> Result<Option<u64>, MirrorError> {
        let mut width = 1;
        while !range.is_empty() {
            width = WINDOW_OFFSETS_MAX.get().min(4 * width);
            let start = range.end.saturating_sub(width).max(range.start);
            if let Some(last) = self.offsets(start..range.end).await?.pop() {
                return Ok(Some(last));
            }
            range.end = start;
        }
        Ok(None)
    }

    /// Returns the offsets in `range` that have a record. The range must not be longer than [`WINDOW_OFFSETS_MAX`].
    async fn offsets(&self, mut range: Range<u64>) -> Result<Vec<u64>, MirrorError> {
        let mut found = Vec::new();
        while !range.is_empty() {
            let records_max = (range.end - range.start) as u32;
            let fetch = Fetch { start: Start::Offset(range.start), records_max, bytes_max: 0, wait: Duration::ZERO };
            let page = self.partition.fetch_page(fetch).await.map_err(MirrorError::from_call(self.side))?;
            found.extend(page.records.iter().map(|record| record.offset).filter(|offset| *offset < range.end));
            range.start = page.next_offset;
        }
        Ok(found)
    }
}
