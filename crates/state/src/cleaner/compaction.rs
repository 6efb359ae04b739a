//! What the state machine knows about compaction. A compaction is a relocation that leaves records out, so only the
//! leader reads keys, and all replicas hold the same records. docs/internals/compaction.md has the design.

use crate::retention::EntryAges;
use serde::{Deserialize, Serialize};

/// How far a partition is compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CompactionState {
    /// The index of the last entry that compacted the partition or changed its compaction settings. A relocation that
    /// was read at another revision is refused, because it could bring removed records back.
    pub revision: u64,
    /// No key occurs twice before this offset. The records from here on are dirty.
    pub clean_end: u64,
    /// The part of [`PartitionState::kept_bytes`](crate::topics::PartitionState::kept_bytes) before `clean_end`.
    pub clean_bytes: u64,
    /// The offset after the last tombstone that was removed for its age.
    pub tombstones_end: u64,
    /// `None` if no tombstone waits for its removal.
    pub waiting_tombstones: Option<WaitingTombstones>,
    /// For a mirrored partition: the source's `clean_end` when the copy began.
    pub source_clean_end: u64,
}

/// The tombstones before the offset `end`, which are waiting for `delete.retention.ms` to pass.
///
/// The period starts at the entry `index`, which completed the removal of their keys' older values. Until then, a
/// consumer could still have read such a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingTombstones {
    pub end: u64,
    pub index: u64,
}

/// Describes what compaction has removed from the records of a [`Relocation`](crate::cleaner::Relocation).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "Compacted")]
pub struct CompactionSummary {
    /// The length of the old frames minus that of the new ones. Negative if the records compress less well now.
    pub removed_bytes: i64,
    /// The offset after the last expired tombstone, or 0.
    pub tombstones_end: u64,
    /// The pass has removed all batches of aborted transactions before this offset. 0 except in its last entry.
    pub aborted_end: u64,
    /// Set in the last entry of a pass that has read the keys.
    pub pass_end: Option<PassEnd>,
}

/// The result of a whole pass, carried by its last entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassEnd {
    pub clean_end: u64,
    /// The pass has removed the [`WaitingTombstones`].
    pub has_expired_tombstones: bool,
    /// The pass has kept a tombstone other than its last record.
    pub has_kept_tombstones: bool,
}

impl CompactionState {
    /// The offset before which tombstones have been kept for `retention_ms`. 0 if none has expired.
    pub fn expired_end(&self, ages: &EntryAges, retention_ms: u64) -> u64 {
        let expired = self.waiting_tombstones.filter(|waiting| waiting.index < ages.aged_index(retention_ms));
        expired.map_or(0, |waiting| waiting.end)
    }

    /// Applies the compaction entry at `index`, whose records end at the offset `to`. `bytes_before_to` is the
    /// partition's size up to that offset after the compaction.
    pub(crate) fn apply(&mut self, compacted: CompactionSummary, index: u64, to: u64, bytes_before_to: u64) {
        self.revision = index;
        self.tombstones_end = self.tombstones_end.max(compacted.tombstones_end);

        let Some(end) = compacted.pass_end else {
            self.clean_bytes = if to < self.clean_end {
                self.clean_bytes.saturating_sub_signed(compacted.removed_bytes)
            } else {
                self.clean_bytes.min(bytes_before_to)
            };
            return;
        };

        self.clean_end = end.clean_end.min(to);
        self.clean_bytes = bytes_before_to;
        // Only one set of tombstones waits at a time. Newer ones start their retention period once that set is removed.
        if self.waiting_tombstones.is_none() || end.has_expired_tombstones {
            let waiting = WaitingTombstones { end: self.clean_end, index };
            self.waiting_tombstones = end.has_kept_tombstones.then_some(waiting);
        }
    }
}
