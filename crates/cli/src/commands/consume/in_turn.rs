//! [`InTurn`]: reads one partition after the other. A tail connects when its turn comes.

use seedlog_client::{ClusterTail, Record, TailError};
use std::collections::VecDeque;

pub struct InTurn {
    parts: VecDeque<Part>,
    /// Whether the current partition has returned a record.
    has_begun: bool,
}

/// What is left to read of a partition.
pub struct Part {
    pub number: u32,
    pub tail: ClusterTail,
    /// `None` with `--follow`. It grows after a gap, because later records may have replaced the missing ones.
    pub end: Option<u64>,
    /// The user wants the earliest record, whichever this is when the partition's turn comes.
    pub seeks_earliest: bool,
}

impl InTurn {
    /// The tails of the `parts` must share their bookmarks, so that they detect a rollback between two partitions.
    pub fn new(parts: VecDeque<Part>) -> InTurn {
        InTurn { parts, has_begun: false }
    }

    /// Drops the rest of the current partition.
    pub fn end_partition(&mut self) {
        self.parts.pop_front();
        self.has_begun = false;
    }

    /// `None` is the end of the last partition.
    ///
    /// # Errors
    /// Those of a tail.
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
            // A tail that has waited at the end has missed the trimmed records.
            let may_seek =
                part.seeks_earliest && !self.has_begun && (part.end.is_some() || part.tail.offset().is_none());
            let partition = part.number;
            let asked = part.tail.offset();
            match error.out_of_range() {
                Some(kept) if may_seek && asked < Some(kept.start) => {
                    // Not an error: retention trims a busy topic all the time, so no such read would ever succeed.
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
