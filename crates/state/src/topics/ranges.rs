//! Tracks each partition's [`TransactionRanges`]: which of its offsets belong to open or aborted transactions.

use super::{PartitionId, PartitionState, Topics};
use crate::owners::{Holdings, Owner};
use crate::transactions::{TransactionEnding, TransactionRanges, TransactionStart};
use std::sync::Arc;

impl Topics {
    /// `None` if the partition has neither an open nor an aborted transaction.
    pub fn ranges_of(&self, id: PartitionId) -> Option<&TransactionRanges> {
        self.ranges.get(&id).map(|ranges| &**ranges)
    }

    /// The partitions that have open or aborted transactions, sorted by id.
    pub fn with_ranges(&self) -> impl Iterator<Item = (&PartitionState, &TransactionRanges)> {
        self.ranges.iter().filter_map(|(id, ranges)| Some((self.partition(*id)?, &**ranges)))
    }

    /// The sum of [`TransactionRanges::len`].
    pub fn range_count(&self) -> usize {
        self.range_holdings.total()
    }

    /// Divides [`Topics::range_count`] among the topics.
    pub(crate) fn range_holdings(&self) -> &Holdings {
        &self.range_holdings
    }

    /// Notes the first batch of a transaction in a partition.
    pub(crate) fn begin_transaction(&mut self, id: PartitionId, start: TransactionStart) {
        self.change_ranges(id, |ranges| ranges.begin(start));
    }

    pub(crate) fn end_transaction(&mut self, id: PartitionId, producer_id: u64, ending: TransactionEnding) {
        let Some(next_offset) = self.partition(id).map(|partition| partition.next_offset) else { return };
        self.change_ranges(id, |ranges| match ending {
            TransactionEnding::Commit => ranges.commit(producer_id),
            TransactionEnding::Abort => ranges.abort(producer_id, next_offset),
        });
        if ending == TransactionEnding::Abort {
            self.note_gap(id);
        }
    }

    /// Records where each partition's open transactions begin, just before a restore or recovery aborts them.
    pub(crate) fn note_reset(&mut self) {
        for id in self.ranges.keys() {
            let partition = &mut self.partitions[id];
            partition.first_reset_offset = partition.first_reset_offset.or(partition.first_open_offset);
        }
    }

    /// Records that readers may find offsets without a record before the partition's current end.
    pub(crate) fn note_gap(&mut self, id: PartitionId) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.gaps_end = partition.next_offset;
        }
    }

    /// Applies `change` to a partition's ranges, and updates the total range count and the partition's stable end.
    pub(super) fn change_ranges(&mut self, id: PartitionId, change: impl FnOnce(&mut TransactionRanges)) {
        let ranges = Arc::make_mut(self.ranges.entry(id).or_default());
        let old_count = ranges.len();
        change(ranges);

        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.first_open_offset = ranges.oldest_open().map(|start| start.first_offset);
            self.range_holdings.replace(&Owner::Topic(partition.topic), old_count, ranges.len());
        }
        if ranges.is_empty() {
            self.ranges.remove(&id);
        }
    }

    pub(super) fn drop_aborted_before(&mut self, id: PartitionId, offset: u64) {
        if offset > 0 && self.ranges.contains_key(&id) {
            self.change_ranges(id, |ranges| ranges.drop_aborted_before(offset));
        }
    }
}
