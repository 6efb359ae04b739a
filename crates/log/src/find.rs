//! Finds single records of a partition, by offset or by time. `read/` reads ranges of them.
//!
//! A lookup first searches the offset tables for the segment, and then the segment's index for the entry. The index is
//! only a hint: if it does not lead to a frame with the right partition and offset, the reader rebuilds it from the
//! store before reporting an error. Relocated records are found through their extent instead (`relocated.rs`).

use crate::chunk::{ChunkReader, has_record, missing_record_error};
use crate::error::ReadError;
use crate::reader::Reader;
use crate::segment::files::Segment;
use crate::segment::format::{Frame, FrameHeader};
use crate::segment_table::{SegmentTable, try_partition_point};
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::topics::PartitionId;
use std::ops::Range;
use std::sync::Arc;

/// The header of a frame, and where the frame is.
pub(crate) struct FrameLocation {
    pub header: FrameHeader,
    pub segment: Arc<Segment>,
    pub row: u32,
}

impl Reader {
    /// The first of the partition's `offsets` whose record was appended at or after `time_ms` (milliseconds since
    /// 1970), or the end of `offsets`. Append times never decrease.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn offset_at(
        &self,
        location: impl Into<PartitionLocation>,
        offsets: Range<u64>,
        time_ms: u64,
    ) -> Result<u64, ReadError> {
        self.skip_while(&location.into(), offsets, |header| header.time_ms < time_ms)
    }

    /// A binary search for the first of `offsets` whose frame does not satisfy `is_before`.
    pub(crate) fn skip_while(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
        is_before: impl Fn(&FrameHeader) -> bool,
    ) -> Result<u64, ReadError> {
        let mut low = offsets.start;
        let mut high = offsets.end;
        // The first offset is the most common result.
        let mut offset = offsets.start;
        while low < high {
            let header = self.header_of(location, offset)?;
            if is_before(&header) {
                low = header.placement.next_offset();
            } else {
                high = header.placement.first_offset;
            }
            offset = low.midpoint(high);
        }
        Ok(low.min(offsets.end))
    }

    /// The header of the frame with a record, wherever it is now.
    pub(crate) fn header_of(&self, location: &PartitionLocation, offset: u64) -> Result<FrameHeader, ReadError> {
        match location.relocated(offset) {
            Some(extents) => {
                let frames = self.read_relocated(location.partition, extents, offset..offset + 1, 0)?;
                Ok(frames[0].header)
            }
            None => Ok(self.find_original_frame(location.partition, offset)?.header),
        }
    }

    /// Finds the frame that appended a record.
    pub(crate) fn find_original_frame(&self, partition: PartitionId, offset: u64) -> Result<FrameLocation, ReadError> {
        self.find(partition, offset, |segment, row| {
            let header =
                ChunkReader::read_header(segment, row)?.filter(|header| header.placement.holds(partition, offset));
            Ok(header.map(|header| FrameLocation { header, segment: segment.clone(), row }))
        })
    }

    /// Reads the frame that appended a record.
    pub(crate) fn read_original_frame(&self, partition: PartitionId, offset: u64) -> Result<Frame, ReadError> {
        self.find(partition, offset, |segment, row| {
            let index = segment.first_index + u64::from(row);
            let frame = ChunkReader::default().read_frame(&self.segments, segment, index, index + 1, 0)?;
            Ok(has_record(&frame, partition, offset).then_some(frame))
        })
    }

    /// Opens the segment in which a record was appended. The search starts at the segment with the entry `near_index`,
    /// or at the newest one.
    pub(crate) fn segment_of_record(
        &self,
        table: &SegmentTable,
        partition: PartitionId,
        offset: u64,
        near_index: Option<u64>,
    ) -> Result<Arc<Segment>, ReadError> {
        let trimmed = || ReadError::Trimmed { offset, first_offset: self.first_offset_kept(partition) };
        let all = table.segments.len();
        let guess = near_index.and_then(|index| table.find(index)).unwrap_or(all);
        let begins_before = |at| Ok(self.segments.end_before(table, at, partition)?.next_offset <= offset);
        let begun = try_partition_point(0..all, guess, begins_before)?;
        let first_index = table.segments[..begun].last().ok_or_else(trimmed)?.first_index;
        self.segments.find(|segment| segment.first_index <= first_index)?.ok_or_else(trimmed)
    }

    /// Looks up the segment and index row of a record, and passes them to `read`. If `read` returns `None` because the
    /// row leads to the wrong frame, rebuilds the index and tries once more.
    fn find<T>(
        &self,
        partition: PartitionId,
        offset: u64,
        read: impl Fn(&Arc<Segment>, u32) -> Result<Option<T>, ReadError>,
    ) -> Result<T, ReadError> {
        self.segments.with_table(|table| {
            let segment = self.segment_of_record(table, partition, offset, None)?;
            let by_rows = || match segment.rows_starting_at(partition, offset, 1).first() {
                Some(row) => read(&segment, *row),
                None => Ok(None),
            };
            if let Some(found) = by_rows()? {
                return Ok(found);
            }

            let damage = self.segments.correct_rows(&segment)?;
            if let Some(found) = by_rows()? {
                return Ok(found);
            }
            match damage {
                Some(damage) => Err(ReadError::Damaged(damage)),
                None => Err(missing_record_error(&segment)),
            }
        })
    }
}
