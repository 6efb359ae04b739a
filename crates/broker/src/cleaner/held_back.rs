//! [`HeldBackSpace`]: tells operators why relocation and compaction cannot free disk space.

use seedlog_runtime::ids::NodeId;
use seedlog_state::State;
use seedlog_state::topics::PartitionId;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// [`HeldBackSpace`] names this many topics.
const REPORTED_TOPICS_MAX: usize = 10;

/// Disk space that the leader cannot free at the moment, and the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldBackSpace {
    pub obstacle: CleanerObstacle,
    /// The bytes in the log that no partition needs any more.
    pub dead_bytes: u64,
    /// The topics whose records prevent the purge, largest first.
    pub topics: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CleanerObstacle {
    /// The disk is full, and nearly all records are live.
    AllLive,
    /// A disk has no room for the live records of the oldest segment.
    NoRoom { needed_bytes: u64, room_bytes: u64 },
    /// A live record of the oldest segment is damaged, and not repaired yet.
    Damage,
    /// The log has as many extents as [`seedlog_state::limits::StateLimits`] allow.
    Extents,
    /// Relocation and compaction wait for this member, which is catching up.
    Member { node_id: NodeId },
    /// Relocation runs, but the log has been larger than `bound_bytes`, its documented bound, for a while.
    TooSlow { log_bytes: u64, bound_bytes: u64 },
}

impl HeldBackSpace {
    pub(crate) fn new(obstacle: CleanerObstacle, dead_bytes: u64) -> HeldBackSpace {
        HeldBackSpace { obstacle, dead_bytes, topics: Vec::new() }
    }

    /// Names the topics that contribute most to the obstacle. `sizes` has the bytes that each partition contributes.
    /// Topics below a tenth of the largest are left out.
    pub(crate) fn with_largest_topics(mut self, state: &State, sizes: Vec<(PartitionId, u64)>) -> HeldBackSpace {
        let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
        for (partition, bytes) in sizes.into_iter().filter(|(_, bytes)| *bytes > 0) {
            let topic = state.topics.partition(partition).and_then(|partition| state.topics.get(partition.topic));
            if let Some(topic) = topic {
                *sums.entry(&topic.name).or_default() += bytes;
            }
        }

        let mut sums: Vec<_> = sums.into_iter().collect();
        sums.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let bytes_min = sums.first().map_or(0, |(_, bytes)| bytes / 10);
        sums.retain(|(_, bytes)| *bytes >= bytes_min);
        self.topics = sums.into_iter().take(REPORTED_TOPICS_MAX).map(|(name, _)| name.to_owned()).collect();
        self
    }
}
