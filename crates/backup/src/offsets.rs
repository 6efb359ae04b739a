//! Offset ranges with their topic name and partition number, for telling the user which records a backup lacks.

use seedlog_state::State;
use seedlog_state::topics::{PartitionId, PartitionState, Topics};
use std::fmt;
use std::ops::Range;

/// Consecutive offsets of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRange {
    pub topic: String,
    /// The number of the partition in its topic.
    pub partition: u32,
    pub range: Range<u64>,
}

impl PartitionRange {
    /// `None` if there is no such partition.
    pub fn of(topics: &Topics, id: PartitionId, range: Range<u64>) -> Option<PartitionRange> {
        let place = topics.topic_partition(id)?;
        Some(PartitionRange { topic: topics.get(place.topic)?.name.to_string(), partition: place.number, range })
    }

    /// Calls `range` for each partition in `state`, and returns the results that are not empty.
    pub(crate) fn per_partition(
        state: &State,
        range: impl Fn(&PartitionState) -> Range<u64>,
    ) -> Vec<(PartitionId, PartitionRange)> {
        let mut found = Vec::new();
        for topic in state.topics.infos() {
            for (number, partition) in (0..).zip(&topic.partitions) {
                let range = range(partition);
                if !range.is_empty() {
                    found.push((partition.id, PartitionRange { topic: topic.name.clone(), partition: number, range }));
                }
            }
        }
        found
    }
}

impl fmt::Display for PartitionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "offsets {:?} in partition {} of {:?}", self.range, self.partition, self.topic)
    }
}

/// The next offset of the partition, or 0 if it does not exist in `state`.
pub fn next_offset(state: &State, partition: PartitionId) -> u64 {
    state.topics.partition(partition).map_or(0, |partition| partition.next_offset)
}
