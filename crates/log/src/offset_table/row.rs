//! The in-memory form of an offset table. It has one row for each partition, which says where the partition ended when
//! the segment began.

use seedlog_state::entry::Append;
use seedlog_state::topics::{PartitionId, PartitionState, Placement, Topics};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The end of a partition before a segment. The first three fields never decrease from segment to segment, which
/// permits a binary search: they are 0 before the partition is created, and `u64::MAX` after it is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PartitionEnd {
    pub next_offset: u64,
    pub appended_bytes: u64,
    pub timestamp_ms_max: u64,
    /// The largest timestamp in the entries from `recent_from_index` on, which are usually those of the preceding
    /// segment.
    pub recent_timestamp_ms_max: u64,
    pub recent_from_index: u64,
}

impl PartitionEnd {
    /// The end of a partition that has no row. Ids are never reused, so the partition was deleted if its id is below
    /// `next_id`, and otherwise does not exist yet.
    pub fn absent(partition: PartitionId, next_id: PartitionId) -> PartitionEnd {
        let all = if partition < next_id { u64::MAX } else { 0 };
        PartitionEnd {
            next_offset: all,
            appended_bytes: all,
            timestamp_ms_max: all,
            recent_timestamp_ms_max: all,
            recent_from_index: 0,
        }
    }

    /// An upper bound for the partition's timestamps in the entries from `index` up to this end.
    pub fn timestamp_ms_max_since(&self, index: u64) -> u64 {
        // A repair can move the start of the preceding segment.
        if self.recent_from_index <= index { self.recent_timestamp_ms_max } else { self.timestamp_ms_max }
    }
}

/// The largest timestamp of each partition in one segment. This is not part of the replicated state, because nodes
/// begin their segments at different entries.
#[derive(Debug, Clone)]
pub(crate) struct SegmentTimestamps {
    first_index: u64,
    largest_ms: BTreeMap<PartitionId, u64>,
}

impl SegmentTimestamps {
    pub fn from_index(first_index: u64) -> SegmentTimestamps {
        SegmentTimestamps { first_index, largest_ms: BTreeMap::new() }
    }

    /// Takes the timestamps of an entry into account. `partition` comes from the entry's [`Placement`].
    pub fn observe(&mut self, partition: PartitionId, payload: &[u8]) {
        if partition != Placement::NONE.partition
            && let Ok(append) = Append::inspect(payload)
        {
            let largest = self.largest_ms.entry(partition).or_default();
            *largest = append.timestamp_ms_max.max(*largest);
        }
    }
}

/// An offset table that computes its rows from the state of the topics. Cheap to clone.
#[derive(Clone)]
pub(crate) struct OffsetTable {
    pub topics: Arc<Topics>,
    /// The timestamps of the preceding segment. `None` if only a checkpoint is known, as after a snapshot or a repair.
    pub preceding: Option<Arc<SegmentTimestamps>>,
}

impl OffsetTable {
    pub fn of(topics: &Arc<Topics>) -> OffsetTable {
        OffsetTable { topics: topics.clone(), preceding: None }
    }

    pub fn end(&self, partition: PartitionId) -> PartitionEnd {
        let found = self.topics.partition(partition);
        found.map_or_else(|| PartitionEnd::absent(partition, self.topics.next_id()), |found| self.row(found))
    }

    pub fn row(&self, partition: &PartitionState) -> PartitionEnd {
        let &PartitionState { id, next_offset, appended_bytes, timestamp_ms_max, .. } = partition;
        let recent = self.preceding.as_ref().map(|preceding| preceding.largest_ms.get(&id).copied().unwrap_or(0));
        PartitionEnd {
            next_offset,
            appended_bytes,
            timestamp_ms_max,
            recent_timestamp_ms_max: recent.unwrap_or(timestamp_ms_max),
            recent_from_index: self.recent_from_index(),
        }
    }

    pub fn recent_from_index(&self) -> u64 {
        self.preceding.as_ref().map_or(0, |preceding| preceding.first_index)
    }
}
