//! Narrows a search by the timestamps that producers gave to their records.
//!
//! These timestamps have no order. But each extent and each closed segment knows the largest timestamp of a partition's
//! records in it, so a search reads only those that can have a match.

use crate::error::ReadError;
use crate::reader::Reader;
use crate::segments::first_without;
use seedlog_state::cleaner::Location;
use seedlog_state::topics::PartitionState;
use std::ops::Range;

/// The records of a partition in one segment or extent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stretch {
    pub offsets: Range<u64>,
    /// No record has a larger timestamp, in milliseconds since 1970. All of them may have smaller ones.
    pub timestamp_ms_max: u64,
}

impl Reader {
    /// The first `count_max` stretches from `from_offset` on that can have a timestamp of at least `timestamp_ms`.
    /// `partition` and `location` are from the state after the committed entry `index`.
    ///
    /// # Errors
    /// If an offset table can neither be read nor computed.
    pub fn stretches(
        &self,
        partition: &PartitionState,
        location: &Location,
        index: u64,
        from_offset: u64,
        timestamp_ms: u64,
        count_max: usize,
    ) -> Result<Vec<Stretch>, ReadError> {
        self.segments.with_table(|table| {
            let mut found = Vec::new();
            let mut next = from_offset.max(partition.first_offset);
            // Takes the next stretch, and returns whether the search is complete.
            let mut add = |end_offset: u64, timestamp_ms_max: u64| {
                if next < end_offset && timestamp_ms_max >= timestamp_ms {
                    found.push(Stretch { offsets: next..end_offset, timestamp_ms_max });
                }
                next = next.max(end_offset);
                found.len() >= count_max || next >= partition.next_offset
            };

            for span in location.extents.iter().flat_map(|extents| extents.spans()) {
                if add(span.offsets.end, span.extent.timestamp_ms_max) {
                    return Ok(found);
                }
            }

            let begun = table.begun_by(index);
            let end_before = |at| self.segments.end_before(table, at, partition.id);
            let skipped = first_without(0..begun, begun, |at| {
                let end = end_before(at)?;
                Ok(end.timestamp_ms_max < timestamp_ms || end.next_offset <= from_offset.max(partition.first_offset))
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
