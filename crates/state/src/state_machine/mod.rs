//! The state machine: computes the replicated state by applying the log's entries in order. It uses no clock, no I/O
//! and no randomness, so all replicas reach the same state.
//!
//! An entry is applied in two phases. [`State::decide`] assigns offsets and the append time without changing anything,
//! because the log stores both in the entry's frame. `apply_decision` then updates the state. [`State::apply`] does
//! both.

use crate::access::Access;
use crate::cleaner::Erasures;
use crate::entry::{Append, AppendHeader, BadPayload, Entry, EntryId, EntryKind, FRAME_HEADER_BYTES, padded};
use crate::groups::{ApplyTime, Groups};
use crate::history::History;
use crate::owners::{Ownership, PrincipalId};
use crate::producers::Producers;
use crate::quotas::Quotas;
use crate::refusal::{BadTransaction, Refusal};
use crate::retention::EntryAges;
use crate::topics::{DEFAULT_PARTITION, PartitionId, PartitionState, Placement, TopicInfo, Topics};
use crate::transactions::{TransactionProgress, Transactions};
use crate::{Command, FeatureLevel};
use seedlog_records::ProducerSequence;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// The replicated state. It is cheap to clone, because the maps are persistent data structures that share their nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct State {
    /// Append time of the last entry, in milliseconds since 1970.
    pub time_ms: u64,
    /// Which formats the nodes may write.
    pub level: FeatureLevel,
    /// The number of records ever appended, to any topic.
    pub appended_records: u64,
    /// The index after the last entry that appended records.
    pub appended_end: u64,
    /// The index after the last command that may have deleted records.
    pub deleted_end: u64,
    /// The index after the last entry that relocated records.
    pub relocated_end: u64,
    /// The length of all frames that were ever relocated.
    pub relocated_bytes: u64,
    pub topics: Arc<Topics>,
    /// The idempotent producers without a transactional id.
    pub producers: Arc<Producers>,
    pub transactions: Arc<Transactions>,
    pub groups: Arc<Groups>,
    pub ownership: Arc<Ownership>,
    pub access: Arc<Access>,
    pub quotas: Arc<Quotas>,
    pub ages: EntryAges,
    pub erasures: Erasures,
    pub history: History,
}

/// What the state machine did with an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The entry is blank, a membership, or a command without a result.
    Nothing,
    Appended {
        first_offset: u64,
        count: u32,
    },
    /// The log already contains this batch of the producer. Nothing was appended.
    Repeated {
        first_offset: u64,
        count: u32,
    },
    /// A condition did not hold. Nothing was appended or changed.
    Refused(Refusal),
    /// The trim point of each partition of the command. `None` for a deleted partition.
    Trimmed(Vec<Option<u64>>),
    /// The topic after its creation or change, or before its deletion.
    Topic(Box<TopicInfo>),
    TimeCounted {
        ms: u64,
    },
    LevelRaised {
        level: FeatureLevel,
    },
    /// These records of the partition are in this entry now.
    Relocated {
        partition: PartitionId,
        offsets: Range<u64>,
        /// The [revision](crate::cleaner::CompactionState::revision) of the partition after the entry.
        revision: u64,
    },
    Transaction(TransactionProgress),
}

/// The effect of an entry on a state, computed but not applied yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryDecision {
    pub placement: Placement,
    /// Append time of the entry.
    pub time_ms: u64,
    effect: EntryEffect,
    /// Owns the objects that the entry creates.
    principal: Option<PrincipalId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum EntryEffect {
    /// Only the time changes.
    Unchanged(Outcome),
    Append {
        producer: Option<ProducerSequence>,
        is_transactional: bool,
        has_gap: bool,
        timestamp_ms_max: u64,
    },
    Command(Box<Command>),
}

impl State {
    /// The only partition of the topic `default`.
    pub fn default_partition(&self) -> &PartitionState {
        self.topics.partition(DEFAULT_PARTITION).expect("the topic cannot be deleted")
    }

    /// Applies the next entry.
    ///
    /// # Errors
    /// If the payload does not decode. The state is unchanged then. Nodes check a payload before they propose it, so
    /// this means damage, or an entry from a newer version.
    pub fn apply(&mut self, entry: &Entry) -> Result<Outcome, BadPayload> {
        let decision = self.decide(entry)?;
        Ok(self.apply_decision(entry, decision))
    }

    /// Computes the offsets and the append time of the entry without applying it.
    ///
    /// # Errors
    /// As [`State::apply`].
    pub fn decide(&self, entry: &Entry) -> Result<EntryDecision, BadPayload> {
        let mut placement = Placement::NONE;
        let mut principal = None;
        let effect = match entry.kind {
            EntryKind::Blank | EntryKind::Membership => EntryEffect::Unchanged(Outcome::Nothing),
            EntryKind::Command => {
                let command;
                (command, principal) = Command::decode_with_principal(&entry.payload)?;
                EntryEffect::Command(command.into())
            }
            EntryKind::Records => {
                let append = Append::inspect(&entry.payload)?;
                principal = append.conditions.principal;
                match self.decide_records(append).unwrap_or_else(Outcome::Refused) {
                    Outcome::Appended { first_offset, count: count @ 1.. } => {
                        placement = Placement { partition: append.partition, first_offset, count };
                        let AppendHeader { producer, is_transactional, has_gap, timestamp_ms_max, .. } = append;
                        EntryEffect::Append { producer, is_transactional, has_gap, timestamp_ms_max }
                    }
                    outcome => EntryEffect::Unchanged(outcome),
                }
            }
        };
        let time_ms = self.earliest_time_ms(&effect).max(entry.time_ms);
        Ok(EntryDecision { placement, time_ms, effect, principal })
    }

    /// Append times never decrease. A change of a timestamp type gets a new one, which separates the earlier records
    /// from the later ones.
    fn earliest_time_ms(&self, effect: &EntryEffect) -> u64 {
        let EntryEffect::Command(command) = effect else { return self.time_ms };
        let may_switch = matches!(&**command, Command::SetTopic { change, .. } if change.may_switch_timestamps());
        self.time_ms.saturating_add((may_switch && self.level >= FeatureLevel::V0_2).into())
    }

    /// Decides whether a batch is appended. Duplicates are detected before the conditions and settings are checked, so
    /// that the retry of an appended batch succeeds even if those have changed since.
    fn decide_records(&self, append: AppendHeader) -> Result<Outcome, Refusal> {
        let AppendHeader { partition, conditions, producer, count, .. } = append;
        let (partition, settings) = self.topics.with_settings(partition).ok_or(Refusal::UnknownTopic)?;

        let transactional = self.transactions.check_batch_producer(producer, append.is_transactional, partition.id)?;
        let producers = if transactional.is_some() { self.transactions.sequences() } else { &self.producers };

        let may_start_anywhere = |id| conditions.any_start && producers.is_next_sequence_unknown(id, partition.id);
        let repeated = match producer {
            Some(producer) if !may_start_anywhere(producer.id) => producers.check(producer, partition.id, count),
            _ => Ok(None),
        };
        if let Ok(Some(first_offset)) = repeated {
            return Ok(Outcome::Repeated { first_offset, count });
        }

        if transactional.is_some_and(|it| it.open().is_none()) {
            return Err(BadTransaction::NotOpen.into());
        }
        settings.check_writer(conditions.mirror_claim, conditions.fencing_token)?;
        // A mirror copies batches that its source has accepted, perhaps under a higher limit.
        if conditions.mirror_claim.is_none() {
            settings.check_batch(append.batch_bytes)?;
        }
        // A sequence error is reported only if the topic's settings accept the batch.
        repeated?;

        let next = partition.next_offset;
        match conditions.expected_offset {
            Some(expected) if expected != next => Err(Refusal::ExpectedOffset { expected, next }),
            _ => Ok(Outcome::Appended { first_offset: next, count }),
        }
    }

    /// Applies the decision that [`State::decide`] computed from this state and `entry`.
    pub(crate) fn apply_decision(&mut self, entry: &Entry, decision: EntryDecision) -> Outcome {
        let EntryDecision { placement, time_ms, effect, principal } = decision;
        assert!(time_ms >= self.time_ms, "entry {} moves the time from {} back to {time_ms}", entry.id, self.time_ms);

        self.time_ms = time_ms;
        match effect {
            EntryEffect::Unchanged(outcome) => {
                if entry.kind == EntryKind::Records && self.is_unreadable_batch(entry, &outcome) {
                    self.note_deletion(entry.id);
                }
                outcome
            }
            EntryEffect::Command(command) => {
                let changes_history = command.changes_history();
                let kept_records = self.topics.kept_records();
                let outcome = self.apply_and_charge(*command, entry.id, principal);
                if self.topics.kept_records() < kept_records {
                    self.note_deletion(entry.id);
                }
                if changes_history && outcome.is_ok() {
                    self.history.note_change(entry.id);
                }
                outcome.unwrap_or_else(Outcome::Refused)
            }
            EntryEffect::Append { producer, is_transactional, has_gap, timestamp_ms_max } => {
                let bytes = FRAME_HEADER_BYTES + padded(entry.payload.len());
                self.topics_mut().append(placement, bytes as u64, time_ms, timestamp_ms_max);
                if has_gap {
                    self.topics_mut().note_gap(placement.partition);
                }
                let growing = producer.and_then(|producer| self.object_of_batch(producer.id, placement.partition));
                match producer {
                    Some(producer) if is_transactional => self.note_transactional_batch(producer, placement),
                    Some(producer) => {
                        Arc::make_mut(&mut self.producers).note_batch(producer, placement, self.ages.counted_ms());
                    }
                    None => {}
                }
                if let Some(object) = growing {
                    self.charge_owner(object, principal);
                }

                self.history.note_change(entry.id);
                self.appended_records += u64::from(placement.count);
                self.appended_end = entry.id.index.saturating_add(1);
                Outcome::Appended { first_offset: placement.first_offset, count: placement.count }
            }
        }
    }

    /// Whether a batch that was not appended has records that no client can read: it was refused, or it repeats records
    /// that may have been deleted since.
    fn is_unreadable_batch(&self, entry: &Entry, outcome: &Outcome) -> bool {
        let &Outcome::Repeated { first_offset, .. } = outcome else { return matches!(outcome, Outcome::Refused(_)) };
        let partition = Append::inspect(&entry.payload).ok().and_then(|append| self.topics.partition(append.partition));
        partition.is_none_or(|it| first_offset < it.first_offset || it.compaction.revision > 0)
    }

    /// Below level 7, a checkpoint has no place for this.
    fn note_deletion(&mut self, entry: EntryId) {
        if self.level >= FeatureLevel::V0_3 {
            self.erasures.note_deletion(entry.index, self.ages.counted_ms());
        }
    }

    /// Applies `command` without an entry, to predict its outcome. This modifies `self`, so call it on a clone.
    ///
    /// # Errors
    /// If the state machine would refuse the command.
    pub fn dry_run(&mut self, command: Command) -> Result<Outcome, Refusal> {
        self.apply_and_charge(command, EntryId::default(), None)
    }

    /// Applies a command, and charges its effect to the owners of the objects.
    fn apply_and_charge(
        &mut self,
        command: Command,
        entry: EntryId,
        principal: Option<PrincipalId>,
    ) -> Result<Outcome, Refusal> {
        let objects = self.objects_of_command(&command);
        let outcome = self.apply_command(command, entry);
        for object in objects {
            self.charge_owner(object, principal);
        }
        self.recount_shrunk_tables();
        outcome
    }

    fn apply_command(&mut self, command: Command, entry: EntryId) -> Result<Outcome, Refusal> {
        Ok(match command {
            Command::CreateTopic { name, settings } => {
                let created = self.topics_mut().create(&name, settings)?;
                Outcome::Topic(created.into())
            }
            Command::SetTopic { topic, change } => {
                let time_ms = Some(self.time_ms).filter(|_| self.level >= FeatureLevel::V0_2);
                let changed = self.topics_mut().set(topic, change, entry.index, time_ms)?;
                Outcome::Topic(changed.into())
            }
            Command::DeleteTopic { topic } => {
                let deleted = self.topics_mut().delete(topic)?;
                let ids: Vec<PartitionId> = deleted.partitions.iter().map(|partition| partition.id).collect();
                Arc::make_mut(&mut self.producers).remove_partitions(&ids, self.topics.next_id());
                Arc::make_mut(&mut self.groups).remove_partitions(&ids);
                Arc::make_mut(&mut self.transactions).remove_partitions(&ids, self.topics.next_id());
                self.deleted_end = entry.index.saturating_add(1);
                Outcome::Topic(deleted.into())
            }
            Command::Trim(points) => {
                self.deleted_end = entry.index.saturating_add(1);
                let mut first_offsets = Vec::with_capacity(points.len());
                for (partition, offset) in points {
                    first_offsets.push(self.topics_mut().trim(partition, offset));
                }
                Outcome::Trimmed(first_offsets)
            }
            Command::ApplyRetention(points) => {
                let limits = |id| self.topics.with_settings(id).map(|(_, settings)| settings.effective_retention());
                let current = points.into_iter().filter(|(id, _, retention)| limits(*id) == Some(*retention));
                let trims = current.map(|(id, offset, _)| (id, offset)).collect();
                self.apply_command(Command::Trim(trims), entry)?
            }
            Command::ContinueAt {
                partition,
                offset,
                expected_offset,
                fencing_token,
                mirror_claim,
                source_clean_end,
            } => {
                self.topics_mut().continue_at(
                    partition,
                    offset,
                    expected_offset,
                    fencing_token,
                    mirror_claim,
                    source_clean_end,
                )?;
                self.deleted_end = entry.index.saturating_add(1);
                Outcome::Nothing
            }
            Command::RegisterProducer { id } => {
                Arc::make_mut(&mut self.producers).register(id, self.ages.counted_ms())?;
                Outcome::Nothing
            }
            Command::ForgetProducers { before_ms } => {
                Arc::make_mut(&mut self.producers).forget(before_ms);
                Outcome::Nothing
            }
            Command::NewRun { run_id } => {
                self.history.begin_run(run_id);
                Outcome::Nothing
            }
            Command::CountTime { term, .. } if term != entry.term => Outcome::Nothing,
            Command::CountTime { ms, .. } => {
                self.ages.count(ms, self.aging_end());
                Outcome::TimeCounted { ms }
            }
            Command::RaiseLevel { term, .. } if term != entry.term => Outcome::Nothing,
            Command::RaiseLevel { level, .. } => {
                let has_untracked_deletions =
                    self.level < FeatureLevel::V0_3 && self.deleted_end.max(self.relocated_end) > 0;
                self.level = level.max(self.level);
                if has_untracked_deletions {
                    self.note_deletion(entry);
                }
                Outcome::LevelRaised { level: self.level }
            }
            Command::Group { name, change } => {
                let now = self.now();
                Arc::make_mut(&mut self.groups).change(&name, change, &self.topics, now)?;
                Outcome::Nothing
            }
            Command::ExpireGroups { idle_ms, without_offsets_ms } => {
                Arc::make_mut(&mut self.groups).expire(self.ages.counted_ms(), idle_ms, without_offsets_ms);
                Outcome::Nothing
            }
            Command::Relocate(relocation) => {
                let relocated = self.topics_mut().relocate(&relocation, entry.index);
                // A recent trim may have overtaken the copy. Otherwise it begins with a partly trimmed batch, which
                // no erasure removes.
                let has_trimmed_records = self.erasures.waiting.is_some()
                    && self.topics.partition(relocation.partition).is_some_and(|it| relocation.from < it.first_offset);
                if relocated.is_err() || relocation.compacted.is_some() || has_trimmed_records {
                    self.note_deletion(entry);
                }

                let revision = relocated?;
                self.relocated_end = entry.index.saturating_add(1);
                self.relocated_bytes = self.relocated_bytes.saturating_add(relocation.bytes);
                Outcome::Relocated {
                    partition: relocation.partition,
                    offsets: relocation.from..relocation.to,
                    revision,
                }
            }
            Command::Transaction { name, change } => {
                Outcome::Transaction(self.change_transaction(&name, change, entry.index)?)
            }
            Command::ForgetTransactionalIds { producer_ids, seen_index } => {
                Arc::make_mut(&mut self.transactions).forget(&producer_ids, seen_index);
                Outcome::Nothing
            }
            Command::ResetTransactions => {
                self.reset_transactions();
                Outcome::Nothing
            }
            Command::Access(update) => {
                self.access = Arc::new(self.access.updated(update)?);
                Outcome::Nothing
            }
            Command::SetQuotas(changes) => {
                self.quotas = Arc::new(self.quotas.updated(changes)?);
                Outcome::Nothing
            }
            Command::SetTopicDefaults(changes) => {
                self.topics_mut().set_defaults(changes);
                Outcome::Nothing
            }
            Command::Erasure(change) => {
                self.erasures.apply(change, entry.index, self.ages.counted_ms());
                Outcome::Nothing
            }
            #[cfg(feature = "next_version")]
            Command::Next => Outcome::Nothing,
        })
    }

    /// Returns the table that tracks this producer's sequences: the transactional or the idempotent one.
    pub fn sequences_of(&self, producer_id: u64) -> &Producers {
        let transactional = self.transactions.sequences();
        if transactional.contains(producer_id) { transactional } else { &self.producers }
    }

    /// Returns the partitions that may gain readable records when `decision` is applied, through an append or the end
    /// of a transaction.
    pub fn partitions_extended_by(&self, decision: &EntryDecision) -> impl Iterator<Item = PartitionId> {
        let ending = match &decision.effect {
            EntryEffect::Command(command) => match &**command {
                Command::Transaction { name, change } if change.may_end() => self.transactions.get(name),
                _ => None,
            },
            EntryEffect::Unchanged(_) | EntryEffect::Append { .. } => None,
        };
        let released = ending.and_then(|it| it.open()).into_iter().flat_map(|open| &open.partitions);
        released.copied().chain([decision.placement.partition])
    }

    pub(crate) fn now(&self) -> ApplyTime {
        ApplyTime { time_ms: self.time_ms, counted_ms: self.ages.counted_ms() }
    }

    /// The index after the last entry whose age can matter: an append, or the end of a compaction pass.
    pub fn aging_end(&self) -> u64 {
        self.appended_end.max(self.relocated_end)
    }

    /// Estimates the size of a `.state` file with this state. The byte counters are upper bounds, so they are scaled
    /// down to typical values.
    pub fn estimated_bytes(&self) -> u64 {
        let topics = 64 * (self.topics.created_topic_count() + self.topics.created_partition_count())
            + 24 * self.topics.extent_count();
        let transactions = self.transactions.bytes() / 3 + 20 * self.topics.range_count();
        let access = self.access.estimated_bytes() + self.quotas.estimated_bytes();
        (topics + transactions + access + self.producers.bytes() / 5 + self.groups.bytes() / 2) as u64
    }

    fn topics_mut(&mut self) -> &mut Topics {
        Arc::make_mut(&mut self.topics)
    }
}

#[cfg(test)]
mod tests;
