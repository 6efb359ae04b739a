//! Where a pass without keys drops the most ranges of aborted transactions for the bytes that it writes.
//!
//! A range stays in the state until its batches are gone. A topic that keeps its records would so collect ranges for
//! ever.

use seedlog_state::topics::{PartitionState, Topics};
use seedlog_state::transactions::Ranges;
use std::ops::Range;

/// What each pass costs besides its records. With it, a partition collects some ranges before it gets a pass.
const PASS_COST_BYTES: u64 = 64 << 10;

/// The offsets of a partition that a pass must rewrite to remove its aborted transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbortedStretch {
    pub partition: PartitionState,
    pub offsets: Range<u64>,
    /// The number of ranges that the pass drops.
    pub ranges: usize,
    /// About the length of the frames with these offsets.
    bytes: u64,
}

impl AbortedStretch {
    /// The stretches of all partitions, the most rewarding one first.
    pub fn all(topics: &Topics) -> Vec<AbortedStretch> {
        let found =
            topics.with_ranges().filter_map(|(partition, ranges)| AbortedStretch::of(topics, partition, ranges));
        let mut stretches: Vec<AbortedStretch> = found.collect();
        stretches.sort_by_key(|stretch| (stretch.bytes + PASS_COST_BYTES) / stretch.ranges as u64);
        stretches
    }

    fn of(topics: &Topics, partition: &PartitionState, ranges: &Ranges) -> Option<AbortedStretch> {
        let stable = || ranges.aborted().filter(|aborted| aborted.end <= partition.stable_end());
        let end = stable().map(|aborted| aborted.end).max()?;

        // The extents of a partition leave no gap, so the records before the first aborted batch must move, too.
        let first_aborted = ranges.aborted().map(|aborted| aborted.start).min()?;
        let start = first_aborted.min(topics.first_in_place(partition)).max(partition.first_offset);

        let bytes = u128::from(partition.kept_bytes) * u128::from(end - start) / u128::from(partition.kept_records());
        Some(AbortedStretch {
            partition: *partition,
            offsets: start..end,
            ranges: stable().count(),
            bytes: bytes as u64,
        })
    }
}
