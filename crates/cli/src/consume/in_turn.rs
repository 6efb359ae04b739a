//! [`InTurn`]: reads one partition after the other. A tail connects when its turn comes.

use seedlog_client::{Cluster, ClusterTail, Record, TailError};
use std::collections::VecDeque;

pub struct InTurn {
    cluster: Cluster,
    parts: VecDeque<Part>,
    /// The newest record of the finished partitions, and the index of its entry.
    newest: Option<(Record, Option<u64>)>,
    /// Whether the current partition has returned a record.
    has_begun: bool,
}

/// What is left to read of a partition.
pub struct Part {
    pub number: u32,
    pub tail: ClusterTail,
    /// `None` with `--follow`.
    pub end: Option<u64>,
    /// The user wants the earliest record, whichever this is when the partition's turn comes.
    pub seeks_earliest: bool,
}

impl InTurn {
    /// `cluster` addresses the topic of the `parts`.
    pub fn new(cluster: Cluster, parts: VecDeque<Part>) -> InTurn {
        InTurn { cluster, parts, newest: None, has_begun: false }
    }

    /// `None` is the end of the last partition.
    ///
    /// # Errors
    /// As a tail, also if the cluster's data has gone back to an earlier copy between two partitions.
    pub async fn next(&mut self) -> Result<Option<Record>, TailError> {
        while let Some(part) = self.parts.front_mut() {
            if part.end.is_some() && part.tail.offset() >= part.end {
                self.parts.pop_front();
                self.has_begun = false;
                continue;
            }
            let next = part.tail.next().await;
            if !self.has_begun
                && let Some((newest, _)) = &self.newest
            {
                let failed = |error| TailError { partition: Some(newest.partition), error };
                self.cluster.check_history(newest).await.map_err(failed)?;
            }
            let error = match next {
                Ok(record) => {
                    let index = part.tail.entry_index();
                    let is_newer =
                        |(newest, at): &(Record, _)| (newest.append_time_ms, *at) <= (record.append_time_ms, index);
                    if part.end == Some(record.offset + 1) && self.newest.as_ref().is_none_or(is_newer) {
                        self.newest = Some((record.clone(), index));
                    }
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
