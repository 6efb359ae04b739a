//! Narrows a search by the timestamps that producers gave to their records.
//!
//! These timestamps are not ordered, so a binary search over the records is impossible. However, the log stores a
//! partition's largest timestamp for each extent and closed segment, so a search can skip those without a match.

use crate::error::ReadError;
use crate::reader::Reader;
use crate::segment_table::try_partition_point;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::topics::PartitionState;
use std::ops::Range;

/// The records of a partition in one segment or extent that may contain a match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CandidateRange {
    pub offsets: Range<u64>,
    /// An upper bound for the timestamps of the records, in milliseconds since 1970.
    pub timestamp_ms_max: u64,
}

impl Reader {
    /// Returns the first `count_max` local ranges from `from_offset` on that may contain a timestamp of at least
    /// `timestamp_ms`. `partition` and `location` must come from the state after the committed entry `index`.
    ///
    /// # Errors
    /// If an offset table can neither be read nor computed.
    pub fn candidate_ranges(
        &self,
        partition: &PartitionState,
        location: &PartitionLocation,
        index: u64,
        from_offset: u64,
        timestamp_ms: u64,
        count_max: usize,
    ) -> Result<Vec<CandidateRange>, ReadError> {
        self.segments.with_table(|table| {
            let mut found = Vec::new();
            let mut next = from_offset.max(partition.local_start());
            // Adds the range up to `end_offset` if it may contain a match, and returns whether the search is complete.
            let mut add = |end_offset: u64, timestamp_ms_max: u64| {
                if next < end_offset && timestamp_ms_max >= timestamp_ms {
                    found.push(CandidateRange { offsets: next..end_offset, timestamp_ms_max });
                }
                next = next.max(end_offset);
                found.len() >= count_max || next >= partition.next_offset
            };

            for span in location.extents.iter().flat_map(|extents| extents.spans()) {
                if add(span.offsets.end, span.extent.timestamp_ms_max) {
                    return Ok(found);
                }
            }

            let begun = table.count_begun_by(index);
            let end_before = |at| self.segments.end_before(table, at, partition.id);
            let skipped = try_partition_point(0..begun, begun, |at| {
                let end = end_before(at)?;
                Ok(end.timestamp_ms_max < timestamp_ms || end.next_offset <= from_offset.max(partition.local_start()))
            })?;
            let first = skipped.saturating_sub(1);
            for at in first..begun {
                let end = end_before(at)?;
                let since_index = if at == first { 0 } else { table.segments[at - 1].first_index };
                if add(end.next_offset, end.timestamp_ms_max_since(since_index)) {
                    return Ok(found);
                }
            }
            add(partition.next_offset, partition.timestamp_ms_max);
            Ok(found)
        })
    }
}
