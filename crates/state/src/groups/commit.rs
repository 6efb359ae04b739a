//! Checks and stores the offsets that a group commits. `members.rs` decides whether a member may commit, and
//! `pending.rs` holds the offsets of open transactions.

use super::{ApplyTime, Group, GroupOffset, Groups, METADATA_BYTES_MAX, Members};
use crate::refusal::{BadGroup, Refusal};
use crate::topics::{PartitionId, TopicId, Topics};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// `None` removes an offset.
type OffsetChanges = BTreeMap<PartitionId, Option<GroupOffset>>;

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

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CommitMode {
    Direct,
    InTransaction,
}

impl Groups {
    /// Checks a commit outside a transaction. `members` are those of the group `name`.
    pub(super) fn check_commit(
        &self,
        name: &str,
        members: &Members,
        by: &Committer,
        offsets: &OffsetChanges,
        topics: &Topics,
    ) -> Result<(), Refusal> {
        members.check_commit(by, CommitMode::Direct, offsets.keys(), topics)?;
        self.check_topics_are_assigned(name, by, offsets.keys(), topics)?;
        if matches!(by, Committer::AdvancingMember { .. }) {
            self.check_no_offset_moves_back(name, offsets)?;
        }
        for id in offsets.keys() {
            let (partition, settings) = topics.with_settings(*id).ok_or(Refusal::UnknownTopic)?;
            if let Committer::Mirror { claims, fencing_token } = by {
                let claim = claims.get(&partition.topic).ok_or(Refusal::NotMirrored)?;
                settings.check_writer(Some(*claim), *fencing_token)?;
            }
        }
        Ok(())
    }

    /// In a classic group, refuses a member's commit for a topic that is newer than its assignment. Kafka clients
    /// identify topics by name, so the offset may belong to a deleted topic of the same name.
    pub(super) fn check_topics_are_assigned<'a>(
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

    fn check_no_offset_moves_back(&self, name: &str, offsets: &OffsetChanges) -> Result<(), BadGroup> {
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

    /// Stores offsets that have passed [`Groups::check_commit`].
    pub(super) fn commit(
        &mut self,
        name: &str,
        by: &Committer,
        mut offsets: OffsetChanges,
        topics: &Topics,
        now: ApplyTime,
    ) {
        let is_copied = matches!(by, Committer::Mirror { .. });
        let old_group = self.get(name);
        if is_copied && let Some(group) = old_group {
            // A mirror does not replace the offsets that a consumer has committed here.
            offsets.retain(|partition, _| group.offsets.get(partition).is_none_or(|old| old.is_copied));
        }
        let growth = commit_growth_bytes(old_group, &offsets);
        if growth > 0 {
            let member_bytes = old_group.map_or(0, |group| group.members.bytes());
            self.reserve_for_offsets(name, member_bytes + growth, topics, now);
        }

        // A commit that only removes offsets creates no group.
        let Some(group) = self.by_name.get_mut(name).map(Arc::make_mut) else { return };
        group.changed_ms = now.counted_ms;
        for (partition, committed) in offsets {
            if let Some(queue) = group.queue_mut() {
                let topic = topics.partition(partition).and_then(|partition| topics.get(partition.topic));
                queue.reset(partition, topic.filter(|_| committed.is_none()).map(|topic| &*topic.name));
            }
            group.drop_pending(partition, u64::MAX);
            group.set_offset(partition, committed.map(|committed| GroupOffset { is_copied, ..committed }));
        }

        let freed = group.release_unused_bytes(name);
        self.reserved_bytes = self.reserved_bytes.saturating_sub(freed);
    }
}

pub(super) fn check_metadata<'a>(offsets: impl Iterator<Item = &'a GroupOffset>) -> Result<(), BadGroup> {
    match offsets.map(|committed| committed.metadata.len()).max() {
        Some(bytes) if bytes > METADATA_BYTES_MAX => Err(BadGroup::Metadata { bytes, max: METADATA_BYTES_MAX }),
        _ => Ok(()),
    }
}

/// The bytes that a commit of `offsets` adds to a group.
pub(super) fn commit_growth_bytes(group: Option<&Group>, offsets: &OffsetChanges) -> usize {
    let added: usize = offsets.values().flatten().map(GroupOffset::bytes).sum();
    let replaced = offsets.keys().filter_map(|partition| group?.offsets.get(partition));
    added.saturating_sub(replaced.map(GroupOffset::bytes).sum())
}
