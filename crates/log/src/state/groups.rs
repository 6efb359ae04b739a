//! The consumer groups of the log: their generations and their committed offsets. The fold itself refuses the commit of
//! a member that was replaced, so no leader has to remember anything for that.

use crate::state::generation::{Generation, GroupMember};
use crate::state::partition::{PartitionId, TopicId};
use crate::state::refusal::{BadGroup, Refusal};
use crate::state::topics::Topics;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

pub const GROUPS_MAX: usize = 2000;
/// The most bytes that one group takes in a checkpoint, and that all groups take.
pub const GROUP_BYTES_MAX: usize = 500_000;
const BYTES_MAX: usize = 1_500_000;
/// A new group must fit below this. The rest lets existing groups grow.
const BYTES_FOR_NEW_GROUPS: usize = 1_000_000;
/// A group without members keeps at most this much space for its next members.
const BYTES_KEPT_MAX: usize = 4096;
/// More than the numbers and lengths of a group, and of a committed offset, take in a checkpoint.
const GROUP_BYTES: usize = 128;
const OFFSET_BYTES: usize = 18;
pub const METADATA_BYTES_MAX: usize = 4096;
/// A group remembers the times of so many rebalances.
pub const REBALANCES_KEPT: usize = 10;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Groups {
    by_name: BTreeMap<Arc<str>, Group>,
    /// The sum of [`Group::reserved_bytes`].
    reserved_bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Group {
    members: Members,
    pub offsets: BTreeMap<PartitionId, Committed>,
    /// The append times of the last generations that followed one with members, in milliseconds since 1970.
    pub rebalances_ms: Vec<u64>,
    /// The largest size that the group has had. It keeps this space while it has members, so no other group can stop
    /// its rebalances.
    pub reserved_bytes: usize,
    /// The topics and partitions with this id or a higher one are newer than the assignments. Before the first
    /// generation, they are newer than the group.
    pub topics_end: TopicId,
    /// The sum of the time counts at the last change.
    changed_ms: u64,
}

/// The members of a group by its rebalance protocol. The enum leaves room in the data format for that of KIP-848.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Members {
    Classic(Arc<Generation>),
}

impl Default for Members {
    fn default() -> Members {
        Members::Classic(Arc::default())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Committed {
    /// The offset of the next record to read. Kafka's clients may commit a negative number, and expect it back.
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
        offsets: BTreeMap<PartitionId, Option<Committed>>,
    },
    Delete,
    /// These members are gone. A new leader then does not wait for them.
    RemoveMembers {
        generation: u32,
        ids: Vec<String>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Committer {
    /// Generation and member must be current.
    Member { generation: u32, id: String, instance_id: Option<String> },
    /// The group must have no members.
    NonMember,
    /// As `NonMember`. The topic must be a mirrored one, and offsets that a reader has committed here stay.
    Mirror,
    /// An administrator who has checked that no member of this generation reads the partitions. The generation must
    /// still be current.
    Admin { generation: u32 },
}

/// When a change is applied.
#[derive(Clone, Copy)]
pub(crate) struct Now {
    pub time_ms: u64,
    pub counted_ms: u64,
}

impl GroupChange {
    /// # Errors
    /// If the change is too large for any group. A node does not propose such a change.
    pub fn check(&self) -> Result<(), BadGroup> {
        let GroupChange::CommitOffsets { offsets, .. } = self else { return Ok(()) };
        let longest = offsets.values().flatten().map(|committed| committed.metadata.len()).max();
        if let Some(bytes) = longest.filter(|bytes| *bytes > METADATA_BYTES_MAX) {
            return Err(BadGroup::Metadata { bytes, max: METADATA_BYTES_MAX });
        }
        let (bytes, max) = (offsets.values().flatten().map(Committed::bytes).sum(), GROUP_BYTES_MAX);
        if bytes > max { Err(BadGroup::TooLarge { bytes, max }) } else { Ok(()) }
    }
}

impl Committed {
    fn bytes(&self) -> usize {
        OFFSET_BYTES + self.metadata.len()
    }
}

impl Groups {
    pub fn get(&self, name: &str) -> Option<&Group> {
        self.by_name.get(name)
    }

    /// Sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &Group)> {
        self.by_name.iter().map(|(name, group)| (&**name, group))
    }

    /// Whether a group has had neither a member nor a commit for `idle_ms`, when the sum of the time counts is
    /// `counted_ms`.
    pub fn has_expired(&self, counted_ms: u64, idle_ms: u64) -> bool {
        self.by_name.values().any(|group| group.has_expired(counted_ms, idle_ms))
    }

    /// Checks that the group may have a generation of `generation_bytes` beside its offsets. Returns its size then.
    ///
    /// # Errors
    /// The limit that the group would exceed.
    pub fn check_size(&self, name: &str, generation_bytes: usize) -> Result<usize, BadGroup> {
        let group = self.get(name);
        let offsets: usize = group.iter().flat_map(|group| group.offsets.values()).map(Committed::bytes).sum();
        let bytes = GROUP_BYTES + name.len() + offsets + generation_bytes;
        let (reserved, max) = group.map_or((0, BYTES_FOR_NEW_GROUPS), |group| (group.reserved_bytes, BYTES_MAX));
        let all = self.reserved_bytes.saturating_add(bytes.saturating_sub(reserved));
        match group {
            None if self.by_name.len() >= GROUPS_MAX => Err(BadGroup::TooManyGroups { max: GROUPS_MAX }),
            _ if bytes > GROUP_BYTES_MAX => Err(BadGroup::TooLarge { bytes, max: GROUP_BYTES_MAX }),
            _ if all > max => Err(BadGroup::AllTooLarge { bytes: all, max }),
            _ => Ok(bytes),
        }
    }

    /// All checks come before the first effect.
    pub(crate) fn change(&mut self, name: &str, change: GroupChange, topics: &Topics, now: Now) -> Result<(), Refusal> {
        change.check()?;
        let current = self.get(name).map(|group| group.generation().clone()).unwrap_or_default();
        let stale = |given| Err(BadGroup::Generation { given, current: current.number }.into());
        let next = match change {
            GroupChange::BeginGeneration(next) if next.number == current.number.wrapping_add(1) => next,
            GroupChange::BeginGeneration(next) => return stale(next.number.wrapping_sub(1)),
            GroupChange::Assign { generation, assignments } if generation == current.number && !current.is_assigned => {
                let mut next = Generation { is_assigned: true, ..(*current).clone() };
                next.members.iter_mut().zip(assignments).for_each(|(member, given)| member.assignment = given);
                next
            }
            GroupChange::ReplaceMember { generation, old_id, member } if generation == current.number => {
                replaced(&current, &old_id, member)?
            }
            GroupChange::RemoveMembers { generation, ids } if generation == current.number => {
                let group = self.by_name.get_mut(name).ok_or(BadGroup::Unknown)?;
                let Members::Classic(stored) = &mut group.members;
                let members = &mut Arc::make_mut(stored).members;
                members.iter_mut().for_each(|member| member.is_gone |= ids.contains(&member.id));
                return Ok(());
            }
            GroupChange::Assign { generation, .. }
            | GroupChange::ReplaceMember { generation, .. }
            | GroupChange::RemoveMembers { generation, .. } => return stale(generation),
            GroupChange::CommitOffsets { by, offsets } => {
                check_committer(&current, &by)?;
                // Kafka's clients name a topic without its id. The offset may be one of a deleted namesake.
                let topics_end = self.get(name).map_or(0, |group| group.topics_end);
                let is_new = |id: &PartitionId| topics.partition(*id).is_some_and(|it| it.topic >= topics_end);
                if matches!(by, Committer::Member { .. }) && offsets.keys().any(is_new) {
                    return Err(BadGroup::NewTopic.into());
                }
                return self.commit(name, by == Committer::Mirror, offsets, topics, now);
            }
            GroupChange::Delete => {
                check_committer(&current, &Committer::NonMember)?;
                let deleted = self.by_name.remove(name).ok_or(BadGroup::Unknown)?;
                self.reserved_bytes = self.reserved_bytes.saturating_sub(deleted.reserved_bytes);
                return Ok(());
            }
        };
        let group = self.reserve(name, next.bytes(), now)?;
        if next.number != current.number && !current.members.is_empty() && !next.members.is_empty() {
            group.rebalances_ms.push(now.time_ms);
            group.rebalances_ms.drain(..group.rebalances_ms.len().saturating_sub(REBALANCES_KEPT));
        }
        if (next.number, next.is_assigned) != (current.number, current.is_assigned) {
            group.topics_end = topics.next_id();
        }
        group.members = Members::Classic(next.into());
        let freed = group.release(name);
        self.reserved_bytes = self.reserved_bytes.saturating_sub(freed);
        Ok(())
    }

    fn commit(
        &mut self,
        name: &str,
        is_copied: bool,
        mut offsets: BTreeMap<PartitionId, Option<Committed>>,
        topics: &Topics,
        now: Now,
    ) -> Result<(), Refusal> {
        for partition in offsets.keys() {
            let (_, settings) = topics.with_settings(*partition).ok_or(Refusal::UnknownTopic)?;
            if is_copied {
                settings.check_writer(true)?;
            }
        }
        let group = self.get(name);
        let old = |partition: &PartitionId| group?.offsets.get(partition);
        offsets.retain(|partition, _| !is_copied || old(partition).is_none_or(|old| old.is_copied));
        let added: usize = offsets.values().flatten().map(Committed::bytes).sum();
        let growth = added.saturating_sub(offsets.keys().filter_map(old).map(Committed::bytes).sum());
        if growth > 0 {
            let (bytes, topics_end) =
                group.map_or((0, topics.next_id()), |it| (it.generation().bytes(), it.topics_end));
            self.reserve(name, bytes + growth, now)?.topics_end = topics_end;
        }
        let Some(group) = self.by_name.get_mut(name) else { return Ok(()) };
        group.changed_ms = now.counted_ms;
        for (partition, committed) in offsets {
            match committed {
                Some(committed) => group.offsets.insert(partition, Committed { is_copied, ..committed }),
                None => group.offsets.remove(&partition),
            };
        }
        self.reserved_bytes = self.reserved_bytes.saturating_sub(group.release(name));
        Ok(())
    }

    /// Creates the group if it is new, and gives it space for `bytes` beside its present offsets.
    fn reserve(&mut self, name: &str, bytes: usize, now: Now) -> Result<&mut Group, BadGroup> {
        let bytes = self.check_size(name, bytes)?;
        let group = self.by_name.entry(name.into()).or_default();
        self.reserved_bytes += bytes.saturating_sub(group.reserved_bytes);
        (group.reserved_bytes, group.changed_ms) = (bytes.max(group.reserved_bytes), now.counted_ms);
        Ok(group)
    }

    /// See [`Groups::has_expired`].
    pub(crate) fn expire(&mut self, counted_ms: u64, idle_ms: u64) {
        for (_, group) in self.by_name.extract_if(.., |_, group| group.has_expired(counted_ms, idle_ms)) {
            self.reserved_bytes = self.reserved_bytes.saturating_sub(group.reserved_bytes);
        }
    }

    /// Forgets the offsets of deleted partitions.
    pub(crate) fn keep_partitions(&mut self, exists: impl Fn(PartitionId) -> bool) {
        for (name, group) in &mut self.by_name {
            group.offsets.retain(|partition, _| exists(*partition));
            self.reserved_bytes = self.reserved_bytes.saturating_sub(group.release(name));
        }
    }
}

impl Group {
    pub fn generation(&self) -> &Arc<Generation> {
        let Members::Classic(generation) = &self.members;
        generation
    }

    /// A group without members gives up most of the space that it does not need. Returns these bytes.
    fn release(&mut self, name: &str) -> usize {
        if !self.generation().members.is_empty() {
            return 0;
        }
        let offsets: usize = self.offsets.values().map(Committed::bytes).sum();
        let kept = GROUP_BYTES + name.len() + offsets + self.generation().bytes() + BYTES_KEPT_MAX;
        let freed = self.reserved_bytes.saturating_sub(kept);
        self.reserved_bytes -= freed;
        freed
    }

    fn has_expired(&self, counted_ms: u64, idle_ms: u64) -> bool {
        self.generation().members.is_empty() && counted_ms.saturating_sub(self.changed_ms) >= idle_ms
    }
}

fn check_committer(current: &Generation, committer: &Committer) -> Result<(), BadGroup> {
    if let Committer::Admin { generation } = *committer {
        let stale = BadGroup::Generation { given: generation, current: current.number };
        return if generation == current.number { Ok(()) } else { Err(stale) };
    }
    let Committer::Member { generation, id, instance_id } = committer else {
        let members = current.members.len();
        return if members == 0 { Ok(()) } else { Err(BadGroup::HasMembers { members }) };
    };
    if current.member(id).is_none_or(|member| member.is_gone) {
        let successor = instance_id.as_ref().and_then(|instance| current.static_member(instance));
        // librdkafka forgets its id after a long outage, and would end for good if it was told that it is replaced.
        let is_replaced = !id.is_empty() && successor.is_some_and(|member| !member.is_gone);
        return Err(if is_replaced { BadGroup::FencedInstance } else { BadGroup::UnknownMember });
    }
    if *generation != current.number {
        return Err(BadGroup::Generation { given: *generation, current: current.number });
    }
    if current.is_assigned { Ok(()) } else { Err(BadGroup::Rebalancing) }
}

fn replaced(current: &Generation, old_id: &str, member: GroupMember) -> Result<Generation, BadGroup> {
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
