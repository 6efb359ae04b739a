//! Topics and their settings.

use super::partition::Partition;
use super::{Model, require};
use seedlog_state::Outcome;
use seedlog_state::refusal::{BadTopic, Refusal};
use seedlog_state::settings::{CompactionSettings, ConfigChange, ConfigKey, Retention, Settings, TopicChange};
use seedlog_state::topics::{PartitionState, TopicInfo};
use std::sync::Arc;

#[derive(Clone)]
pub struct Topic {
    pub name: String,
    pub settings: Settings,
}

impl Topic {
    fn number(&self, key: ConfigKey) -> Option<u64> {
        self.settings.configs.get(&key)?.parse().ok()
    }

    fn policy(&self) -> &str {
        self.settings.configs.get(&ConfigKey::CleanupPolicy).map_or("delete", String::as_str)
    }

    pub fn message_bytes_max(&self) -> usize {
        self.number(ConfigKey::MaxMessageBytes).map_or(usize::MAX, |max| max as usize)
    }

    pub fn retention(&self) -> Retention {
        let limit = |key| self.number(key).filter(|_| self.policy().contains("delete")).map_or(0, |it| it.max(1));
        Retention { bytes_max: limit(ConfigKey::RetentionBytes), age_ms_max: limit(ConfigKey::RetentionMs) }
    }

    pub fn compaction(&self) -> Option<CompactionSettings> {
        self.policy().contains("compact").then(|| CompactionSettings {
            tombstone_retention_ms: self.number(ConfigKey::DeleteRetentionMs).unwrap_or(86_400_000),
            lag_ms_min: self.number(ConfigKey::MinCompactionLagMs).unwrap_or(0),
            lag_ms_max: self.number(ConfigKey::MaxCompactionLagMs).unwrap_or(i64::MAX as u64),
            dirty_ratio_min: 0.5,
        })
    }

    pub(super) fn check_writer(&self, claim: Option<u32>, token: Option<u64>) -> Result<(), Refusal> {
        if self.settings.mirror_of.is_empty() {
            require(claim.is_none(), Refusal::NotMirrored)?;
        } else {
            self.check_claim(claim.ok_or(Refusal::Mirrored)?)?;
        }
        self.check_token(token)
    }

    fn check_claim(&self, expected: u32) -> Result<(), Refusal> {
        let current = self.settings.mirror_claim;
        require(expected == current, Refusal::StaleClaim { expected, current })
    }

    fn check_token(&self, given: Option<u64>) -> Result<(), Refusal> {
        let fence = self.settings.fence;
        let passes = given.map_or(!fence.required, |token| token >= fence.token);
        require(passes, Refusal::Fenced { given, current: fence.token })
    }

    fn change_settings(&mut self, change: TopicChange) -> Result<(), Refusal> {
        if let Some(source) = change.mirror_of.filter(|source| *source != self.settings.mirror_of) {
            require(source.len() <= 64, BadTopic::MirrorSource { bytes: source.len(), max: 64 })?;
            self.settings.mirror_of = source;
            self.settings.mirror_claim += 1;
        }
        if let Some(token) = change.fencing_token {
            self.check_token(Some(token))?;
            self.settings.fence.token = token;
        }
        if let Some(required) = change.token_required {
            self.settings.fence.required = required;
        }
        for (key, change) in change.configs {
            // The policy is the only list that steps change.
            let policy = self.policy().to_owned();
            let without_outer_commas = |list: String| list.trim_matches(',').to_owned();
            let configs = Arc::make_mut(&mut self.settings.configs);
            match change {
                ConfigChange::Set(value) => configs.insert(key, value),
                ConfigChange::Reset => configs.remove(&key),
                ConfigChange::Append(item) if policy.contains(&item) => configs.insert(key, policy),
                ConfigChange::Append(item) => configs.insert(key, without_outer_commas(format!("{policy},{item}"))),
                ConfigChange::Subtract(item) => configs.insert(key, without_outer_commas(policy.replace(&item, ""))),
            };
        }
        let min_ms = self.number(ConfigKey::MinCompactionLagMs).unwrap_or(0);
        let max_ms = self.number(ConfigKey::MaxCompactionLagMs).unwrap_or(u64::MAX);
        require(min_ms <= max_ms, BadTopic::CompactionLag { min_ms, max_ms })
    }
}

impl Model {
    pub fn topic_of(&self, partition: u32) -> Result<&Topic, Refusal> {
        let partition = self.partitions.get(&partition).ok_or(Refusal::UnknownTopic)?;
        Ok(&self.topics[&partition.state.topic])
    }

    pub fn partitions_of(&self, topic: u32) -> Vec<PartitionState> {
        self.partitions.values().map(|it| it.state).filter(|it| it.topic == topic).collect()
    }

    pub fn topic_info(&self, id: u32) -> TopicInfo {
        let Topic { name, settings } = self.topics[&id].clone();
        TopicInfo { name, id, settings, partitions: self.partitions_of(id) }
    }

    pub(super) fn create_topic(&mut self, name: String, change: TopicChange) -> Result<Outcome, Refusal> {
        require(!name.contains(' '), BadTopic::Name)?;
        require(name != "__consumer_offsets", BadTopic::Reserved)?;
        require(self.topics.values().all(|it| it.name != name), Refusal::TopicExists)?;
        let id = self.next_partition_id;
        self.topics.insert(id, Topic { name, settings: Settings::default() });
        self.set_topic(id, change)
    }

    pub(super) fn set_topic(&mut self, id: u32, change: TopicChange) -> Result<Outcome, Refusal> {
        let existing = self.partitions_of(id);
        let topic = self.topics.get_mut(&id).ok_or(Refusal::UnknownTopic)?;
        if let Some(conditions) = change.mirror_conditions {
            topic.check_claim(conditions.claim)?;
            topic.check_token(conditions.fencing_token)?;
            let current = existing.iter().map(|it| it.next_offset).sum();
            let expected = conditions.end_offset_sum.unwrap_or(current);
            require(expected == current, Refusal::EndsMoved { expected, current })?;
        }
        let min = existing.len().max(1) as u32;
        let wanted = change.partitions.unwrap_or(min);
        require(id != 0 || wanted == 1, BadTopic::Default)?;
        require(wanted >= min, BadTopic::TooFewPartitions { wanted, min })?;
        require(wanted <= 10_000, BadTopic::TooWide { wanted, max: 10_000 })?;

        let old_compaction = topic.compaction();
        topic.change_settings(change)?;
        require(id != 0 || topic.compaction().is_none(), BadTopic::DefaultCompacted)?;
        if topic.compaction() != old_compaction {
            for partition in &existing {
                self.partition_mut(partition.id)?.state.compaction.revision = self.last.index;
            }
        }
        for _ in existing.len()..wanted as usize {
            let state = PartitionState { id: self.next_partition_id, topic: id, ..Default::default() };
            self.partitions.insert(state.id, Partition { state, ..Default::default() }.into());
            self.next_partition_id += 1;
        }
        Ok(Outcome::Topic(self.topic_info(id).into()))
    }

    pub(super) fn delete_topic(&mut self, id: u32) -> Result<Outcome, Refusal> {
        require(id != 0, BadTopic::Default)?;
        require(self.topics.contains_key(&id), Refusal::UnknownTopic)?;
        let deleted = self.topic_info(id);
        self.topics.remove(&id);
        for partition in &deleted.partitions {
            self.partitions.remove(&partition.id);
            for producer in self.producers.values_mut() {
                producer.forget_partition(partition.id, self.next_partition_id);
            }
            for owner in self.transactional_ids.values_mut() {
                owner.sequences.forget_partition(partition.id, self.next_partition_id);
                if let Some(open) = owner.open_mut() {
                    open.partitions.remove(&partition.id);
                }
            }
            for group in self.groups.values_mut() {
                group.forget_partition(partition.id);
            }
        }
        self.totals.deleted_end = self.last.index + 1;
        Ok(Outcome::Topic(deleted.into()))
    }
}
