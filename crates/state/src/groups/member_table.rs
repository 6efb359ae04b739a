//! The members of a group that uses the consumer protocol (KIP-848), and the partitions that each of them holds.
//!
//! The coordinator computes every change, and proposes the modified rows as a [`MemberUpdate`]. The state machine
//! stores them, and checks offset commits against them. docs/internals/consumer-protocol.md explains the protocol.

use crate::codec;
use crate::invariants::{BrokenInvariant, require};
use crate::refusal::{BadGroup, Refusal};
use crate::topics::{TopicId, TopicPartition, Topics};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Upper bounds for the size in a checkpoint: the fixed overhead of a member, a topic that matches its pattern, a
/// partition in its target, and a partition that it holds.
const MEMBER_BYTES: usize = 64;
const MATCHED_TOPIC_BYTES: usize = 5;
pub const TARGET_PARTITION_BYTES: usize = 7;
pub const HELD_PARTITION_BYTES: usize = 12;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MemberTable {
    /// The group epoch. It continues the generation number of the classic protocol, and each update adds 1.
    pub epoch: u32,
    /// The number of subscribed partitions that are in no member's target, because the group has reached a size limit.
    pub unassigned_partitions: u32,
    #[serde(with = "codec::map")]
    by_id: OrdMap<Arc<str>, Arc<MemberRow>>,
    /// The sum of [`MemberRow::bytes`].
    #[serde(skip)]
    bytes: usize,
}

/// One member of a [`MemberTable`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MemberRow {
    /// The name of a static member.
    pub instance_id: Option<String>,
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    /// Set if the member uses the classic protocol, as it does during a rolling deploy.
    pub classic: Option<ClassicSettings>,
    pub rebalance_timeout_ms: u32,
    pub subscription: TopicSubscription,
    pub assignor: Option<Assignor>,
    /// The group epoch at which the member joined, or at which the partitions that it holds last changed.
    pub epoch: u32,
    /// The epoch that the member still has if the response with `epoch` was lost.
    pub previous_epoch: u32,
    /// A static member has left for a restart. It holds no partitions, but keeps its target for one session.
    pub is_away: bool,
    /// The partitions that the member should have.
    pub target: BTreeSet<TopicPartition>,
    /// The partitions that the member may consume, each with the epoch at which it was assigned.
    pub assigned: BTreeMap<TopicPartition, u32>,
    /// As `assigned`, for the partitions that the member must give up and has not released yet.
    pub revoking: BTreeMap<TopicPartition, u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ClassicSettings {
    pub session_timeout_ms: u32,
    /// The name of the member's assignment strategy.
    pub strategy: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct TopicSubscription {
    /// Sorted and distinct. The topics need not exist.
    pub names: Vec<String>,
    /// A regular expression for further topics, or empty.
    pub pattern: String,
    /// The topics that match the pattern and that the member may see, sorted.
    pub matched_topics: Vec<TopicId>,
}

/// An algorithm by which the coordinator assigns partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Assignor {
    Uniform,
    Range,
}

/// A change of a [`MemberTable`]. If the group is still classic, the update converts it, and lists all its members.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MemberUpdate {
    /// The group epoch before the update.
    pub epoch: u32,
    /// The new rows by member id. `None` removes a member.
    pub rows: BTreeMap<String, Option<MemberRow>>,
    pub unassigned_partitions: u32,
    /// The space that the group reserves for its members, their partitions and their first commits. 0 if the current
    /// reservation suffices.
    pub expected_bytes: usize,
}

impl Assignor {
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    /// The value of Kafka's `group.remote.assignor`.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    pub fn named(name: &str) -> Option<Assignor> {
        Assignor::ALL.into_iter().find(|assignor| assignor.name() == name)
    }
}

impl TopicSubscription {
    /// The subscribed topics that exist. A topic can occur twice.
    pub fn topic_ids(&self, topics: &Topics) -> impl Iterator<Item = TopicId> {
        let matched = self.matched_topics.iter().copied().filter(|id| topics.get(*id).is_some());
        self.names.iter().filter_map(|name| topics.find(name)).chain(matched)
    }
}

impl MemberRow {
    /// The partitions that no other member may get: the assigned ones, and those that are being revoked.
    pub fn held(&self) -> impl Iterator<Item = &TopicPartition> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    /// The epoch since which the member has held the partition. `None` if it does not hold it.
    fn held_since(&self, partition: &TopicPartition) -> Option<u32> {
        self.assigned.get(partition).or(self.revoking.get(partition)).copied()
    }

    /// Whether the member holds exactly its target.
    pub fn is_reconciled(&self) -> bool {
        self.revoking.is_empty() && self.assigned.keys().eq(&self.target)
    }

    /// An upper bound for the size in a checkpoint, with the member's `id`.
    pub fn bytes(&self, id: &str) -> usize {
        let held = self.assigned.len() + self.revoking.len();
        self.bytes_without_partitions(id) + self.target.len() * TARGET_PARTITION_BYTES + held * HELD_PARTITION_BYTES
    }

    pub fn bytes_without_partitions(&self, id: &str) -> usize {
        let TopicSubscription { names, pattern, matched_topics } = &self.subscription;
        let strategy = self.classic.iter().map(|classic| &classic.strategy);
        let optional = self.instance_id.iter().chain(&self.rack_id).chain(strategy);
        let texts = [&self.client_id, &self.client_host, pattern].into_iter().chain(optional).chain(names);
        let text_bytes: usize = texts.map(|text| text.len() + 3).sum();
        MEMBER_BYTES + id.len() + text_bytes + matched_topics.len() * MATCHED_TOPIC_BYTES
    }
}

impl MemberTable {
    /// A table without members.
    pub fn at_epoch(epoch: u32) -> MemberTable {
        MemberTable { epoch, ..MemberTable::default() }
    }

    pub fn get(&self, id: &str) -> Option<&MemberRow> {
        self.by_id.get(id).map(|row| &**row)
    }

    /// The members with their ids, sorted by id.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &MemberRow)> {
        self.by_id.iter().map(|(id, row)| (&**id, &**row))
    }

    pub fn rows(&self) -> impl ExactSizeIterator<Item = &MemberRow> {
        self.iter().map(|(_, row)| row)
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// An upper bound for the size in a checkpoint.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The id of the static member with this instance id.
    pub fn static_member_id(&self, instance_id: &str) -> Option<&str> {
        self.iter().find(|(_, row)| row.instance_id.as_deref() == Some(instance_id)).map(|(id, _)| id)
    }

    /// The assignor that most members ask for. `range` wins a tie, because its members may rely on it for joins.
    ///
    /// As in Kafka, the members that set `group.remote.assignor` decide. If there are none, every member votes: a
    /// classic one for its strategy, and any other for the default, `uniform`.
    pub fn assignor(&self) -> Assignor {
        let has_chosen = |row: &MemberRow| row.classic.is_none() && row.assignor.is_some();
        let all_vote = !self.rows().any(has_chosen);
        let voters = || self.rows().filter(|row| all_vote || has_chosen(row));
        let for_range = voters().filter(|row| row.assignor == Some(Assignor::Range)).count();
        if for_range > 0 && 2 * for_range >= voters().count() { Assignor::Range } else { Assignor::Uniform }
    }

    /// Whether no partition is moving between running members.
    pub fn is_reconciled(&self) -> bool {
        self.rows().all(|row| row.is_away || row.is_reconciled())
    }

    /// Stores the row of a member. `None` removes the member.
    pub fn set(&mut self, id: &str, row: Option<MemberRow>) {
        self.bytes += row.as_ref().map_or(0, |row| row.bytes(id));
        let old = match row {
            Some(row) => self.by_id.insert(id.into(), row.into()),
            None => self.by_id.remove(id),
        };
        self.bytes -= old.map_or(0, |old| old.bytes(id));
    }

    /// Finds the sender of a request.
    ///
    /// # Errors
    /// If the group has no member with this id, or another member has taken its instance id.
    pub fn find_member(&self, id: &str, instance_id: Option<&str>) -> Result<&MemberRow, BadGroup> {
        let has_instance_id = |row: &&MemberRow| instance_id.is_none() || row.instance_id.as_deref() == instance_id;
        self.get(id).filter(has_instance_id).ok_or_else(|| {
            let is_replaced = !id.is_empty() && instance_id.is_some_and(|it| self.static_member_id(it).is_some());
            if is_replaced { BadGroup::FencedInstance } else { BadGroup::UnknownMember }
        })
    }

    /// Checks that the member `id`, which believes that it has `epoch`, may commit offsets for `partitions`. An earlier
    /// epoch suffices for the partitions that the member has held ever since (KIP-1251).
    pub(super) fn check_commit(
        &self,
        committer: CommittingMember<'_>,
        partitions: impl Iterator<Item = TopicPartition>,
        topics: &Topics,
    ) -> Result<(), Refusal> {
        let CommittingMember { id, instance_id, epoch, is_transactional } = committer;
        let member = self.find_member(id, instance_id)?;
        let stale = match member.classic {
            Some(_) => BadGroup::Generation { given: epoch, current: member.epoch },
            None => BadGroup::MemberEpoch { given: epoch, current: member.epoch },
        };
        if epoch > member.epoch || member.is_away {
            return Err(stale.into());
        }

        // Only with its current epoch may a member commit for partitions that it does not hold.
        let mut not_held = BTreeSet::new();
        for partition in partitions {
            match member.held_since(&partition) {
                Some(since) if since <= epoch => {}
                None if epoch == member.epoch => {
                    not_held.insert(partition);
                }
                _ => return Err(stale.into()),
            }
        }
        if not_held.is_empty() {
            return Ok(());
        }

        // Clients name the topics of a commit, so the offsets may belong to a deleted topic of the same name.
        if member.held().any(|held| topics.get(held.topic).is_none()) {
            return Err(if member.classic.is_some() { BadGroup::NewTopic.into() } else { Refusal::UnknownTopic });
        }
        // A client can learn its next epoch in the middle of a transaction, whose records another member then repeats.
        let mut given_to_members = self.rows().flat_map(|row| row.held().chain(&row.target));
        if is_transactional && given_to_members.any(|partition| not_held.contains(partition)) {
            return Err(stale.into());
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, update: MemberUpdate) {
        self.epoch = update.epoch.wrapping_add(1);
        self.unassigned_partitions = update.unassigned_partitions;
        for (id, row) in update.rows {
            self.set(&id, row);
        }
    }

    /// Computes the field that a checkpoint does not store.
    pub(super) fn with_derived(self) -> MemberTable {
        MemberTable { bytes: self.iter().map(|(id, row)| row.bytes(id)).sum(), ..self }
    }

    pub(super) fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        require(are_distinct(self.rows().flat_map(MemberRow::held)), "one member at most holds a partition")?;
        require(are_distinct(self.rows().flat_map(|row| &row.target)), "a partition is in one target at most")?;
        require(are_distinct(self.rows().flat_map(|row| &row.instance_id)), "a static member has one row")?;
        require(self.rows().all(|row| row.epoch <= self.epoch), "no member is ahead of its group's epoch")
    }
}

/// The sender of an offset commit, as it describes itself.
#[derive(Clone, Copy)]
pub(super) struct CommittingMember<'a> {
    pub id: &'a str,
    pub instance_id: Option<&'a str>,
    pub epoch: u32,
    pub is_transactional: bool,
}

fn are_distinct<T: Ord>(mut items: impl Iterator<Item = T>) -> bool {
    let mut seen = BTreeSet::new();
    items.all(|item| seen.insert(item))
}
