//! Translates a topic's size and age limits into trim points, and finds the segments that can then be purged. Only
//! entries that appended records count towards a limit, so a refused batch evicts nothing.
//!
//! The callers pass the state after a committed entry, and the index of this entry. Later segments do not count,
//! because a truncation may remove them.

use crate::error::ReadError;
use crate::offset_table::row::PartitionEnd;
use crate::reader::Reader;
use crate::segment_table::try_partition_point;
use seedlog_state::checkpoint::LazyCheckpoint;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::topics::{BytePosition, PartitionState, Topics};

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
    /// Returns the offset to which a size limit trims the partition: the newest start of a segment or extent that leaves
    /// at least `bytes_max` bytes, as in Kafka. The result may be before the partition's first offset.
    ///
    /// # Errors
    /// If an offset table can neither be read nor computed.
    pub fn trim_point_by_size(
        &self,
        partition: &PartitionState,
        location: &PartitionLocation,
        index: u64,
        bytes_max: u64,
    ) -> Result<u64, ReadError> {
        let leaves_enough = |position| partition.bytes_after(position) >= bytes_max;
        let extent_starts = location.extents.iter().flat_map(|extents| extents.starts());
        let last_start = extent_starts.take_while(|(_, position)| leaves_enough(*position)).last();
        let by_extents = last_start.map_or(0, |(offset, _)| offset);

        let by_segments = self.segments.with_table(|table| {
            let candidate = |at| {
                self.segments.end_before(table, at, partition.id).map(|end| TrimCandidate::of(end, partition, location))
            };
            let is_allowed = |at| Ok(leaves_enough(candidate(at)?.position));
            let allowed = try_partition_point(0..table.count_begun_by(index), 0, is_allowed)?;
            allowed.checked_sub(1).map_or(Ok(0), |at| Ok(candidate(at)?.offset))
        })?;
        Ok(by_extents.max(by_segments))
    }

    /// The offset after the partition's last record in an entry before `aged_index`, or its local start.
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
        let offsets = before_segment.max(partition.local_start())..partition.next_offset;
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
                for partition in topics.partitions().filter(|partition| partition.local_records() > 0) {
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
