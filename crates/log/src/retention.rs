//! Translates a topic's size and age limits into trim points, and finds the segments that can then be purged. Only
//! entries that appended records count towards a limit, so a refused batch evicts nothing.
//!
//! The callers pass the state after a committed entry, and the index of this entry. Later segments do not count,
//! because a truncation may remove them.

use crate::error::ReadError;
use crate::offset_table::row::PartitionEnd;
use crate::reader::Reader;
use crate::segments::try_partition_point;
use seedlog_state::checkpoint::LazyCheckpoint;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::topics::{BytePosition, PartitionState, Topics};
use std::ops::Range;

/// An offset to which a size limit can trim a partition, with its byte position.
#[derive(Clone, Copy)]
struct TrimCandidate {
    offset: u64,
    position: BytePosition,
}

impl TrimCandidate {
    /// The candidate at a segment boundary, where the partition ended at `end`. If that offset may have been compacted,
    /// uses the end of the extents instead, because offset tables still count the bytes that compaction has removed.
    fn of(end: PartitionEnd, partition: &PartitionState, location: &PartitionLocation) -> TrimCandidate {
        let may_be_compacted = partition.compaction.revision > 0;
        match location.relocated(end.next_offset) {
            Some(extents) if may_be_compacted => {
                TrimCandidate { offset: extents.end_offset, position: extents.end_bytes }
            }
            _ => TrimCandidate { offset: end.next_offset, position: end.appended_bytes.cast_signed() },
        }
    }
}

impl Reader {
    /// Returns the offset to which a size limit trims the partition: the oldest start of a segment or extent that
    /// leaves at most `bytes_max` bytes of live records. If that would leave less than half of the limit, returns the
    /// previous such start, so that the newest records are not deleted as soon as their segment closes.
    ///
    /// # Errors
    /// If an offset table can neither be read nor computed, or if the partition's first record is needed and damaged.
    pub fn trim_point_by_size(
        &self,
        partition: &PartitionState,
        location: &PartitionLocation,
        index: u64,
        bytes_max: u64,
    ) -> Result<u64, ReadError> {
        let after = |position| partition.bytes_after(position);
        let is_evicted =
            |bytes: &Range<BytePosition>| after(bytes.start) > bytes_max && after(bytes.end) >= bytes_max.div_ceil(2);
        let spans = location.extents.iter().flat_map(|extents| extents.spans());
        let last_evicted = spans.take_while(|span| is_evicted(&span.bytes)).last();
        let by_extents = last_evicted.map_or(0..0, |span| span.offsets);

        let by_segments = self.segments.with_table(|table| {
            let begun = table.count_begun_by(index);
            let end_before = |at| {
                self.segments.end_before(table, at, partition.id).map(|end| TrimCandidate::of(end, partition, location))
            };
            let too_large = try_partition_point(0..begun, 0, |at| Ok(after(end_before(at)?.position) > bytes_max))?;
            if too_large == 0 {
                return Ok(0..0);
            }

            let next = end_before(too_large.min(begun - 1))?;
            let before = end_before(too_large - 1)?;
            let kept = if after(next.position) < bytes_max.div_ceil(2) { before } else { next };
            Ok(before.offset..kept.offset)
        })?;

        // The records from `too_large_from` on exceed the limit, but a trim may have deleted some of them.
        let too_large_from = by_extents.start.max(by_segments.start);
        let point = by_extents.end.max(by_segments.end);
        if !(too_large_from + 1..point).contains(&partition.first_offset) {
            return Ok(point);
        }

        let deleted_bytes = self.bytes_before_offset(location, partition.first_offset, false)?;
        Ok(if after(deleted_bytes) > bytes_max { point } else { partition.first_offset })
    }

    /// The offset after the partition's last record in an entry before `aged_index`, or its trim point.
    ///
    /// # Errors
    /// If the segment of this entry, or a later one, is damaged. Damage in older segments does not stop the retention.
    pub fn trim_point_by_age(
        &self,
        partition: &PartitionState,
        location: &PartitionLocation,
        aged_index: u64,
    ) -> Result<u64, ReadError> {
        let before_segment = self.segments.with_table(|table| match table.find(aged_index) {
            Some(at) => Ok(self.segments.end_before(table, at, partition.id)?.next_offset),
            None => Ok(0),
        })?;
        let offsets = before_segment.max(partition.first_offset)..partition.next_offset;
        self.skip_while(location, offsets, |header| header.id.index < aged_index)
    }

    /// The index of the entry that appended the record at `offset`.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn index_of(&self, location: &PartitionLocation, offset: u64) -> Result<u64, ReadError> {
        Ok(self.header_of(location, offset)?.id.index)
    }

    /// The newest checkpoint after which the log can start, so that it still has every record of `topics`, and purges
    /// only entries up to `committed_index`. `None` if no segment can be purged.
    ///
    /// # Errors
    /// If a checkpoint can neither be read nor computed from the entries before it.
    pub fn checkpoint_for_trim(
        &self,
        topics: &Topics,
        committed_index: u64,
    ) -> Result<Option<LazyCheckpoint>, ReadError> {
        let upto_index =
            topics.oldest_extent_index().map_or(committed_index, |index| committed_index.min(index.saturating_sub(1)));

        self.segments.with_table(|table| {
            let can_begin = |at| {
                for partition in topics.partitions().filter(|partition| partition.kept_records() > 0) {
                    let end = self.segments.end_before(table, at, partition.id)?;
                    if topics.first_unrelocated_offset(partition) < end.next_offset {
                        return Ok(false);
                    }
                }
                Ok(true)
            };
            let starts = try_partition_point(0..table.count_begun_by(upto_index), 1, can_begin)?;
            if starts <= 1 {
                return Ok(None);
            }
            self.segments.checkpoint_for_purge(table, starts - 1).map(Some)
        })
    }

    /// The first index of the newest segment before which there are only entries up to `index`. Reads no file.
    pub fn last_boundary(&self, index: u64) -> Option<u64> {
        let table = self.segments.table();
        table.segments[..table.count_begun_by(index)].last().map(|segment| segment.first_index)
    }
}
