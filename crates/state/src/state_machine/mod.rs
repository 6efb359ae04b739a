//! The state machine: computes the replicated state by applying the log's entries in order. It uses no clock, no I/O
//! and no randomness, so all replicas reach the same state.
//!
//! An entry is applied in two phases. [`State::decide`] assigns offsets and the append time without changing anything,
//! because the log stores both in the entry's frame. `apply_decision` then updates the state. [`State::apply`] does
//! both. `commands.rs` applies the commands.

mod commands;

use crate::access::Access;
use crate::cleaner::Erasures;
use crate::entry::{Append, AppendHeader, BadPayload, Entry, EntryId, EntryKind, FRAME_HEADER_BYTES, padded};
use crate::groups::queue::SettingsTable;
use crate::groups::{ApplyTime, Groups};
use crate::history::History;
use crate::owners::{Ownership, PrincipalId};
use crate::producers::{Producers, SequenceVerdict};
use crate::quotas::Quotas;
use crate::refusal::{BadTransaction, Refusal};
use crate::retention::EntryAges;
use crate::tier::Tier;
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
    /// The index after the last command that may have deleted or evicted records.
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
    pub queue_settings: Arc<SettingsTable>,
    pub ownership: Arc<Ownership>,
    pub access: Arc<Access>,
    pub quotas: Arc<Quotas>,
    pub ages: EntryAges,
    pub erasures: Erasures,
    pub tier: Arc<Tier>,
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
                let (command, sender) = Command::decode_with_principal(&entry.payload)?;
                principal = sender;
                EntryEffect::Command(command.into())
            }
            EntryKind::Records => {
                let append = Append::inspect(&entry.payload)?;
                principal = append.conditions.principal;
                match self.decide_records(append).unwrap_or_else(Outcome::Refused) {
                    Outcome::Appended { first_offset, count } if count > 0 => {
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
        if may_switch && self.level >= FeatureLevel::V0_2 { self.time_ms.saturating_add(1) } else { self.time_ms }
    }

    /// Decides whether a batch is appended. Duplicates are detected before the conditions and settings are checked, so
    /// that the retry of an appended batch succeeds even if those have changed since.
    fn decide_records(&self, append: AppendHeader) -> Result<Outcome, Refusal> {
        let AppendHeader { partition, conditions, producer, count, .. } = append;
        let (partition, settings) = self.topics.with_settings(partition).ok_or(Refusal::UnknownTopic)?;

        let transactional = self.transactions.check_batch_producer(producer, append.is_transactional, partition.id)?;
        let producers = if transactional.is_some() { self.transactions.sequences() } else { &self.producers };

        let may_start_anywhere = |id| conditions.any_start && producers.is_next_sequence_unknown(id, partition.id);
        let verdict = match producer {
            Some(producer) if !may_start_anywhere(producer.id) => {
                producers.check_sequence(producer, partition.id, count)
            }
            _ => SequenceVerdict::Next,
        };
        if let SequenceVerdict::Repeated { first_offset } = verdict {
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
        if let SequenceVerdict::Refused(refusal) = verdict {
            return Err(refusal);
        }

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
                if let Some(producer) = producer {
                    let growing = self.object_of_batch(producer.id, placement.partition);
                    if is_transactional {
                        self.note_transactional_batch(producer, placement);
                    } else {
                        Arc::make_mut(&mut self.producers).note_batch(producer, placement, self.ages.counted_ms());
                    }
                    if let Some(object) = growing {
                        self.charge_owner(object, principal);
                    }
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

    /// Notes that the log now has bytes of deleted records, which an erasure must remove. Below level 7, a checkpoint
    /// has no place for this.
    fn note_deletion(&mut self, entry: EntryId) {
        if self.level >= FeatureLevel::V0_3 {
            self.erasures.note_deletion(entry.index, self.ages.counted_ms());
        }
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

    /// The index after the last entry whose age can matter: an append, the end of a compaction pass, or a mark.
    pub fn aging_end(&self) -> u64 {
        self.appended_end.max(self.relocated_end).max(self.tier.marked_end())
    }

    /// Estimates the size of a `.state` file with this state. The byte counters are upper bounds, so they are scaled
    /// down to typical values.
    pub fn estimated_bytes(&self) -> u64 {
        let topics = 64 * (self.topics.created_topic_count() + self.topics.created_partition_count())
            + 24 * self.topics.extent_count()
            + 128 * self.topics.partition_count_with_objects();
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
