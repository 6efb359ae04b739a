//! Consumer groups: generations, committed and pending offsets, and reserved bytes.

use super::{Model, require};
use seedlog_state::groups::{Committer, Generation, GroupChange, GroupMember, GroupOffset, TransactionOffsets};
use seedlog_state::refusal::{BadGroup, Refusal};
use seedlog_state::transactions::TransactionEnding;
use std::collections::BTreeMap;

const OFFSET_BYTES: usize = 18;
const PENDING_OFFSET_BYTES: usize = 38;

#[derive(Clone, Default)]
pub struct Group {
    name_bytes: usize,
    pub generation: Generation,
    pub offsets: BTreeMap<u32, GroupOffset>,
    pub pending: Vec<PendingOffset>,
    pub rebalances_ms: Vec<u64>,
    pub reserved_bytes: usize,
    pub topics_end: u32,
    changed_ms: u64,
}

#[derive(Clone)]
pub struct PendingOffset {
    pub partition: u32,
    producer_id: u64,
    index: u64,
    offset: GroupOffset,
}

fn member_bytes(member: &GroupMember) -> usize {
    let names = [&member.id, &member.client_id, &member.client_host].into_iter();
    let name_bytes: usize = names.chain(&member.instance_id).chain(&member.protocols).map(|it| 2 + it.len()).sum();
    32 + name_bytes + member.subscription.len() + member.assignment.len()
}

fn check_metadata<'a>(offsets: impl Iterator<Item = &'a GroupOffset>) -> Result<(), Refusal> {
    let bytes = offsets.map(|it| it.metadata.len()).max().unwrap_or(0);
    require(bytes <= 4096, BadGroup::Metadata { bytes, max: 4096 })
}

impl Group {
    pub fn is_expired(&self, now_ms: u64, idle_ms: u64, without_offsets_ms: u64) -> bool {
        let kept_ms = if self.offsets.is_empty() { without_offsets_ms } else { idle_ms };
        self.generation.members.is_empty() && self.pending.is_empty() && self.changed_ms + kept_ms <= now_ms
    }

    fn bytes_without_generation(&self) -> usize {
        let committed: usize = self.offsets.values().map(|it| OFFSET_BYTES + it.metadata.len()).sum();
        let pending: usize = self.pending.iter().map(|it| PENDING_OFFSET_BYTES + it.offset.metadata.len()).sum();
        128 + self.name_bytes + committed + pending
    }

    fn bytes(&self) -> usize {
        let Generation { protocol_type, protocol, leader, members, .. } = &self.generation;
        let members: usize = members.iter().map(member_bytes).sum();
        self.bytes_without_generation() + protocol_type.len() + protocol.len() + leader.len() + members
    }

    fn reserve(&mut self, bytes: usize) {
        self.reserved_bytes = self.reserved_bytes.max(bytes);
    }

    /// Only a group without members gives bytes back.
    fn fit_reservation(&mut self) {
        if self.generation.members.is_empty() {
            self.reserved_bytes = 0;
        }
        self.reserve(self.bytes());
    }

    fn check_generation(&self, given: u32) -> Result<(), Refusal> {
        let current = self.generation.number;
        require(given == current, BadGroup::Generation { given, current })
    }

    fn check_committer(&self, by: &Committer) -> Result<(), Refusal> {
        let members = &self.generation.members;
        match by {
            Committer::Admin { generation } => self.check_generation(*generation),
            Committer::NonMember | Committer::Mirror { .. } => {
                require(members.is_empty(), BadGroup::HasMembers { members: members.len() })
            }
            Committer::Member { generation, id, instance_id }
            | Committer::AdvancingMember { generation, id, instance_id } => {
                if members.iter().any(|it| it.id == *id && !it.is_gone) {
                    return self.check_generation(*generation);
                }
                let successor = members.iter().find(|it| it.instance_id == *instance_id);
                require(id.is_empty() || successor.is_none_or(|it| it.is_gone), BadGroup::FencedInstance)?;
                Err(BadGroup::UnknownMember.into())
            }
        }
    }

    fn replace_member(&mut self, old_id: &str, member: GroupMember) -> Result<(), Refusal> {
        let Generation { members, leader, .. } = &mut self.generation;
        let position = members.iter().position(|it| it.id == old_id).ok_or(BadGroup::UnknownMember)?;
        if leader == old_id {
            *leader = member.id.clone();
        }
        let old = members.remove(position);
        members.push(GroupMember { assignment: old.assignment, ..member });
        members.sort_by_key(|it| it.id.clone());
        Ok(())
    }

    pub(super) fn end_transaction(&mut self, producer_id: u64, ending: TransactionEnding, now_ms: u64) {
        let own: Vec<_> = self.pending.extract_if(.., |it| it.producer_id == producer_id).collect();
        if ending == TransactionEnding::Commit {
            for sent in own {
                self.pending.retain(|it| it.partition != sent.partition || it.index > sent.index);
                self.offsets.insert(sent.partition, sent.offset);
            }
        }
        self.changed_ms = now_ms;
        self.fit_reservation();
    }

    pub(super) fn forget_partition(&mut self, partition: u32) {
        let old_bytes = self.bytes();
        self.offsets.remove(&partition);
        self.pending.retain(|it| it.partition != partition);
        if self.bytes() < old_bytes {
            self.fit_reservation();
        }
    }
}

impl Model {
    fn take_or_create_group(&mut self, name: &str) -> Group {
        let new = Group { name_bytes: name.len(), topics_end: self.next_partition_id, ..Group::default() };
        self.groups.remove(name).unwrap_or(new)
    }

    pub(super) fn expire_groups(&mut self, idle_ms: u64, without_offsets_ms: u64) {
        self.groups.retain(|_, group| !group.is_expired(self.counted_ms, idle_ms, without_offsets_ms));
    }

    pub(super) fn change_group(&mut self, name: String, change: GroupChange) -> Result<(), Refusal> {
        let exists = self.groups.contains_key(&name);
        let mut group = self.take_or_create_group(&name);
        match change {
            GroupChange::BeginGeneration(next) => {
                group.check_generation(next.number - 1)?;
                if !group.generation.members.is_empty() && !next.members.is_empty() {
                    group.rebalances_ms.push(self.time_ms);
                }
                group.reserve(group.bytes_without_generation() + next.expected_bytes);
                group.generation = next;
                group.topics_end = self.next_partition_id;
            }
            GroupChange::Assign { generation: given, assignments } => {
                group.check_generation(given)?;
                require(!group.generation.is_assigned, BadGroup::Generation { given, current: given })?;
                for (member, assignment) in group.generation.members.iter_mut().zip(assignments) {
                    member.assignment = assignment;
                }
                group.generation.is_assigned = true;
                group.topics_end = self.next_partition_id;
            }
            GroupChange::ReplaceMember { generation, old_id, member } => {
                group.check_generation(generation)?;
                group.replace_member(&old_id, member)?;
            }
            GroupChange::RemoveMembers { generation, ids } => {
                group.check_generation(generation)?;
                require(exists, BadGroup::Unknown)?;
                for member in group.generation.members.iter_mut().filter(|it| ids.contains(&it.id)) {
                    member.is_gone = true;
                }
                self.groups.insert(name, group);
                return Ok(());
            }
            GroupChange::CommitOffsets { by, offsets } => {
                self.check_commit(&group, &by, &offsets)?;
                commit_offsets(&mut group, offsets, matches!(by, Committer::Mirror { .. }));
                if !exists && group.offsets.is_empty() {
                    return Ok(());
                }
            }
            GroupChange::UpdateMembers(_) => unreachable!("the simulation has the model of the consumer protocol"),
            GroupChange::Delete => {
                group.check_committer(&Committer::NonMember)?;
                require(group.pending.is_empty(), BadGroup::PendingOffsets)?;
                return require(exists, BadGroup::Unknown);
            }
        }
        group.changed_ms = self.counted_ms;
        group.fit_reservation();
        self.groups.insert(name, group);
        Ok(())
    }

    fn check_topics_are_old<'a>(&self, group: &Group, ids: impl Iterator<Item = &'a u32>) -> Result<(), Refusal> {
        let mut partitions = ids.filter_map(|id| self.partitions.get(id));
        require(partitions.all(|it| it.state.topic < group.topics_end), BadGroup::NewTopic)
    }

    fn check_commit(&self, group: &Group, by: &Committer, offsets: &OffsetChanges) -> Result<(), Refusal> {
        check_metadata(offsets.values().flatten())?;
        group.check_committer(by)?;
        if matches!(by, Committer::Member { .. } | Committer::AdvancingMember { .. }) {
            require(group.generation.is_assigned, BadGroup::Rebalancing)?;
            self.check_topics_are_old(group, offsets.keys())?;
        }
        for (id, new) in offsets {
            if let (Committer::AdvancingMember { .. }, Some(new), Some(old)) = (by, new, group.offsets.get(id)) {
                require(new.offset >= old.offset, BadGroup::Backward { given: new.offset, committed: old.offset })?;
            }
        }
        for id in offsets.keys() {
            let topic = self.topic_of(*id)?;
            if let Committer::Mirror { claims, fencing_token } = by {
                let claim = claims.get(&self.partitions[id].state.topic).ok_or(Refusal::NotMirrored)?;
                topic.check_writer(Some(*claim), *fencing_token)?;
            }
        }
        Ok(())
    }

    pub(super) fn add_pending_offsets(&mut self, producer_id: u64, sent: TransactionOffsets) -> Result<(), Refusal> {
        let mut group = self.take_or_create_group(&sent.group);
        check_metadata(sent.offsets.values())?;
        if let Some(by) = &sent.by {
            group.check_committer(by)?;
            self.check_topics_are_old(&group, sent.offsets.keys())?;
        }
        let added_bytes: usize = sent.offsets.values().map(|it| PENDING_OFFSET_BYTES + it.metadata.len()).sum();
        group.reserve(group.bytes() + added_bytes);
        for (partition, offset) in sent.offsets {
            self.topic_of(partition)?;
            group.pending.retain(|it| it.partition != partition || it.producer_id != producer_id);
            group.pending.push(PendingOffset { partition, producer_id, index: self.last.index, offset });
        }
        group.pending.sort_by_key(|it| it.partition);
        group.changed_ms = self.counted_ms;
        self.groups.insert(sent.group, group);
        Ok(())
    }
}

type OffsetChanges = BTreeMap<u32, Option<GroupOffset>>;

fn commit_offsets(group: &mut Group, mut offsets: OffsetChanges, is_copied: bool) {
    if is_copied {
        offsets.retain(|id, _| group.offsets.get(id).is_none_or(|old| old.is_copied));
    }
    for (id, offset) in offsets.clone() {
        match offset {
            Some(offset) => group.offsets.insert(id, GroupOffset { is_copied, ..offset }),
            None => group.offsets.remove(&id),
        };
    }
    group.reserve(group.bytes());
    group.pending.retain(|it| !offsets.contains_key(&it.partition));
}
