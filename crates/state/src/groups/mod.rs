//! The replicated state of consumer groups: their members and committed offsets.
//!
//! The coordinator (`seedlog-groups`) proposes the membership changes. Offset commits are validated here, against the
//! stored members, so a replaced member is fenced no matter which node is the leader. Each group also *reserves*
//! bytes, which the leader counts against its [limits](crate::limits).
//!
//! `change.rs` applies a [`GroupChange`], and `commit.rs` has the rules for offset commits. `queue/` has share groups.

mod change;
mod commit;
pub(crate) mod generation;
mod member_table;
mod members;
mod pending;
pub mod queue;

pub use change::GroupChange;
pub use commit::Committer;
pub use generation::{Generation, GroupMember};
pub use member_table::{
    Assignor, ClassicSettings, HELD_PARTITION_BYTES, MemberRow, MemberTable, MemberUpdate, TARGET_PARTITION_BYTES,
    TopicSubscription,
};
pub use members::Members;
pub use pending::TransactionOffsets;

use crate::codec;
use crate::invariants::{BrokenInvariant, require};
use crate::topics::{PartitionId, TopicId, Topics};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Upper bounds for the fixed overhead of a group and of a committed offset in a checkpoint.
const GROUP_BYTES: usize = 128;
pub const OFFSET_BYTES: usize = 18;
pub const METADATA_BYTES_MAX: usize = 4096;
/// No leader admits a larger group. The bound keeps the sum of all groups from overflowing.
const RESERVED_BYTES_MAX: usize = 1 << 30;
/// A group remembers the times of this many rebalances.
pub const REBALANCES_KEPT: usize = 10;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Groups {
    #[serde(with = "codec::map")]
    by_name: OrdMap<Arc<str>, Arc<Group>>,
    /// The sum of [`Group::reserved_bytes`].
    #[serde(skip)]
    reserved_bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Group {
    pub members: Members,
    pub offsets: BTreeMap<PartitionId, GroupOffset>,
    pending: BTreeMap<pending::PendingOffsetKey, pending::PendingOffset>,
    /// The times of the most recent rebalances, in milliseconds since 1970. A change from or to an empty group is not
    /// counted.
    pub rebalances_ms: Vec<u64>,
    /// The largest actual or forecast size of the group. The reservation does not shrink while the group has members,
    /// so the growth of other groups cannot block its rebalances or commits.
    pub reserved_bytes: usize,
    /// The next unused partition id when the assignments were made or, before the first generation, when the group was
    /// created. Topics and partitions with this id or a higher one were created later.
    pub topics_end: TopicId,
    /// The sum of the time counts at the last change.
    changed_ms: u64,
    /// The total size of the committed and pending offsets.
    #[serde(skip)]
    offset_bytes: usize,
}

/// A group's committed offset in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "Committed")]
pub struct GroupOffset {
    /// The offset of the next record to read. Kafka clients may commit a negative number, and expect it back.
    pub offset: i64,
    pub metadata: Box<str>,
    /// Whether a mirror committed the offset.
    pub is_copied: bool,
}

/// The time at which a change is applied: the entry's append time, and the sum of the time counts.
#[derive(Clone, Copy)]
pub(crate) struct ApplyTime {
    pub time_ms: u64,
    pub counted_ms: u64,
}

impl GroupOffset {
    fn bytes(&self) -> usize {
        OFFSET_BYTES + self.metadata.len()
    }
}

impl Groups {
    pub fn get(&self, name: &str) -> Option<&Group> {
        self.by_name.get(name).map(|group| &**group)
    }

    /// The members of a group. A group that does not exist is classic, and has none.
    pub fn members_of(&self, name: &str) -> Members {
        self.get(name).map(|group| group.members.clone()).unwrap_or_default()
    }

    /// Sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &Group)> {
        self.by_name.iter().map(|(name, group)| (&**name, &**group))
    }

    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// The sum of [`Group::reserved_bytes`].
    pub fn bytes(&self) -> usize {
        self.reserved_bytes
    }

    /// The names of the groups that [`Command::ExpireGroups`](crate::Command::ExpireGroups) deletes when the sum of the
    /// time counts is `counted_ms`.
    pub fn expired(&self, counted_ms: u64, idle_ms: u64, without_offsets_ms: u64) -> impl Iterator<Item = &str> {
        let expired = self.iter().filter(move |(_, group)| {
            let limit_ms = if group.offsets.is_empty() { without_offsets_ms } else { idle_ms };
            let is_unused = group.members.is_empty() && group.pending.is_empty();
            is_unused && counted_ms.saturating_sub(group.changed_ms) >= limit_ms
        });
        expired.map(|(name, _)| name)
    }

    /// The size of a group that has `bytes` besides its current offsets.
    pub(crate) fn size_with(&self, name: &str, bytes: usize) -> usize {
        let offset_bytes = self.get(name).map_or(0, |group| group.offset_bytes);
        bytes.saturating_add(GROUP_BYTES + name.len() + offset_bytes)
    }

    /// Creates the group if it is new, and gives it space for `bytes` besides its current offsets.
    fn reserve(&mut self, name: &str, bytes: usize, now: ApplyTime) -> &mut Group {
        let bytes = self.size_with(name, bytes).min(RESERVED_BYTES_MAX);
        let group = Arc::make_mut(self.by_name.entry(name.into()).or_default());
        self.reserved_bytes += bytes.saturating_sub(group.reserved_bytes);
        group.reserved_bytes = bytes.max(group.reserved_bytes);
        group.changed_ms = now.counted_ms;
        group
    }

    /// As [`Groups::reserve`], for offsets. A group that is new knows the topics that exist now.
    fn reserve_for_offsets(&mut self, name: &str, bytes: usize, topics: &Topics, now: ApplyTime) -> &mut Group {
        let topics_end = self.get(name).map_or(topics.next_id(), |group| group.topics_end);
        let group = self.reserve(name, bytes, now);
        group.topics_end = topics_end;
        group
    }

    fn remove(&mut self, name: &str) {
        if let Some(removed) = self.by_name.remove(name) {
            self.reserved_bytes -= removed.reserved_bytes;
        }
    }

    /// Deletes the groups that [`Groups::expired`] names.
    pub(crate) fn expire(&mut self, counted_ms: u64, idle_ms: u64, without_offsets_ms: u64) {
        for name in self.clone().expired(counted_ms, idle_ms, without_offsets_ms) {
            self.remove(name);
        }
    }

    /// Removes the offsets of the `deleted` partitions, which are sorted.
    pub(crate) fn remove_partitions(&mut self, deleted: &[PartitionId]) {
        let (Some(first), Some(last)) = (deleted.first(), deleted.last()) else { return };
        for (name, old) in self.clone().iter() {
            let partitions = old.offsets.range(first..=last).map(|(id, _)| *id).chain(old.pending_partitions());
            for partition in partitions.filter(|id| deleted.binary_search(id).is_ok()) {
                let group = Arc::make_mut(&mut self.by_name[name]);
                group.drop_pending(partition, u64::MAX);
                group.set_offset(partition, None);
                if let Some(queue) = group.queue_mut() {
                    queue.remove_partition(partition);
                }
                self.reserved_bytes -= group.release_unused_bytes(name);
            }
        }
    }

    pub(crate) fn check_invariants(&self, topics: &Topics) -> Result<(), BrokenInvariant> {
        for (_, group) in self.iter() {
            let mut partitions = group.offsets.keys().copied().chain(group.pending_partitions());
            require(partitions.all(|id| topics.partition(id).is_some()), "a deleted partition has no offsets")?;
            match &group.members {
                Members::Classic(generation) => {
                    let are_sorted = generation.members.is_sorted_by(|a, b| a.id < b.id);
                    require(are_sorted, "the members of a generation have distinct ids, in order")?;
                }
                Members::Consumer(table) => table.check_invariants()?,
                Members::Share(queue) => {
                    let have_starts = queue.begun_partitions().all(|id| group.offsets.contains_key(&id));
                    require(
                        have_starts && group.pending.is_empty(),
                        "each window of a share group has a start offset",
                    )?;
                }
            }
        }

        let recomputed = Groups { by_name: self.by_name.clone(), reserved_bytes: 0 }.with_derived();
        require(Some(self) == recomputed.as_ref(), "the byte counters of the groups equal the sums of their parts")
    }

    /// Computes the fields that a checkpoint does not store. Returns `None` if the decoded groups are invalid.
    pub(crate) fn with_derived(mut self) -> Option<Groups> {
        for (_, group) in self.by_name.iter_mut() {
            let committed_bytes: usize = group.offsets.values().map(GroupOffset::bytes).sum();
            let pending_bytes: usize = group.pending.values().map(pending::PendingOffset::bytes).sum();
            let group = Arc::make_mut(group);
            group.offset_bytes = committed_bytes + pending_bytes;
            if let Members::Consumer(table) = &mut group.members {
                *table = MemberTable::clone(table).with_derived().into();
            }
            if group.reserved_bytes > RESERVED_BYTES_MAX {
                return None;
            }
            self.reserved_bytes += group.reserved_bytes;
        }
        Some(self)
    }
}

impl Group {
    fn note_rebalance(&mut self, now: ApplyTime) {
        self.rebalances_ms.push(now.time_ms);
        let excess = self.rebalances_ms.len().saturating_sub(REBALANCES_KEPT);
        self.rebalances_ms.drain(..excess);
    }

    /// Shrinks the reservation of a group without members to its actual size. Returns the bytes released.
    fn release_unused_bytes(&mut self, name: &str) -> usize {
        if !self.members.is_empty() {
            return 0;
        }
        let kept = GROUP_BYTES + name.len() + self.offset_bytes + self.members.bytes();
        let freed = self.reserved_bytes.saturating_sub(kept);
        self.reserved_bytes -= freed;
        freed
    }

    /// `None` removes the offset.
    fn set_offset(&mut self, partition: PartitionId, committed: Option<GroupOffset>) {
        self.offset_bytes += committed.as_ref().map_or(0, GroupOffset::bytes);
        let old = match committed {
            Some(committed) => self.offsets.insert(partition, committed),
            None => self.offsets.remove(&partition),
        };
        self.offset_bytes -= old.as_ref().map_or(0, GroupOffset::bytes);
    }
}

#[cfg(test)]
mod tests;
