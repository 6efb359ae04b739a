//! [`SequentialReader`] reads partitions one after another for `seedlog consume`. Each partition has its own tail,
//! which does not connect until the previous partitions are finished.

use seedlog_client::{ClusterTail, Record, TailError};
use std::collections::VecDeque;

pub struct SequentialReader {
    parts: VecDeque<PartitionTail>,
    /// Whether the current partition has returned a record.
    has_begun: bool,
}

/// What is left to read of a partition.
pub struct PartitionTail {
    pub number: u32,
    pub tail: ClusterTail,
    /// The offset at which to stop, or `None` with `--follow`. It is raised after a gap in the offsets, because
    /// compaction may have removed those records in favour of newer ones beyond the original end.
    pub end: Option<u64>,
    /// Whether the user asked for `--from earliest`. A trim before the first read then moves the start forward instead
    /// of causing an error.
    pub seeks_earliest: bool,
}

impl SequentialReader {
    /// The tails of the `parts` must share their bookmarks, so that they detect a rollback between two partitions.
    pub fn new(parts: VecDeque<PartitionTail>) -> SequentialReader {
        SequentialReader { parts, has_begun: false }
    }

    /// Drops the rest of the current partition.
    pub fn end_partition(&mut self) {
        self.parts.pop_front();
        self.has_begun = false;
    }

    /// Returns the next record, or `None` after the end of the last partition.
    ///
    /// # Errors
    /// If the tail of the current partition fails.
    pub async fn next(&mut self) -> Result<Option<Record>, TailError> {
        while let Some(part) = self.parts.front_mut() {
            let next = part.tail.next_before(part.end.unwrap_or(u64::MAX)).await;
            part.end = part.end.map(|end| end.max(part.tail.replacements_end()));

            let error = match next {
                Ok(None) if part.tail.offset() < part.end => continue,
                Ok(None) => {
                    self.end_partition();
                    continue;
                }
                Ok(Some(record)) => {
                    self.has_begun = true;
                    return Ok(Some(record));
                }
                Err(error) => error,
            };
            // Skip trimmed records only at the start. With `--follow`, a tail that already has an offset was waiting
            // for these records, so their loss must be reported.
            let may_seek =
                part.seeks_earliest && !self.has_begun && (part.end.is_some() || part.tail.offset().is_none());
            let partition = part.number;
            let asked = part.tail.offset();
            match error.out_of_range() {
                Some(kept) if may_seek && asked < Some(kept.start) => {
                    // Only warn: retention trims a busy topic constantly, so an error would fail every read.
                    if let (Some(asked), Some(end)) = (asked, part.end) {
                        let first = kept.start.min(end);
                        tracing::warn!(partition, "offsets {asked}..{first} were deleted before this read");
                    }
                    part.tail.seek(kept.start);
                }
                _ => return Err(TailError { partition: Some(partition), error }),
            }
        }
        Ok(None)
    }
}
