//! What the state machine knows about one partition.

use serde::{Deserialize, Serialize};

/// No index, offset or batch number of a real log comes near this. A larger number is damage, and could overflow later.
pub const NUMBER_MAX: u64 = 1 << 62;

/// Names a partition among those of all topics. The log never uses an id again.
pub type PartitionId = u32;
/// The id of the topic's first partition.
pub type TopicId = u32;

/// The only partition of the topic `default`, and the id of this topic.
pub const DEFAULT_PARTITION: PartitionId = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PartitionState {
    pub id: PartitionId,
    pub topic: TopicId,
    /// The trim point: the partition has given up all records before it.
    pub first_offset: u64,
    /// Offset of the next record.
    pub next_offset: u64,
    /// Length of the frames of all batches that were ever appended.
    pub appended_bytes: u64,
    /// Length of the frames from the trim point on. A trim assumes that all records have the same size.
    pub kept_bytes: u64,
    /// Length of the frames that were stored again, so that their segments could be purged.
    pub relocated_bytes: u64,
    /// Append time of the last record, in milliseconds since 1970.
    pub last_time_ms: u64,
    /// The largest timestamp that a producer gave to a record, also to a trimmed one. At least 0.
    pub timestamp_ms_max: u64,
}

impl PartitionState {
    pub fn kept_records(&self) -> u64 {
        self.next_offset - self.first_offset
    }

    /// The trim point never decreases, and never exceeds the end. Returns the number of deleted records.
    pub(crate) fn trim(&mut self, first_offset: u64) -> u64 {
        let before = self.kept_records();
        self.first_offset = first_offset.clamp(self.first_offset, self.next_offset);
        let kept = u128::from(self.kept_bytes) * u128::from(self.kept_records());
        self.kept_bytes = (kept / u128::from(before.max(1))) as u64;
        before - self.kept_records()
    }
}

/// The offsets that an entry takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placement {
    pub partition: PartitionId,
    pub first_offset: u64,
    pub count: u32,
}

impl Placement {
    /// For an entry that appends no records. No partition has this id.
    pub const NONE: Placement = Placement { partition: PartitionId::MAX, first_offset: 0, count: 0 };

    /// The offset after the last record.
    pub fn next_offset(self) -> u64 {
        self.first_offset.saturating_add(self.count.into())
    }

    pub fn holds(self, partition: PartitionId, offset: u64) -> bool {
        self.partition == partition && (self.first_offset..self.next_offset()).contains(&offset)
    }
}
