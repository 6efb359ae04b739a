//! Applies each [`Command`] to the part of the state that it changes.

use super::{Outcome, State};
use crate::cleaner::Relocation;
use crate::entry::EntryId;
use crate::owners::PrincipalId;
use crate::refusal::Refusal;
use crate::topics::{PartitionId, TopicId};
use crate::{Command, FeatureLevel};
use std::sync::Arc;

impl State {
    /// Applies `command` without an entry, to predict its outcome. This modifies `self`, so call it on a clone.
    ///
    /// # Errors
    /// If the state machine would refuse the command.
    pub fn dry_run(&mut self, command: Command) -> Result<Outcome, Refusal> {
        self.apply_and_charge(command, EntryId::default(), None)
    }

    /// Applies a command, and charges its effect to the owners of the objects.
    pub(super) fn apply_and_charge(
        &mut self,
        command: Command,
        entry: EntryId,
        principal: Option<PrincipalId>,
    ) -> Result<Outcome, Refusal> {
        let objects = self.objects_of_command(&command);
        let outcome = self.apply_command(command, entry, principal);
        for object in objects {
            self.charge_owner(object, principal);
        }
        self.recount_shrunk_tables();
        outcome
    }

    fn apply_command(
        &mut self,
        command: Command,
        entry: EntryId,
        principal: Option<PrincipalId>,
    ) -> Result<Outcome, Refusal> {
        Ok(match command {
            Command::CreateTopic { name, settings } => {
                let created = self.topics_mut().create(&name, settings)?;
                Outcome::Topic(created.into())
            }
            Command::SetTopic { topic, change } => {
                let time_ms = (self.level >= FeatureLevel::V0_2).then_some(self.time_ms);
                let changed = self.topics_mut().set(topic, change, entry.index, time_ms)?;
                Outcome::Topic(changed.into())
            }
            Command::DeleteTopic { topic } => self.delete_topic(topic, entry)?,
            Command::Trim(points) => self.trim(points, entry),
            Command::ApplyRetention(points) => {
                // A partition keeps its records if its limits have changed since the leader computed the offset.
                let limits = |id| self.topics.with_settings(id).map(|(_, settings)| settings.effective_retention());
                let current = points.into_iter().filter(|(id, _, retention)| limits(*id) == Some(*retention));
                let trims = current.map(|(id, offset, _)| (id, offset)).collect();
                self.trim(trims, entry)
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
                Arc::make_mut(&mut self.producers).forget_idle(before_ms);
                Outcome::Nothing
            }
            Command::NewRun { run_id } => {
                self.history.begin_run(run_id);
                Outcome::Nothing
            }
            // These two hold only in the term of the leader that computed them.
            Command::CountTime { term, .. } | Command::RaiseLevel { term, .. } if term != entry.term => {
                Outcome::Nothing
            }
            Command::CountTime { ms, .. } => {
                self.ages.count(ms, self.aging_end());
                Outcome::TimeCounted { ms }
            }
            Command::RaiseLevel { level, .. } => self.raise_level(level, entry),
            Command::Group { name, change } => {
                let now = self.now();
                Arc::make_mut(&mut self.groups).change(&name, change, &self.topics, now)?;
                Outcome::Nothing
            }
            Command::Queue { name, change } => {
                self.change_queue(&name, change, entry.index, principal)?;
                Outcome::Nothing
            }
            Command::ExpireGroups { idle_ms, without_offsets_ms } => {
                Arc::make_mut(&mut self.groups).expire(self.ages.counted_ms(), idle_ms, without_offsets_ms);
                Outcome::Nothing
            }
            Command::Relocate(relocation) => self.relocate(&relocation, entry)?,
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
            Command::Tier(change) => {
                if change.frees_space() {
                    self.deleted_end = entry.index.saturating_add(1);
                }
                Arc::make_mut(&mut self.tier).apply(change, Arc::make_mut(&mut self.topics), entry.index);
                Outcome::Nothing
            }
            #[cfg(feature = "next_version")]
            Command::Next => Outcome::Nothing,
        })
    }

    fn delete_topic(&mut self, topic: TopicId, entry: EntryId) -> Result<Outcome, Refusal> {
        let deleted = self.topics_mut().delete(topic)?;
        let ids: Vec<PartitionId> = deleted.partitions.iter().map(|partition| partition.id).collect();
        Arc::make_mut(&mut self.producers).remove_partitions(&ids, self.topics.next_id());
        Arc::make_mut(&mut self.groups).remove_partitions(&ids);
        Arc::make_mut(&mut self.transactions).remove_partitions(&ids, self.topics.next_id());
        self.deleted_end = entry.index.saturating_add(1);
        Ok(Outcome::Topic(deleted.into()))
    }

    fn trim(&mut self, points: Vec<(PartitionId, u64)>, entry: EntryId) -> Outcome {
        self.deleted_end = entry.index.saturating_add(1);
        let mut first_offsets = Vec::with_capacity(points.len());
        for (partition, offset) in points {
            first_offsets.push(self.topics_mut().trim(partition, offset));
        }
        Outcome::Trimmed(first_offsets)
    }

    fn raise_level(&mut self, level: FeatureLevel, entry: EntryId) -> Outcome {
        let has_untracked_deletions = self.level < FeatureLevel::V0_3 && self.deleted_end.max(self.relocated_end) > 0;
        self.level = level.max(self.level);
        if has_untracked_deletions {
            self.note_deletion(entry);
        }
        Outcome::LevelRaised { level: self.level }
    }

    fn relocate(&mut self, relocation: &Relocation, entry: EntryId) -> Result<Outcome, Refusal> {
        let relocated = self.topics_mut().relocate(relocation, entry.index);
        // A recent trim may have overtaken the copy. Otherwise it begins with a partly trimmed batch, which no erasure
        // removes.
        let has_trimmed_records = self.erasures.waiting.is_some()
            && self.topics.partition(relocation.partition).is_some_and(|it| relocation.from < it.first_offset);
        if relocated.is_err() || relocation.compacted.is_some() || has_trimmed_records {
            self.note_deletion(entry);
        }

        let revision = relocated?;
        self.relocated_end = entry.index.saturating_add(1);
        self.relocated_bytes = self.relocated_bytes.saturating_add(relocation.bytes);
        Ok(Outcome::Relocated { partition: relocation.partition, offsets: relocation.from..relocation.to, revision })
    }
}
