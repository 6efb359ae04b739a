//! Helper methods for the generated topic and partition messages, concerning compaction and transactions.

use crate::v1::{GroupPartition, Partition, Topic};

impl Topic {
    /// Whether the cleanup policy includes `compact`.
    pub fn is_compacted(&self) -> bool {
        self.cleanup_policy.contains("compact")
    }

    /// Whether the topic may have fewer records than offsets: it is or was compacted, or has aborted transactions.
    pub fn may_have_gaps(&self) -> bool {
        let has_gaps = |it: &Partition| it.first_offset < it.clean_end.max(it.source_clean_end).max(it.gaps_end);
        self.is_compacted() || self.partitions.iter().any(has_gaps)
    }
}

impl Partition {
    /// The offset at which reads end now: that of the oldest open transaction, or else the next offset.
    pub fn stable_end(&self) -> u64 {
        self.first_open_offset.unwrap_or(self.next_offset)
    }
}

impl GroupPartition {
    /// As [`Partition::stable_end`].
    pub fn stable_end(&self) -> u64 {
        self.first_open_offset.unwrap_or(self.next_offset)
    }
}
