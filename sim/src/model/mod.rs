//! The reference model: the topics, records and groups that the cluster must have, at each moment of a run.
//!
//! The model follows the committed entries. An entry takes effect when the first node applies it. From the nodes, the
//! model takes only whether an entry was accepted, which the checks of the history judge. It computes the effect
//! itself, and keeps every record in memory. So it needs no segments, checkpoints, relocation or repair, and shares
//! none of their mistakes. Each response is compared with the model when it arrives, so a run fails at its first wrong
//! response.

pub mod access;
mod compaction;
mod deadlines;
mod groups;
mod partition;
mod queues;
mod table;
#[cfg(test)]
mod tests;
mod tier;
mod topics;
mod transactions;
mod versions;

pub use compaction::{FrameLayout, Removal};
pub use deadlines::CompactionRest;
pub use groups::Group;
pub use partition::{ModelRecord, Partition};
pub use table::Table;
#[cfg(test)]
pub(crate) use table::tests::partition as sample_partition;
pub use topics::{RecordCounts, Topic};
pub use transactions::{CommitStatus, EndCause, EndedTransaction, PART_HEADER};
pub use versions::Versions;

use crate::histories::TopicPartition;
use seedlog_log::WrittenEntry;
use seedlog_state::entry::{EntryId, EntryKind};
use seedlog_state::groups::GroupChange;
use seedlog_state::quotas::{QuotaChange, QuotaEntity, QuotaKind};
use seedlog_state::refusal::{BadGroup, Refusal};
use seedlog_state::topics::{PartitionId, TopicId};
use seedlog_state::{Command, FeatureLevel, Outcome};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Model {
    last: Option<EntryId>,
    /// By term: when its first committed entry was proposed.
    term_began_ns: BTreeMap<u64, u64>,
    uncommitted: BTreeMap<EntryId, ProposedEntry>,
    /// By name. `None` while there is no such topic or group.
    topics: BTreeMap<String, Versions<Option<Topic>>>,
    groups: BTreeMap<String, Versions<Option<Group>>>,
    /// By Kafka's names of the topic settings.
    pub cluster_defaults: Versions<BTreeMap<&'static str, String>>,
    /// This map and `partitions` include deleted topics.
    partition_ids: BTreeMap<TopicId, Vec<PartitionId>>,
    partitions: BTreeMap<PartitionId, Partition>,
    /// By transactional id.
    transactions: BTreeMap<String, transactions::TransactionalIdState>,
    /// By transactional id: the index of the entry that began its open transaction.
    pub open_transactions: Versions<BTreeMap<String, u64>>,
    pub access: Versions<access::AccessState>,
    /// In bytes per second.
    pub quotas: Versions<BTreeMap<(QuotaEntity, QuotaKind), u64>>,
    pub compaction_rest: CompactionRest,
    /// Since when the leader can have trimmed evicted records without an obstacle. `None` while the bucket has faults.
    pub bucket_works_since_ns: Option<u64>,
    /// Whether a leader has missed an object that the state had.
    pub has_uploaded_again: bool,
    /// By node: the index after its last applied entry.
    applied: BTreeMap<u32, Versions<u64>>,
    group_retention_ms: u64,
    /// The time of the entry that is being applied.
    now_ns: u64,
    /// The sum of the committed time counts.
    counted_ms: u64,
    /// The index of the last batch that the state machine has refused. The nodes track these from level 7 on.
    refused_index: Option<u64>,
    events: Vec<String>,
    rare_states: Vec<&'static str>,
    ended_transactions: Vec<EndedTransaction>,
}

/// An entry, and when a node first wrote it.
pub struct ProposedEntry {
    pub written: WrittenEntry,
    pub at_ns: u64,
}

/// A rule that the nodes have broken.
#[derive(Debug, PartialEq, Eq)]
pub struct Mismatch {
    pub check: &'static str,
    pub what: String,
}

impl Model {
    /// A cluster that has only the topic `default`.
    pub fn new(group_retention_ms: u64) -> Model {
        let mut model = Model { group_retention_ms, ..Model::default() };
        model.change_topic(TopicPartition::DEFAULT.topic, &Default::default());
        model.events.clear();
        model
    }

    /// Records an entry that a node has written, so that the model can apply it once it is committed.
    pub fn note_written(&mut self, written: &WrittenEntry, at_ns: u64) {
        if Some(written.entry.id) > self.last {
            self.uncommitted
                .entry(written.entry.id)
                .or_insert_with(|| ProposedEntry { written: written.clone(), at_ns });
        }
    }

    /// Records that a node has applied the log up to `last`. Returns the newly committed entries, which the caller
    /// passes to [`Model::apply`].
    ///
    /// # Errors
    /// If they do not continue the committed log.
    pub fn note_applied(
        &mut self,
        node: u32,
        last: Option<EntryId>,
        now_ns: u64,
    ) -> Result<Vec<ProposedEntry>, Mismatch> {
        self.now_ns = now_ns;
        self.applied.entry(node).or_default().set(now_ns, last.map_or(0, |last| last.index + 1));

        let mut committed = Vec::new();
        let mut next = last;
        while let Some(proposed) = next.and_then(|id| self.uncommitted.remove(&id)) {
            next = proposed.written.previous;
            committed.push(proposed);
        }
        if last > self.last && next != self.last {
            let [last, known] = [last, self.last].map(Option::unwrap_or_default);
            let what = format!("node {node} applies {last}, but no disk has this entry behind the committed {known}");
            return Err(Mismatch { check: "raft", what });
        }
        self.last = self.last.max(last);
        committed.reverse();
        Ok(committed)
    }

    /// Applies the next committed entry.
    ///
    /// # Errors
    /// If the entry breaks a rule, or has another effect on the nodes.
    pub fn apply(&mut self, proposed: &ProposedEntry) -> Result<(), Mismatch> {
        let WrittenEntry { entry, outcome, state, .. } = &proposed.written;
        self.counted_ms = state.ages.counted_ms();
        self.term_began_ns.entry(entry.id.term).or_insert(proposed.at_ns);
        if *outcome == Outcome::Refused(Refusal::StaleRelocation) {
            self.rare_states.push("stale_relocation_refused");
        }
        if let Outcome::Refused(Refusal::Group(BadGroup::Backward { given, committed })) = outcome {
            self.events.push(format!("is refused: it would move a committed offset back from {committed} to {given}"));
        }

        match (entry.kind, outcome) {
            (EntryKind::Records, Outcome::Appended { .. }) => self.append(&proposed.written),
            (EntryKind::Records, Outcome::Refused(_)) if state.level >= FeatureLevel::V0_3 => {
                self.refused_index = Some(entry.id.index);
                Ok(())
            }
            (EntryKind::Command, outcome) => {
                if !matches!(outcome, Outcome::Refused(_)) {
                    self.apply_command(Command::decode(&entry.payload).expect("the node has decoded it"), proposed)?;
                }
                self.copy_queue_progress(state);
                self.compare_transactions(state)?;
                let compared = self.compare_topics(&state.topics).and_then(|()| self.compare_groups(&state.groups));
                let compared = compared.and_then(|()| self.compare_access(&state.access));
                compared.map_err(|what| Mismatch { check: "same state", what })
            }
            _ => Ok(()),
        }
    }

    fn apply_command(&mut self, command: Command, proposed: &ProposedEntry) -> Result<(), Mismatch> {
        let WrittenEntry { entry, outcome, state, .. } = &proposed.written;
        // The nodes trust `Command::level`, so they would not notice this themselves.
        if matches!(command, Command::Group { change: GroupChange::UpdateMembers(_), .. })
            && state.level < FeatureLevel::V0_2
        {
            let what = format!("entry {} uses the consumer protocol at level {}", entry.id.index, state.level);
            return Err(Mismatch { check: "feature level", what });
        }
        if let Command::Access(update) = &command
            && update.changes.iter().any(|change| matches!(change, seedlog_state::access::AccessChange::AddDenial(_)))
            && state.level < FeatureLevel::V0_4
        {
            let what = format!("entry {} adds an ACL that denies at level {}", entry.id.index, state.level);
            return Err(Mismatch { check: "feature level", what });
        }

        match command {
            Command::CreateTopic { name, settings } => self.change_topic(&name, &settings),
            Command::SetTopic { topic, change } => {
                if let Some(conditions) = change.mirror_conditions {
                    self.check_mirror_conditions(topic, conditions)?;
                }
                self.change_topic(&self.name_of(topic), &change);
            }
            Command::SetTopicDefaults(changes) => self.change_defaults(changes),
            Command::DeleteTopic { topic } => self.delete_topic(topic),
            Command::Trim(points) => {
                for (id, offset) in points {
                    self.trim(id, offset, None);
                }
            }
            Command::ApplyRetention(points) => {
                for (id, offset, limits) in points {
                    self.apply_retention(id, offset, limits)?;
                }
            }
            Command::ContinueAt { partition, offset, mirror_claim, .. } => {
                self.check_writer(partition, Some(mirror_claim))?;
                self.continue_at(partition, offset);
            }
            Command::Relocate(relocation) => {
                if relocation.compacted.is_some() {
                    self.compaction_rest.charge_entry(self.now_ns);
                }
                self.relocate(&relocation, &proposed.written)?;
            }
            Command::Group { name, change } => self.change_group(&name, change, proposed.at_ns)?,
            Command::Queue { name, change } => self.change_queue(&name, change, state, proposed.at_ns),
            Command::ExpireGroups { .. } => self.expire_groups(&state.groups)?,
            Command::Transaction { name, change } => self.change_transaction(&name, change, outcome, entry.id.index)?,
            Command::ForgetTransactionalIds { .. } => self.forget_transactional_ids(&state.transactions),
            Command::Access(update) => self.change_access(update.changes, entry.id.index),
            Command::SetQuotas(changes) => self.change_quotas(changes),
            Command::NewRun { run_id } => self.events.push(format!("begins run {run_id:016x}")),
            Command::Erasure(change) => self.events.push(format!("changes the erasures: {change:?}")),
            Command::Tier(change) => self.change_tier(&change, &proposed.written)?,
            _ => {}
        }
        Ok(())
    }

    fn change_quotas(&mut self, changes: Vec<QuotaChange>) {
        let mut quotas = self.quotas.now().clone();
        for QuotaChange { entity, kind, bytes_per_s } in changes {
            self.events.push(format!("sets {} of {entity} to {bytes_per_s:?}", kind.key()));
            match bytes_per_s {
                Some(rate) => quotas.insert((entity, kind), rate),
                None => quotas.remove(&(entity, kind)),
            };
        }
        self.quotas.set(self.now_ns, quotas);
    }

    /// What the entries since the last call have done, such as `trims offsets 0..5 of default#0/0`.
    pub fn take_events(&mut self) -> Vec<String> {
        std::mem::take(&mut self.events)
    }

    /// The rare states that the entries since the last call have reached.
    pub fn take_rare_states(&mut self) -> Vec<&'static str> {
        std::mem::take(&mut self.rare_states)
    }

    /// How long the leader had led when it proposed a committed entry at `proposed_ns`.
    pub fn term_age_ns(&self, proposed_ns: u64) -> Option<u64> {
        let began_ns = self.term_began_ns.values().rfind(|began_ns| **began_ns < proposed_ns)?;
        Some(proposed_ns - began_ns)
    }

    /// Since when the node has had the entry in its applied state.
    pub fn applied_ns(&self, node: u32, index: u64) -> Option<u64> {
        self.applied.get(&node)?.holds_since(|end| *end > index)
    }
}
