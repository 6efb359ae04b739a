//! [`GroupChange`], and how it is applied. A change of the members names the generation or the group epoch that its
//! coordinator has seen, and is refused if the group has moved on.
//!
//! A group reserves space in the state for its size or, if that is more, for the `expected_bytes` that its coordinator
//! forecasts, so that other groups cannot take the space for its assignments and commits. `reserve` only raises the
//! reservation, and `release_unused_bytes` lowers it only once the group has no members.

use super::commit::{CommitMode, Committer, check_metadata, commit_growth_bytes};
use super::{ApplyTime, Generation, GroupMember, GroupOffset, Groups, MemberTable, MemberUpdate, Members};
use crate::refusal::{BadGroup, Refusal};
use crate::topics::{PartitionId, Topics};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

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

impl GroupChange {
    /// # Errors
    /// If the metadata of an offset is too long. A node does not propose such a change.
    pub fn check(&self) -> Result<(), BadGroup> {
        let GroupChange::CommitOffsets { offsets, .. } = self else { return Ok(()) };
        check_metadata(offsets.values().flatten())
    }
}

impl Groups {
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
                let next = with_replaced_member(current.generation()?, old_id, member.clone()).ok()?;
                Some(next.bytes())
            }
            GroupChange::CommitOffsets { by, offsets } => {
                let growth = commit_growth_bytes(self.get(name), offsets);
                let is_valid = || current.check_commit(by, CommitMode::Direct, offsets.keys(), topics).is_ok();
                (growth > 0 && is_valid()).then(|| current.bytes() + growth)
            }
            GroupChange::UpdateMembers(update) => (update.expected_bytes > 0).then_some(update.expected_bytes),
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
        match change {
            GroupChange::BeginGeneration(next) => {
                members.check_epoch(next.number.wrapping_sub(1))?;
                self.store_generation(name, &members, next, topics, now);
            }
            GroupChange::Assign { generation, assignments } => {
                let next = with_assignments(members.check_generation(generation)?, assignments)?;
                self.store_generation(name, &members, next, topics, now);
            }
            GroupChange::ReplaceMember { generation, old_id, member } => {
                let next = with_replaced_member(members.check_generation(generation)?, &old_id, member)?;
                self.store_generation(name, &members, next, topics, now);
            }
            GroupChange::RemoveMembers { generation, ids } => {
                self.mark_gone(name, members.check_generation(generation)?, &ids)?;
            }
            GroupChange::UpdateMembers(update) => {
                members.check_epoch(update.epoch)?;
                self.update_members(name, &members, update, topics, now);
            }
            GroupChange::CommitOffsets { by, offsets } => {
                self.check_commit(name, &members, &by, &offsets, topics)?;
                self.commit(name, &by, offsets, topics, now);
            }
            GroupChange::Delete => self.delete(name)?,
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
        // Members may commit only for topics with ids below `topics_end`, which existed when they got their
        // assignments. So it moves with a new generation and with its assignments, but not when a member is replaced.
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

    fn mark_gone(&mut self, name: &str, current: &Generation, ids: &[String]) -> Result<(), BadGroup> {
        let group = self.by_name.get_mut(name).map(Arc::make_mut).ok_or(BadGroup::Unknown)?;
        let mut next = current.clone();
        for member in &mut next.members {
            member.is_gone |= ids.contains(&member.id);
        }
        group.members = Members::Classic(next.into());
        Ok(())
    }

    fn delete(&mut self, name: &str) -> Result<(), BadGroup> {
        let group = self.get(name).ok_or(BadGroup::Unknown)?;
        // Like a commit from outside the group, a deletion is refused while the group has members.
        group.members.check_outsider(&Committer::NonMember)?;
        if !group.pending.is_empty() {
            return Err(BadGroup::PendingOffsets);
        }
        self.remove(name);
        Ok(())
    }
}

/// A generation gets its assignments only once. A second attempt is outdated although it names the current generation,
/// so it gets the same refusal as a change for an old one, with two equal numbers.
fn with_assignments(current: &Generation, assignments: Vec<Vec<u8>>) -> Result<Generation, BadGroup> {
    if current.is_assigned {
        return Err(BadGroup::Generation { given: current.number, current: current.number });
    }
    let mut next = Generation { is_assigned: true, ..current.clone() };
    for (member, assignment) in next.members.iter_mut().zip(assignments) {
        member.assignment = assignment;
    }
    Ok(next)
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
