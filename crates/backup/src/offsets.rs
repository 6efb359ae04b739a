//! Names the records that a backup lacks.

use seedlog_state::State;
use seedlog_state::topics::{PartitionId, PartitionState};
use std::fmt;
use std::ops::Range;

/// Consecutive offsets of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offsets {
    pub topic: String,
    /// The number of the partition in its topic.
    pub partition: u32,
    pub range: Range<u64>,
}

impl Offsets {
    /// The `range` of each partition in `state`, without the empty ones.
    pub(crate) fn of_each(state: &State, range: impl Fn(&PartitionState) -> Range<u64>) -> Vec<(PartitionId, Offsets)> {
        let mut found = Vec::new();
        for topic in state.topics.infos() {
            for (number, partition) in (0..).zip(&topic.partitions) {
                let range = range(partition);
                if !range.is_empty() {
                    found.push((partition.id, Offsets { topic: topic.name.clone(), partition: number, range }));
                }
            }
        }
        found
    }
}

impl fmt::Display for Offsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "offsets {:?} in partition {} of {:?}", self.range, self.partition, self.topic)
    }
}

/// 0 if the partition does not exist yet.
pub fn next_offset(state: &State, partition: PartitionId) -> u64 {
    state.topics.partition(partition).map_or(0, |partition| partition.next_offset)
}
