//! [`Members`]: the members of a group of any type, and what all types have in common.

use super::commit::{CommitMode, Committer};
use super::generation::Generation;
use super::member_table::{CommittingMember, MemberTable};
use super::queue::Queue;
use crate::refusal::{BadGroup, Refusal};
use crate::topics::{PartitionId, Topics};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The protocol type of groups whose members read topics.
const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Members {
    /// The members join and sync, and one of them computes the assignments.
    Classic(Arc<Generation>),
    /// The coordinator computes the assignments (KIP-848). Needs level 6.
    Consumer(Arc<MemberTable>),
    /// The members share all partitions (KIP-932). Needs level 7.
    Share(Arc<Queue>),
}

impl Default for Members {
    fn default() -> Members {
        Members::Classic(Arc::default())
    }
}

impl Members {
    /// The generation number or the group epoch. 0 if the group never had a member.
    pub fn epoch(&self) -> u32 {
        match self {
            Members::Classic(generation) => generation.number,
            Members::Consumer(table) => table.epoch,
            Members::Share(queue) => queue.epoch,
        }
    }

    pub fn len(&self) -> usize {
        match self {
            Members::Classic(generation) => generation.members.len(),
            Members::Consumer(table) => table.len(),
            Members::Share(queue) => queue.members.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn contains(&self, member_id: &str) -> bool {
        match self {
            Members::Classic(generation) => generation.member(member_id).is_some(),
            Members::Consumer(table) => table.get(member_id).is_some(),
            Members::Share(queue) => queue.members.contains_key(member_id),
        }
    }

    /// An upper bound for the size in a checkpoint.
    pub fn bytes(&self) -> usize {
        match self {
            Members::Classic(generation) => generation.bytes(),
            Members::Consumer(table) => table.bytes(),
            Members::Share(queue) => queue.bytes(),
        }
    }

    /// The value of Kafka's `group.protocol`, which Kafka's tools call the type of a group.
    pub fn rebalance_protocol(&self) -> &'static str {
        match self {
            Members::Classic(_) => "classic",
            Members::Consumer(_) => "consumer",
            Members::Share(_) => "share",
        }
    }

    /// What the members share: `consumer` for topics, or another type such as `connect`.
    pub fn protocol_type(&self) -> &str {
        match self {
            Members::Classic(generation) => &generation.protocol_type,
            Members::Consumer(_) => CONSUMER_PROTOCOL_TYPE,
            Members::Share(_) => "share",
        }
    }

    pub fn generation(&self) -> Option<&Arc<Generation>> {
        if let Members::Classic(generation) = self { Some(generation) } else { None }
    }

    pub fn table(&self) -> Option<&Arc<MemberTable>> {
        if let Members::Consumer(table) = self { Some(table) } else { None }
    }

    pub fn queue(&self) -> Option<&Queue> {
        if let Members::Share(queue) = self { Some(queue) } else { None }
    }

    pub(super) fn check_is_no_queue(&self) -> Result<(), BadGroup> {
        if self.queue().is_some() { Err(BadGroup::IsShareGroup) } else { Ok(()) }
    }

    pub(super) fn check_epoch(&self, given: u32) -> Result<(), BadGroup> {
        self.check_is_no_queue()?;
        let current = self.epoch();
        if given == current { Ok(()) } else { Err(BadGroup::Generation { given, current }) }
    }

    /// Returns the current generation, if the group is classic and `given` is its number.
    pub(super) fn check_generation(&self, given: u32) -> Result<&Generation, BadGroup> {
        match self {
            Members::Classic(current) if current.number == given => Ok(current.as_ref()),
            _ => Err(BadGroup::Generation { given, current: self.epoch() }),
        }
    }

    /// Checks that `committer` may commit offsets for `partitions`, by itself or in a transaction.
    pub(super) fn check_commit<'a>(
        &self,
        committer: &Committer,
        mode: CommitMode,
        partitions: impl Iterator<Item = &'a PartitionId>,
        topics: &Topics,
    ) -> Result<(), Refusal> {
        let (Committer::Member { generation, id, instance_id }
        | Committer::AdvancingMember { generation, id, instance_id }) = committer
        else {
            return Ok(self.check_outsider(committer)?);
        };

        let is_transactional = mode == CommitMode::InTransaction;
        match self {
            Members::Classic(current) => match check_committer(current, *generation, id, instance_id.as_deref()) {
                // As in Kafka, this is safe because the next owner of a partition waits for pending offsets.
                Err(BadGroup::Rebalancing) if is_transactional => Ok(()),
                checked => Ok(checked?),
            },
            Members::Consumer(table) => {
                let instance_id = instance_id.as_deref();
                let member = CommittingMember { id, instance_id, epoch: *generation, is_transactional };
                table.check_commit(member, partitions.filter_map(|id| topics.topic_partition(*id)), topics)
            }
            Members::Share(_) => Err(BadGroup::IsShareGroup.into()),
        }
    }

    /// Checks a committer that is not a member.
    pub(super) fn check_outsider(&self, committer: &Committer) -> Result<(), BadGroup> {
        match *committer {
            Committer::Admin { generation } => self.check_epoch(generation),
            _ if self.is_empty() => Ok(()),
            _ => Err(BadGroup::HasMembers { members: self.len() }),
        }
    }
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
