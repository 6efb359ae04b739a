//! Chooses where to remove the batches of aborted transactions.
//!
//! The state remembers the offset range of an aborted transaction until its batches are gone, so a topic that keeps its
//! records would accumulate ranges forever. A special compaction pass removes only those batches. This module ranks the
//! partitions by the bytes that such a pass must write for each range that it drops.

use seedlog_state::topics::{PartitionState, Topics};
use seedlog_state::transactions::TransactionRanges;
use std::ops::Range;

/// The fixed cost of a pass, expressed in bytes. It favours partitions that have accumulated several ranges.
const PASS_COST_BYTES: u64 = 64 << 10;

/// The offsets of a partition that a pass must rewrite to remove its aborted transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbortedStretch {
    pub partition: PartitionState,
    pub offsets: Range<u64>,
    /// The number of ranges that the pass drops.
    pub ranges: usize,
    /// The approximate length of the frames with these offsets.
    bytes: u64,
}

impl AbortedStretch {
    /// Returns the stretches of all partitions, starting with the lowest cost per dropped range.
    pub fn all(topics: &Topics) -> Vec<AbortedStretch> {
        let found =
            topics.with_ranges().filter_map(|(partition, ranges)| AbortedStretch::of(topics, partition, ranges));
        let mut stretches: Vec<AbortedStretch> = found.collect();
        stretches.sort_by_key(|stretch| (stretch.bytes + PASS_COST_BYTES) / stretch.ranges as u64);
        stretches
    }

    fn of(topics: &Topics, partition: &PartitionState, ranges: &TransactionRanges) -> Option<AbortedStretch> {
        let stable = || ranges.aborted().filter(|aborted| aborted.end <= partition.stable_end());
        let end = stable().map(|aborted| aborted.end).max()?;

        // The extents of a partition leave no gap, so the records before the first aborted batch must move, too.
        let first_aborted = ranges.aborted().map(|aborted| aborted.start).min()?;
        let start = first_aborted.min(topics.first_unrelocated_offset(partition)).max(partition.local_start());

        let bytes = u128::from(partition.kept_bytes) * u128::from(end - start) / u128::from(partition.local_records());
        Some(AbortedStretch {
            partition: *partition,
            offsets: start..end,
            ranges: stable().count(),
            bytes: bytes as u64,
        })
    }
}
