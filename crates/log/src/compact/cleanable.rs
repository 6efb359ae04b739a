//! The dirty records that are old enough for compaction.

use crate::error::ReadError;
use crate::reader::Reader;
use seedlog_state::cleaner::Location;
use seedlog_state::topics::PartitionState;
use std::ops::Range;

/// The dirty records of a partition before `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cleanable {
    pub end: u64,
    /// About the length of their frames.
    pub bytes: u64,
}

impl Cleanable {
    /// All dirty records before the stable end. A value of an open transaction must not replace a committed one.
    pub fn all(partition: &PartitionState) -> Cleanable {
        let dirty = partition.dirty_offsets();
        let end = partition.stable_end();
        let stable_offsets = u128::from(end.saturating_sub(dirty.start));
        let bytes = u128::from(partition.dirty_bytes()) * stable_offsets / u128::from(dirty.end - dirty.start).max(1);
        Cleanable { end, bytes: bytes as u64 }
    }
}

impl Reader {
    /// The first of `offsets` from which the partition has at most `bytes_max` bytes, or the end of `offsets`.
    ///
    /// # Errors
    /// As [`Reader::batches`].
    pub fn start_of_last_bytes(
        &self,
        partition: &PartitionState,
        location: &Location,
        mut offsets: Range<u64>,
        bytes_max: u64,
    ) -> Result<u64, ReadError> {
        while !offsets.is_empty() {
            let middle = offsets.start.midpoint(offsets.end);
            if partition.bytes_after(self.bytes_before_offset(location, middle, false)?) > bytes_max {
                offsets.start = middle + 1;
            } else {
                offsets.end = middle;
            }
        }
        Ok(offsets.end)
    }

    /// The dirty records that entries before `aged_index` have appended.
    ///
    /// # Errors
    /// As [`Reader::age_point`].
    pub fn cleanable(
        &self,
        partition: &PartitionState,
        location: &Location,
        aged_index: u64,
    ) -> Result<Cleanable, ReadError> {
        let dirty = partition.dirty_offsets();
        let end = self.age_point(partition, location, aged_index)?;
        if end <= dirty.start {
            return Ok(Cleanable { end: dirty.start, bytes: 0 });
        }
        if end >= partition.stable_end() {
            return Ok(Cleanable::all(partition));
        }

        let young_bytes = partition.bytes_after(self.bytes_before_offset(location, end, false)?);
        Ok(Cleanable { end, bytes: partition.dirty_bytes().saturating_sub(young_bytes) })
    }
}
