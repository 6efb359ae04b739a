//! The replicated state of consumer groups: their members and committed offsets.
//!
//! The coordinator (`seedlog-groups`) proposes the membership changes. Offset commits are validated here, against the
//! stored members, so a replaced member is fenced no matter which node is the leader. Each group also *reserves*
//! bytes, which the leader counts against its [limits](crate::limits).

pub(crate) mod generation;
mod member_table;
mod members;
mod pending;

pub use generation::{Generation, GroupMember};
pub use member_table::{
    Assignor, ClassicSettings, HELD_PARTITION_BYTES, MemberRow, MemberTable, MemberUpdate, TARGET_PARTITION_BYTES,
    TopicSubscription,
};
pub use members::Members;
pub use pending::TransactionOffsets;

use crate::codec;
use crate::invariants::{BrokenInvariant, require};
use crate::refusal::{BadGroup, Refusal};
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupChange {
    /// The number must follow that of the current generation, so two leaders never begin the same one.
    BeginGeneration(Generation),
    /// The assignments have the order of the members.
    Assign {
        generation: u32,
        assignments: Vec<Vec<u8>>,
    },
    /// A static member has started again. It gets a new id, and keeps its assignment.
    ReplaceMember {
        generation: u32,
        old_id: String,
        member: GroupMember,
    },
    /// `None` removes an offset.
    CommitOffsets {
        by: Committer,
        offsets: BTreeMap<PartitionId, Option<GroupOffset>>,
    },
    Delete,
    /// These members are gone. A new leader then does not wait for them.
    RemoveMembers {
        generation: u32,
        ids: Vec<String>,
    },
    /// The only change of the consumer protocol. Needs level 6.
    UpdateMembers(MemberUpdate),
}

/// Who commits offsets, which determines the conditions that the commit must meet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Committer {
    /// Generation and member must be current. With the consumer protocol, `generation` is the member's epoch.
    Member { generation: u32, id: String, instance_id: Option<String> },
    /// The group must have no members.
    NonMember,
    /// As `NonMember`. Each topic must accept the mirror's claim number and token, as for a batch. Offsets that a
    /// consumer has committed here stay.
    Mirror { claims: BTreeMap<TopicId, u32>, fencing_token: Option<u64> },
    /// An administrator who has checked that no member of this generation reads the partitions. The generation must
    /// still be current.
    Admin { generation: u32 },
    /// As `Member`, and no offset may be lower than the committed one.
    AdvancingMember { generation: u32, id: String, instance_id: Option<String> },
}

/// The time at which a change is applied: the entry's append time, and the sum of the time counts.
#[derive(Clone, Copy)]
pub(crate) struct ApplyTime {
    pub time_ms: u64,
    pub counted_ms: u64,
}

impl GroupChange {
    /// # Errors
    /// If the metadata of an offset is too long. A node does not propose such a change.
    pub fn check(&self) -> Result<(), BadGroup> {
        let GroupChange::CommitOffsets { offsets, .. } = self else { return Ok(()) };
        check_metadata(offsets.values().flatten())
    }
}

fn check_metadata<'a>(offsets: impl Iterator<Item = &'a GroupOffset>) -> Result<(), BadGroup> {
    let longest = offsets.map(|committed| committed.metadata.len()).max();
    if let Some(bytes) = longest.filter(|bytes| *bytes > METADATA_BYTES_MAX) {
        return Err(BadGroup::Metadata { bytes, max: METADATA_BYTES_MAX });
    }
    Ok(())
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

    /// The bytes that the group needs for `change`, besides its current offsets. `None` if the change cannot make the
    /// group larger.
    pub(crate) fn bytes_needed_for(&self, name: &str, change: &GroupChange, topics: &Topics) -> Option<usize> {
        let current = self.members_of(name);
        match change {
            GroupChange::BeginGeneration(next) if next.members.is_empty() => None,
            GroupChange::BeginGeneration(next) => Some(next.bytes().max(next.expected_bytes)),
            GroupChange::Assign { assignments, .. } => {
                Some(current.bytes() + assignments.iter().map(Vec::len).sum::<usize>())
            }
            GroupChange::ReplaceMember { old_id, member, .. } => {
                Some(with_replaced_member(current.generation()?, old_id, member.clone()).ok()?.bytes())
            }
            GroupChange::CommitOffsets { by, offsets } => {
                let growth = commit_growth_bytes(self.get(name), offsets);
                let is_valid = || current.check_commit(by, false, offsets.keys(), topics).is_ok();
                (growth > 0 && is_valid()).then(|| current.bytes() + growth)
            }
            GroupChange::UpdateMembers(update) => Some(update.expected_bytes).filter(|bytes| *bytes > 0),
            GroupChange::Delete | GroupChange::RemoveMembers { .. } => None,
        }
    }

    /// Applies a change to the group `name`. A refused change has no effect.
    pub(crate) fn change(
        &mut self,
        name: &str,
        change: GroupChange,
        topics: &Topics,
        now: ApplyTime,
    ) -> Result<(), Refusal> {
        change.check()?;

        let members = self.members_of(name);
        let epoch = members.epoch();
        let stale = |given| Err(BadGroup::Generation { given, current: epoch }.into());
        let next = match (change, members.generation()) {
            (GroupChange::BeginGeneration(next), _) if next.number == epoch.wrapping_add(1) => next,
            (GroupChange::BeginGeneration(next), _) => return stale(next.number.wrapping_sub(1)),
            (GroupChange::Assign { generation, assignments }, Some(current))
                if generation == epoch && !current.is_assigned =>
            {
                let mut next = Generation { is_assigned: true, ..(**current).clone() };
                for (member, given) in next.members.iter_mut().zip(assignments) {
                    member.assignment = given;
                }
                next
            }
            (GroupChange::ReplaceMember { generation, old_id, member }, Some(current)) if generation == epoch => {
                with_replaced_member(current, &old_id, member)?
            }
            (GroupChange::RemoveMembers { generation, ids }, Some(current)) if generation == epoch => {
                let group = self.by_name.get_mut(name).map(Arc::make_mut).ok_or(BadGroup::Unknown)?;
                let mut next = (**current).clone();
                for member in &mut next.members {
                    member.is_gone |= ids.contains(&member.id);
                }
                group.members = Members::Classic(next.into());
                return Ok(());
            }
            (
                GroupChange::Assign { generation, .. }
                | GroupChange::ReplaceMember { generation, .. }
                | GroupChange::RemoveMembers { generation, .. },
                _,
            ) => return stale(generation),
            (GroupChange::UpdateMembers(update), _) if update.epoch != epoch => return stale(update.epoch),
            (GroupChange::UpdateMembers(update), _) => {
                self.update_members(name, &members, update, topics, now);
                return Ok(());
            }
            (GroupChange::CommitOffsets { by, offsets }, _) => {
                members.check_commit(&by, false, offsets.keys(), topics)?;
                self.check_topics_are_assigned(name, &by, offsets.keys(), topics)?;
                if matches!(by, Committer::AdvancingMember { .. }) {
                    self.check_no_offset_moves_back(name, &offsets)?;
                }
                return self.commit(name, &by, offsets, topics, now);
            }
            (GroupChange::Delete, _) => {
                members.check_outsider(&Committer::NonMember)?;
                if self.get(name).is_some_and(|group| !group.pending.is_empty()) {
                    return Err(BadGroup::PendingOffsets.into());
                }
                return self.remove(name).ok_or(BadGroup::Unknown.into());
            }
        };

        self.store_generation(name, &members, next, topics, now);
        Ok(())
    }

    /// In a classic group, refuses a member's commit for a topic that is newer than its assignment. Kafka clients
    /// identify topics by name, so the offset may belong to a deleted topic of the same name.
    fn check_topics_are_assigned<'a>(
        &self,
        name: &str,
        by: &Committer,
        mut partitions: impl Iterator<Item = &'a PartitionId>,
        topics: &Topics,
    ) -> Result<(), BadGroup> {
        let Some(Group { members: Members::Classic(_), topics_end, .. }) = self.get(name) else { return Ok(()) };
        let is_new = |id: &PartitionId| topics.partition(*id).is_some_and(|it| it.topic >= *topics_end);
        if matches!(by, Committer::Member { .. } | Committer::AdvancingMember { .. }) && partitions.any(is_new) {
            return Err(BadGroup::NewTopic);
        }
        Ok(())
    }

    fn check_no_offset_moves_back(
        &self,
        name: &str,
        offsets: &BTreeMap<PartitionId, Option<GroupOffset>>,
    ) -> Result<(), BadGroup> {
        let Some(group) = self.get(name) else { return Ok(()) };
        for (partition, given) in offsets {
            if let Some(given) = given
                && let Some(committed) = group.offsets.get(partition)
                && given.offset < committed.offset
            {
                return Err(BadGroup::Backward { given: given.offset, committed: committed.offset });
            }
        }
        Ok(())
    }

    /// Replaces the `current` members of a group by a changed or a new generation.
    fn store_generation(&mut self, name: &str, current: &Members, next: Generation, topics: &Topics, now: ApplyTime) {
        let is_new = next.number != current.epoch();
        let expected_bytes = if is_new { next.expected_bytes } else { 0 };
        let group = self.reserve(name, next.bytes().max(expected_bytes), now);

        if is_new && !current.is_empty() && !next.members.is_empty() {
            group.note_rebalance(now);
        }
        if is_new || current.generation().is_some_and(|current| current.is_assigned != next.is_assigned) {
            group.topics_end = topics.next_id();
        }
        group.members = Members::Classic(next.into());

        let freed = group.release_unused_bytes(name);
        self.reserved_bytes = self.reserved_bytes.saturating_sub(freed);
    }

    /// Applies an update to the `current` members of a group. A classic generation is replaced by the update's rows.
    fn update_members(&mut self, name: &str, current: &Members, update: MemberUpdate, topics: &Topics, now: ApplyTime) {
        let expected_bytes = update.expected_bytes;
        let mut next = current.table().map(|table| MemberTable::clone(table)).unwrap_or_default();
        next.apply(update);
        let group = self.reserve(name, next.bytes().max(expected_bytes), now);

        if next.len() != current.len() && !current.is_empty() && !next.is_empty() {
            group.note_rebalance(now);
        }
        group.topics_end = topics.next_id();
        group.members = Members::Consumer(next.into());

        let freed = group.release_unused_bytes(name);
        self.reserved_bytes = self.reserved_bytes.saturating_sub(freed);
    }

    fn commit(
        &mut self,
        name: &str,
        by: &Committer,
        mut offsets: BTreeMap<PartitionId, Option<GroupOffset>>,
        topics: &Topics,
        now: ApplyTime,
    ) -> Result<(), Refusal> {
        for partition in offsets.keys() {
            let (partition, settings) = topics.with_settings(*partition).ok_or(Refusal::UnknownTopic)?;
            if let Committer::Mirror { claims, fencing_token } = by {
                let claim = claims.get(&partition.topic).ok_or(Refusal::NotMirrored)?;
                settings.check_writer(Some(*claim), *fencing_token)?;
            }
        }

        let is_copied = matches!(by, Committer::Mirror { .. });
        let group = self.get(name);
        let old = |partition: &PartitionId| group?.offsets.get(partition);
        offsets.retain(|partition, _| !is_copied || old(partition).is_none_or(|old| old.is_copied));
        let growth = commit_growth_bytes(group, &offsets);
        if growth > 0 {
            let member_bytes = group.map_or(0, |group| group.members.bytes());
            let topics_end = group.map_or(topics.next_id(), |group| group.topics_end);
            let group = self.reserve(name, member_bytes + growth, now);
            group.topics_end = topics_end;
        }

        let Some(group) = self.by_name.get_mut(name).map(Arc::make_mut) else { return Ok(()) };
        group.changed_ms = now.counted_ms;
        for (partition, committed) in offsets {
            group.drop_pending(partition, u64::MAX);
            group.set_offset(partition, committed.map(|committed| GroupOffset { is_copied, ..committed }));
        }

        let freed = group.release_unused_bytes(name);
        self.reserved_bytes = self.reserved_bytes.saturating_sub(freed);
        Ok(())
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

    /// `None` if there is no such group.
    fn remove(&mut self, name: &str) -> Option<()> {
        let removed = self.by_name.remove(name)?;
        self.reserved_bytes -= removed.reserved_bytes;
        Some(())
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

/// The bytes that a commit of `offsets` adds to a group.
fn commit_growth_bytes(group: Option<&Group>, offsets: &BTreeMap<PartitionId, Option<GroupOffset>>) -> usize {
    let added: usize = offsets.values().flatten().map(GroupOffset::bytes).sum();
    let replaced = offsets.keys().filter_map(|partition| group?.offsets.get(partition));
    added.saturating_sub(replaced.map(GroupOffset::bytes).sum())
}

/// Checks that a member of a classic group may commit offsets.
fn check_committer(current: &Generation, generation: u32, id: &str, instance_id: Option<&str>) -> Result<(), BadGroup> {
    if current.member(id).is_none_or(|member| member.is_gone) {
        let successor = instance_id.and_then(|instance| current.static_member(instance));
        // librdkafka forgets its id after a long outage, and would fail permanently if it was told that it is fenced.
        let is_replaced = !id.is_empty() && successor.is_some_and(|member| !member.is_gone);
        return Err(if is_replaced { BadGroup::FencedInstance } else { BadGroup::UnknownMember });
    }
    if generation != current.number {
        return Err(BadGroup::Generation { given: generation, current: current.number });
    }
    if current.is_assigned { Ok(()) } else { Err(BadGroup::Rebalancing) }
}

fn with_replaced_member(current: &Generation, old_id: &str, member: GroupMember) -> Result<Generation, BadGroup> {
    let mut next = current.clone();
    if next.leader == old_id {
        next.leader.clone_from(&member.id);
    }
    let old = next.members.iter_mut().find(|old| old.id == old_id).ok_or(BadGroup::UnknownMember)?;
    *old = GroupMember { assignment: std::mem::take(&mut old.assignment), ..member };
    next.members.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(next)
}

#[cfg(test)]
mod tests;
