//! What the state machine knows about one partition.

use crate::cleaner::CompactionState;
use crate::tier::Evicted;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A sanity limit for indexes, offsets and batch numbers. No real log comes near it, so a larger value indicates
/// damage, and is rejected before it can overflow.
pub const NUMBER_MAX: u64 = 1 << 62;

/// Identifies a partition across all topics. Ids are never reused.
pub type PartitionId = u32;
/// The id of the topic's first partition.
pub type TopicId = u32;

/// A partition as clients name it. Unlike a [`PartitionId`], it still tells its topic after that has been deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TopicPartition {
    pub topic: TopicId,
    pub number: u32,
}

/// The only partition of the topic `default`, and the id of this topic.
pub const DEFAULT_PARTITION: PartitionId = 0;

/// A position in a partition, in bytes. It is measured back from the end: [`PartitionState::appended_bytes`] minus the
/// size of all frames after the position.
///
/// Appends and trims therefore do not move a position. Only the compaction of a later frame does, and if that frame
/// grows, the position can become negative.
pub type BytePosition = i64;

/// The length of the frames between two positions.
pub fn bytes_between(positions: Range<BytePosition>) -> u64 {
    positions.end.saturating_sub(positions.start).clamp(0, NUMBER_MAX.cast_signed()).cast_unsigned()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PartitionState {
    pub id: PartitionId,
    pub topic: TopicId,
    /// The trim point: all records before this offset have been deleted.
    pub first_offset: u64,
    /// Offset of the next record.
    pub next_offset: u64,
    /// Length of the frames of all batches that were ever appended.
    pub appended_bytes: u64,
    /// The size of the frames from the local start on. After a trim or an eviction, this is an estimate that assumes
    /// records of equal size.
    pub kept_bytes: u64,
    /// Length of the frames that were stored again, so that their segments could be purged.
    pub relocated_bytes: u64,
    /// Append time of the last record, in milliseconds since 1970.
    pub last_time_ms: u64,
    /// The largest producer timestamp of any record, including trimmed ones. Negative timestamps count as 0.
    pub timestamp_ms_max: u64,
    pub compaction: CompactionState,
    /// The first offset of the oldest open transaction.
    pub first_open_offset: Option<u64>,
    /// Before this offset, an aborted transaction or a mirror may have left offsets without a record.
    pub gaps_end: u64,
    /// The first offset of the transactions that a restore or a recovery has aborted. The earlier cluster may have
    /// committed them.
    pub first_reset_offset: Option<u64>,
    /// This type is released, so a checkpoint stores the field in another section, and an outcome lacks it.
    #[serde(skip)]
    pub evicted: Evicted,
}

/// Which records a reader gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Isolation {
    /// Those before the stable end, without those of aborted transactions.
    #[default]
    Committed,
    Uncommitted,
}

impl PartitionState {
    /// Kafka's last stable offset: all transactions with records before it have ended.
    pub fn stable_end(&self) -> u64 {
        self.first_open_offset.unwrap_or(self.next_offset)
    }

    /// The offset after the last one that a reader may pass.
    pub fn readable_end(&self, isolation: Isolation) -> u64 {
        match isolation {
            Isolation::Committed => self.stable_end(),
            Isolation::Uncommitted => self.next_offset,
        }
    }

    /// The number of offsets from the trim point on. It includes those whose records compaction has removed.
    pub fn kept_records(&self) -> u64 {
        self.next_offset - self.first_offset
    }

    /// The first offset that the log has. Only the bucket has the records between the trim point and here.
    pub fn local_start(&self) -> u64 {
        self.first_offset.max(self.evicted.end)
    }

    pub fn local_records(&self) -> u64 {
        self.next_offset - self.local_start()
    }

    pub fn evicted_records(&self) -> u64 {
        self.local_start() - self.first_offset
    }

    pub fn is_evicted(&self, offset: u64) -> bool {
        (self.first_offset..self.evicted.end).contains(&offset)
    }

    /// The estimated size of the local and the evicted records.
    pub fn total_bytes(&self) -> u64 {
        self.kept_bytes.saturating_add(self.evicted.bytes)
    }

    /// The offsets that no compaction pass has covered.
    pub fn dirty_offsets(&self) -> Range<u64> {
        self.compaction.clean_end.max(self.local_start())..self.next_offset
    }

    /// The estimated size of the frames with the dirty offsets.
    pub fn dirty_bytes(&self) -> u64 {
        if self.dirty_offsets().is_empty() { 0 } else { self.kept_bytes.saturating_sub(self.compaction.clean_bytes) }
    }

    /// The length of the frames from `position` on.
    pub fn bytes_after(&self, position: BytePosition) -> u64 {
        bytes_between(position..self.appended_bytes.cast_signed())
    }

    /// Advances the trim point to `first_offset`, but not beyond the stable end. Returns the number of deleted offsets.
    pub(crate) fn trim(&mut self, first_offset: u64) -> u64 {
        let first_offset = first_offset.clamp(self.first_offset, self.stable_end());
        self.shrink_local_bytes(first_offset);
        let bytes = bytes_from(first_offset, self.first_offset..self.local_start(), self.evicted.bytes);
        let end = self.evicted.end;
        self.evicted = if first_offset < end { Evicted { end, bytes } } else { Evicted::default() };

        let deleted = first_offset - self.first_offset;
        self.first_offset = first_offset;
        deleted
    }

    /// Advances the local start to `end`, but not beyond the stable end. Returns the number of evicted offsets.
    pub(crate) fn evict(&mut self, end: u64) -> u64 {
        let count = end.min(self.stable_end()).saturating_sub(self.local_start());
        if count > 0 {
            let end = self.local_start() + count;
            let total_bytes = self.total_bytes();
            self.shrink_local_bytes(end);
            self.evicted = Evicted { end, bytes: total_bytes - self.kept_bytes };
        }
        count
    }

    /// Reduces the sizes to those from `start` on.
    fn shrink_local_bytes(&mut self, start: u64) {
        // Scale the clean and dirty parts separately, because the clean part has far fewer records per offset.
        let dirty = self.dirty_offsets();
        let clean_bytes = bytes_from(start, self.local_start()..dirty.start, self.kept_bytes - self.dirty_bytes());
        self.kept_bytes = clean_bytes + bytes_from(start, dirty, self.dirty_bytes());
        self.compaction.clean_bytes = clean_bytes;
    }
}

/// Estimates the size of the `offsets` from `start` on, if all of them have `bytes`.
fn bytes_from(start: u64, offsets: Range<u64>, bytes: u64) -> u64 {
    let before = offsets.end - offsets.start;
    let after = offsets.end.saturating_sub(start).min(before);
    (u128::from(bytes) * u128::from(after) / u128::from(before.max(1))) as u64
}

/// The offsets that a frame covers: those of its batch, and any gap before it. Every offset thus belongs to a frame.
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
