//! Extents map the offsets of a partition's relocated records to the entries that now contain them.
//!
//! Relocated records always form a prefix of the partition. Later records are still in the entries that appended them.
//! Extents also track byte positions ([`BytePosition`]), from which the sizes of offset ranges are computed.

use crate::cleaner::Relocation;
use crate::topics::{BytePosition, PartitionId, PartitionState};
use crate::transactions::TransactionRanges;
use seedlog_records::Batch;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// Consecutive records in one relocation entry. They end where the next extent begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// The first offset of the extent, which is always at a frame boundary.
    pub first_offset: u64,
    /// The byte position of `first_offset` in the partition.
    pub bytes_before: BytePosition,
    /// The correction to add to the byte positions stored in the entry, because compaction has moved them since.
    pub shift: i64,
    /// No record has a larger timestamp.
    pub timestamp_ms_max: u64,
    pub place: ExtentPlace,
}

/// Where the frames of an extent are. The enum leaves room in the data format for places outside the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Place")]
pub enum ExtentPlace {
    Entry { index: u64 },
}

impl Extent {
    /// The index of the relocation entry.
    pub fn index(&self) -> u64 {
        let ExtentPlace::Entry { index } = self.place;
        index
    }

    fn shifted(self, bytes: i64) -> Extent {
        Extent {
            bytes_before: self.bytes_before.saturating_add(bytes),
            shift: self.shift.saturating_add(bytes),
            ..self
        }
    }
}

/// An extent with the range that it covers.
pub struct ExtentSpan<'a> {
    pub extent: &'a Extent,
    pub offsets: Range<u64>,
    /// The positions of these offsets.
    pub bytes: Range<BytePosition>,
}

/// The extents of a partition. They cover it without a gap, from its local start to `end_offset`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Extents {
    pub list: Vec<Extent>,
    /// From here on, the records are in the entries that appended them.
    pub end_offset: u64,
    pub end_bytes: BytePosition,
}

/// Where the records of a partition are, according to one version of the state. A later relocation and a purge can make
/// it outdated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionLocation {
    pub partition: PartitionId,
    pub extents: Option<Arc<Extents>>,
    /// From the same state as the extents, because the entry that drops a range also replaces its batches.
    pub(crate) ranges: Option<Arc<TransactionRanges>>,
}

/// A partition without relocated records and transactions.
impl From<PartitionId> for PartitionLocation {
    fn from(partition: PartitionId) -> PartitionLocation {
        PartitionLocation { partition, extents: None, ranges: None }
    }
}

impl PartitionLocation {
    /// Returns a location from which reads also return the batches of aborted transactions.
    #[must_use]
    pub fn with_aborted(self) -> PartitionLocation {
        PartitionLocation { ranges: None, ..self }
    }

    /// Whether the batch with this base offset belongs to an aborted transaction.
    pub fn is_aborted(&self, batch: &Batch, base_offset: u64) -> bool {
        let Some(ranges) = &self.ranges else { return false };
        batch.is_transactional() && batch.producer().is_some_and(|it| ranges.is_aborted(it.id, base_offset))
    }

    /// Returns the extents if the record at `offset` has been relocated.
    pub fn relocated(&self, offset: u64) -> Option<&Extents> {
        self.extents.as_deref().filter(|extents| offset < extents.end_offset)
    }
}

impl Extents {
    pub fn spans(&self) -> impl Iterator<Item = ExtentSpan<'_>> {
        let ends = self.starts().skip(1);
        self.list.iter().zip(ends).map(|(extent, (end_offset, end_bytes))| ExtentSpan {
            extent,
            offsets: extent.first_offset..end_offset,
            bytes: extent.bytes_before..end_bytes,
        })
    }

    /// The offset and the position at the start of each extent, and at the end of the last one.
    pub fn starts(&self) -> impl Iterator<Item = (u64, BytePosition)> {
        self.list.iter().map(|it| (it.first_offset, it.bytes_before)).chain([(self.end_offset, self.end_bytes)])
    }

    /// The extent that has `offset`, and the offset after it.
    pub fn find(&self, offset: u64) -> Option<(Extent, u64)> {
        let after = self.list.partition_point(|extent| extent.first_offset <= offset);
        let end = self.list.get(after).map_or(self.end_offset, |next| next.first_offset);
        let extent = self.list[..after].last()?;
        (offset < end).then_some((*extent, end))
    }

    /// Returns the extents after applying the relocation in the entry `index`, whose records supersede any earlier
    /// copies. Returns `None` if the partition does not have these records, or if the extents would have a gap.
    pub fn with_relocation(&self, partition: &PartitionState, relocation: &Relocation, index: u64) -> Option<Extents> {
        let &Relocation { from, to, bytes_before, bytes, timestamp_ms_max, .. } = relocation;
        let is_live = from < to && partition.local_start() < to && to <= partition.next_offset;
        if !is_live || from > self.end_offset.max(partition.local_start()) {
            return None;
        }

        // Positions count from the end of the partition, so removed bytes move this extent and all earlier ones.
        let removed_bytes = relocation.compacted.map_or(0, |compacted| compacted.removed_bytes);
        let earlier = self.list.iter().copied().take_while(|extent| extent.first_offset < from);
        let earlier = earlier.map(|extent| extent.shifted(removed_bytes));
        let new = Extent {
            first_offset: from,
            bytes_before,
            shift: 0,
            timestamp_ms_max,
            place: ExtentPlace::Entry { index },
        };
        let new = new.shifted(removed_bytes);

        let bytes_after = new.bytes_before.saturating_add_unsigned(bytes);
        let rest = self.find(to).map(|(old, _)| Extent { first_offset: to, bytes_before: bytes_after, ..old });
        let later = self.list.iter().copied().skip_while(|extent| extent.first_offset <= to);
        let list = earlier.chain([new]).chain(rest).chain(later).collect();

        let end_offset = to.max(self.end_offset);
        let end_bytes = if to < self.end_offset { self.end_bytes } else { bytes_after };
        let mut changed = Extents { list, end_offset, end_bytes };
        changed.trim(partition.local_start());
        Some(changed)
    }

    /// Drops the extents that end at or before `first_offset`.
    pub fn trim(&mut self, first_offset: u64) {
        let trimmed = self.spans().take_while(|span| span.offsets.end <= first_offset).count();
        self.list.drain(..trimmed);
    }

    /// Validates extents that were decoded from a checkpoint.
    pub fn is_consistent(&self, partition: &PartitionState) -> bool {
        self.spans().next().is_some_and(|span| span.offsets.contains(&partition.local_start()))
            && self.spans().all(|span| !span.offsets.is_empty())
            && self.end_offset <= partition.next_offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// The model has the entry of each offset.
        #[test]
        fn the_newest_copy_of_each_live_record_counts(steps in prop::collection::vec((0..24u64, 0..24u64, 0..8u8), 0..40)) {
            let mut partition = PartitionState { next_offset: 20, ..PartitionState::default() };
            let mut extents = Extents::default();
            let mut model = [None; 20];
            for (index, (from, to, kind)) in (0..).zip(steps) {
                if kind == 0 {
                    partition.trim(from / 2);
                    extents.trim(partition.first_offset);
                    continue;
                }
                let first = partition.first_offset as usize;
                let has_no_gap = model.iter().take(from as usize).skip(first).all(Option::is_some);
                let is_valid = has_no_gap && from.max(first as u64) < to && to <= 20;
                let changed = extents.with_relocation(&partition, &Relocation { from, to, ..Relocation::default() }, index);
                prop_assert_eq!(changed.is_some(), is_valid);
                if let Some(changed) = changed {
                    prop_assert!(changed.is_consistent(&partition));
                    extents = changed;
                    model[from as usize..to as usize].fill(Some(index));
                }
                let found: Vec<_> = (first as u64..20).map(|at| extents.find(at).map(|(it, _)| it.index())).collect();
                prop_assert_eq!(&found[..], &model[first..]);
            }
        }
    }
}
