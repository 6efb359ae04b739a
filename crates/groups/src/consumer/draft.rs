//! [`Draft`]: a group's member table with the changes of the current batch, and the steps by which a partition moves.
//!
//! A partition that has left a member's target is first *revoked*: the member is told to give it up, but still holds
//! it. It is *released* when the member reports that it no longer owns it. Only then is it assigned to the next member.

use super::targets::SizeForecast;
use crate::action::EventContext;
use crate::join::MEMBERS_MAX;
use seedlog_state::groups::{MemberRow, MemberTable, MemberUpdate};
use seedlog_state::invariants::{BrokenInvariant, require};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::TopicPartition;
use std::collections::BTreeSet;

pub(super) type Partitions = BTreeSet<TopicPartition>;

pub(super) struct Draft {
    table: MemberTable,
    /// The partitions that any member holds.
    held: Partitions,
    /// The members whose rows this batch has changed.
    changed_ids: BTreeSet<String>,
    /// The targets of the members that this batch has removed.
    pub orphaned: Partitions,
    /// Whether this batch has changed anything else that the update must store.
    has_other_changes: bool,
    /// The [layout version](seedlog_state::topics::Topics::layout_version) for which the targets were computed. `None`
    /// if members or subscriptions have changed since.
    pub targets_version: Option<u64>,
    /// The space that the group needs. Only a batch that changes subscriptions or targets computes it.
    pub forecast: Option<SizeForecast>,
}

impl Draft {
    pub fn new(table: MemberTable) -> Draft {
        Draft {
            held: table.rows().flat_map(MemberRow::held).copied().collect(),
            table,
            changed_ids: BTreeSet::new(),
            orphaned: Partitions::new(),
            has_other_changes: false,
            targets_version: None,
            forecast: None,
        }
    }

    pub fn table(&self) -> &MemberTable {
        &self.table
    }

    pub fn is_held(&self, partition: &TopicPartition) -> bool {
        self.held.contains(partition)
    }

    /// The group epoch after this batch.
    fn next_epoch(&self) -> u32 {
        self.table.epoch.wrapping_add(1)
    }

    /// Replaces the row of a member without any checks. `None` removes the member.
    pub fn set(&mut self, id: &str, row: Option<MemberRow>) {
        if self.table.get(id) == row.as_ref() {
            return;
        }
        for partition in self.table.get(id).into_iter().flat_map(MemberRow::held) {
            self.held.remove(partition);
        }
        self.held.extend(row.iter().flat_map(MemberRow::held));
        self.table.set(id, row);
        self.changed_ids.insert(id.to_owned());
    }

    pub fn set_unassigned_partitions(&mut self, count: u32) {
        self.has_other_changes |= self.table.unassigned_partitions != count;
        self.table.unassigned_partitions = count;
    }

    /// Stores a member that joins or changes its settings. It takes the place and the target of `predecessor_id`.
    ///
    /// # Errors
    /// If the group would exceed a limit.
    pub fn store<R>(
        &mut self,
        id: &str,
        mut row: MemberRow,
        predecessor_id: Option<&str>,
        context: &EventContext<'_, R>,
    ) -> Result<(), BadGroup> {
        let old_id = predecessor_id.unwrap_or(id);
        match self.table.get(old_id) {
            Some(old) if predecessor_id.is_some() => row.target.clone_from(&old.target),
            Some(old) if *old == row => return Ok(()),
            None if self.table.len() >= MEMBERS_MAX => return Err(BadGroup::TooManyMembers { max: MEMBERS_MAX }),
            _ => {}
        }
        self.reserve_space(id, &row, old_id, context)?;

        if self.table.get(id).is_none() {
            row.epoch = self.next_epoch();
        }
        if let Some(predecessor_id) = predecessor_id {
            self.set(predecessor_id, None);
        }
        self.set(id, Some(row));
        self.targets_version = None;
        Ok(())
    }

    /// Removes a member, which releases all its partitions.
    pub fn remove(&mut self, id: &str) {
        self.orphaned.extend(self.table.get(id).into_iter().flat_map(|row| &row.target));
        self.set(id, None);
        self.targets_version = None;
    }

    /// Releases the partitions of a static member that restarts. They stay in its target, so nobody else gets them.
    pub fn mark_away(&mut self, id: &str) {
        self.change_partitions(id, |row, _| {
            row.is_away = true;
            row.assigned.clear();
            row.revoking.clear();
        });
    }

    /// Advances a member whose heartbeat has its current epoch. `owned` is what the heartbeat reports.
    pub fn advance(&mut self, id: &str, owned: Option<&Partitions>) {
        self.change_partitions(id, |row, free| {
            if owned.is_some_and(|owned| owns_only_assigned(row, owned)) {
                row.revoking.clear();
            }
            // The report can confirm only a revocation of which the member knew, so a new one waits for the next.
            if row.revoking.is_empty() {
                revoke_outside_target(row);
            }
            if row.revoking.is_empty() {
                free.assign_to(row);
            }
        });
    }

    /// Advances a classic member that joins. It takes no partitions until the response, so `owned` is all that it has.
    pub fn advance_classic(&mut self, id: &str, owned: &Partitions) {
        self.change_partitions(id, |row, free| {
            revoke_outside_target(row);
            if owns_only_assigned(row, owned) {
                row.revoking.clear();
                free.assign_to(row);
            }
        });
    }

    /// Applies `change` to the partitions of a member. If that has an effect, the member takes the next epoch.
    fn change_partitions(&mut self, id: &str, change: impl FnOnce(&mut MemberRow, FreePartitions<'_>)) {
        let Some(old) = self.table.get(id) else { return };
        let epoch = self.next_epoch();
        let mut row = old.clone();
        change(&mut row, FreePartitions { held: &self.held, old, epoch });
        if row != *old && row.epoch != epoch {
            row.previous_epoch = row.epoch;
            row.epoch = epoch;
        }
        self.set(id, Some(row));
    }

    /// Ends a batch. Returns the update that stores its changes, if there are any.
    pub fn take_update(&mut self) -> Option<MemberUpdate> {
        self.orphaned.clear();
        let forecast = self.forecast.take();
        let has_other_changes = std::mem::take(&mut self.has_other_changes);
        if self.changed_ids.is_empty() && !has_other_changes {
            return None;
        }

        let ids = std::mem::take(&mut self.changed_ids);
        let update = MemberUpdate {
            epoch: self.table.epoch,
            rows: ids.into_iter().map(|id| (id.clone(), self.table.get(&id).cloned())).collect(),
            unassigned_partitions: self.table.unassigned_partitions,
            expected_bytes: forecast.map_or(0, |forecast| forecast.reserved_bytes),
        };
        self.table.epoch = self.next_epoch();
        Some(update)
    }

    pub fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        let held: Partitions = self.table.rows().flat_map(MemberRow::held).copied().collect();
        require(held == self.held, "the coordinator knows which partitions the members hold")
    }
}

/// The partitions that one member may get.
struct FreePartitions<'a> {
    held: &'a Partitions,
    /// The member before the change. What it held then is free for it.
    old: &'a MemberRow,
    /// The epoch at which partitions are assigned.
    epoch: u32,
}

impl FreePartitions<'_> {
    /// Assigns the part of the member's target that no other member holds.
    fn assign_to(&self, row: &mut MemberRow) {
        for partition in &row.target {
            if !self.held.contains(partition) || self.old.revoking.contains_key(partition) {
                row.assigned.entry(*partition).or_insert(self.epoch);
            }
        }
    }
}

/// Whether the member holds a partition that is being revoked, or that has left its target.
pub(super) fn must_release(row: &MemberRow) -> bool {
    !row.revoking.is_empty() || row.assigned.keys().any(|partition| !row.target.contains(partition))
}

/// Whether the member reports no partition that it may not keep. Comparing with the revoked partitions would not
/// suffice, because a classic member reports a deleted topic under the name of its successor.
fn owns_only_assigned(row: &MemberRow, owned: &Partitions) -> bool {
    owned.iter().all(|partition| row.assigned.contains_key(partition))
}

fn revoke_outside_target(row: &mut MemberRow) {
    let MemberRow { target, assigned, revoking, .. } = row;
    revoking.extend(assigned.extract_if(.., |partition, _| !target.contains(partition)));
}
