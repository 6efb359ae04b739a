//! Determines which dirty records a compaction pass may process: those that are old enough and lie before the stable
//! end of their partition.

use crate::error::ReadError;
use crate::reader::Reader;
use crate::relocate::Precision;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::topics::PartitionState;
use std::ops::Range;

/// The dirty records of a partition before `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanableRecords {
    pub end: u64,
    /// The approximate length of their frames.
    pub bytes: u64,
}

impl CleanableRecords {
    /// All dirty records before the stable end. A value of an open transaction must not replace a committed one.
    pub fn all(partition: &PartitionState) -> CleanableRecords {
        let dirty = partition.dirty_offsets();
        let end = partition.stable_end();
        let stable_offsets = u128::from(end.saturating_sub(dirty.start));
        let bytes = u128::from(partition.dirty_bytes()) * stable_offsets / u128::from(dirty.end - dirty.start).max(1);
        CleanableRecords { end, bytes: bytes as u64 }
    }
}

impl Reader {
    /// Returns the lowest of `offsets` that is within `bytes_max` bytes of the partition's end, or `offsets.end`.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn start_of_last_bytes(
        &self,
        partition: &PartitionState,
        location: &PartitionLocation,
        mut offsets: Range<u64>,
        bytes_max: u64,
    ) -> Result<u64, ReadError> {
        while !offsets.is_empty() {
            let middle = offsets.start.midpoint(offsets.end);
            if partition.bytes_after(self.bytes_before_offset(location, middle, Precision::Estimated)?) > bytes_max {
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
    /// The same as for [`Reader::trim_point_by_age`].
    pub fn cleanable(
        &self,
        partition: &PartitionState,
        location: &PartitionLocation,
        aged_index: u64,
    ) -> Result<CleanableRecords, ReadError> {
        let dirty = partition.dirty_offsets();
        let end = self.trim_point_by_age(partition, location, aged_index)?;
        if end <= dirty.start {
            return Ok(CleanableRecords { end: dirty.start, bytes: 0 });
        }
        if end >= partition.stable_end() {
            return Ok(CleanableRecords::all(partition));
        }

        let young_bytes = partition.bytes_after(self.bytes_before_offset(location, end, Precision::Estimated)?);
        Ok(CleanableRecords { end, bytes: partition.dirty_bytes().saturating_sub(young_bytes) })
    }
}
