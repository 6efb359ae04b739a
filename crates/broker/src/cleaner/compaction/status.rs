//! The progress and problems of compaction, as reported in metrics and diagnostics.

use seedlog_runtime::clock::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Clone, Default)]
pub struct CompactionStatus {
    /// The passes that this process has completed as leader.
    pub passes: u64,
    /// The bytes that this process has removed by compaction, including frame headers.
    pub removed_bytes: u64,
    /// The most serious problem of each topic, by topic name. Empty on a follower.
    pub problems: BTreeMap<String, CompactionProblem>,
    pub(super) due_since: Option<Instant>,
}

/// Why the last pass did not compact all of a partition. The most serious problem comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum CompactionProblem {
    #[error("a batch is damaged or cannot be read")]
    Damage,
    #[error("a disk has no room for the compacted records")]
    NoRoom,
    #[error("three quarters of the limit of extents are in use")]
    Extents,
    /// Compaction continues, but needs many passes.
    #[error("a partition has several times more new keys than one pass can hold in memory")]
    TooManyKeys,
}

impl CompactionStatus {
    /// The longest time for which a partition has needed compaction without catching up. Zero on a follower.
    pub fn delay(&self) -> Duration {
        self.due_since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}
