//! What the description of a topic says about compaction.

use crate::v1::Topic;

impl Topic {
    /// Whether the cleanup policy includes `compact`.
    pub fn is_compacted(&self) -> bool {
        self.cleanup_policy.contains("compact")
    }

    /// Whether the topic is or was compacted, so that it may have fewer records than offsets.
    pub fn may_have_gaps(&self) -> bool {
        self.is_compacted() || self.partitions.iter().any(|it| it.first_offset < it.clean_end.max(it.source_clean_end))
    }
}
