//! [`HeldBackSpace`]: tells operators why relocation and compaction cannot free disk space.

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
    Member { node_id: u64 },
    /// Relocation runs, but the log has been larger than `bound_bytes`, its documented bound, for a while.
    TooSlow { log_bytes: u64, bound_bytes: u64 },
}
