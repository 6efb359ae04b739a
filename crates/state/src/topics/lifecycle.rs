//! Creates, changes and deletes topics.

use super::{DEFAULT_PARTITION, PartitionState, TOPIC_PARTITIONS_MAX, Topic, TopicId, TopicInfo, Topics, is_reserved};
use crate::cleaner::extents::Extents;
use crate::owners::Owner;
use crate::refusal::{BadTopic, Refusal};
use crate::settings::{ConfigKey, Configs, MirrorConditions, TopicChange};
use seedlog_records::check_topic_name;
use std::collections::BTreeMap;
use std::sync::Arc;

impl Topics {
    pub(crate) fn create(&mut self, name: &str, change: TopicChange) -> Result<TopicInfo, Refusal> {
        check_topic_name(name).map_err(|_| BadTopic::Name)?;
        if is_reserved(name) {
            return Err(BadTopic::Reserved.into());
        }
        if self.find(name).is_some() {
            return Err(Refusal::TopicExists);
        }

        let topic = Topic { name: name.into(), settings: self.new_topic_settings(), ..Topic::default() };
        // A topic has the id of its first partition.
        self.store_changed(self.next_id, topic, change)
    }

    /// Sets the cluster's defaults. `None` removes one.
    pub(crate) fn set_defaults(&mut self, changes: BTreeMap<ConfigKey, Option<String>>) {
        let mut defaults = Configs::clone(&self.new_topic_settings().cluster_defaults);
        for (key, value) in changes {
            match value {
                Some(value) => defaults.insert(key, value),
                None => defaults.remove(&key),
            };
        }

        let defaults = Arc::new(defaults);
        for (_, topic) in self.by_id.iter_mut() {
            topic.settings.cluster_defaults = defaults.clone();
        }
    }

    /// Changes a topic's settings or partition count. `index` is the index of the entry with the change. `time_ms` is
    /// its append time, or `None` below level 6, where a new timestamp type applies to all records.
    pub(crate) fn set(
        &mut self,
        id: TopicId,
        change: TopicChange,
        index: u64,
        time_ms: Option<u64>,
    ) -> Result<TopicInfo, Refusal> {
        if id == DEFAULT_PARTITION && change.partitions.is_some_and(|wanted| wanted != 1) {
            return Err(BadTopic::Default.into());
        }

        let topic = self.get(id).ok_or(Refusal::UnknownTopic)?.clone();
        let old_compaction = topic.settings.compaction();
        let showed_append_time = topic.settings.shows_append_time();
        let mut changed = self.store_changed(id, topic, change)?;

        // The existing records keep their timestamp type.
        if let Some(time_ms) = time_ms
            && changed.settings.shows_append_time() != showed_append_time
        {
            let with_records = changed.partitions.iter().filter(|partition| partition.kept_records() > 0);
            let last_append_ms = with_records.map(|partition| partition.last_time_ms).max();
            changed.settings.note_timestamp_switch(time_ms, last_append_ms);
            self.by_id[&id].settings = changed.settings.clone();
        }

        // A pass that began with the old settings must remove no further record.
        if changed.settings.compaction() != old_compaction {
            for partition in &mut changed.partitions {
                partition.compaction.revision = index;
                self.partitions.insert(partition.id, *partition);
            }
        }
        Ok(changed)
    }

    /// Stores `topic` with the change, and creates its new partitions. All checks come before the first effect.
    fn store_changed(&mut self, id: TopicId, mut topic: Topic, change: TopicChange) -> Result<TopicInfo, Refusal> {
        if let Some(conditions) = change.mirror_conditions {
            self.check_mirror_conditions(&topic, conditions)?;
        }

        let existing = topic.partitions.len() as u32;
        let min = existing.max(1);
        let wanted = change.partitions.unwrap_or(min);
        if wanted < min {
            return Err(BadTopic::TooFewPartitions { wanted, min }.into());
        }
        if wanted > TOPIC_PARTITIONS_MAX {
            return Err(BadTopic::TooWide { wanted, max: TOPIC_PARTITIONS_MAX }.into());
        }
        let next_id = self.next_id.checked_add(wanted - existing).ok_or(BadTopic::NoIds)?;
        topic.settings = topic.settings.changed(change)?;
        if id == DEFAULT_PARTITION && topic.settings.cleanup().compacts {
            return Err(BadTopic::DefaultCompacted.into());
        }

        let has_tiered_records = || topic.partitions.iter().any(|id| self.has_tiered_records(&self.partitions[id]));
        if topic.settings.cleanup().compacts && (topic.settings.is_tiered() || has_tiered_records()) {
            return Err(BadTopic::TieredAndCompacted.into());
        }

        let new_ids = self.next_id..next_id;
        topic.partitions = topic.partitions.iter().copied().chain(new_ids.clone()).collect();
        for new_id in new_ids {
            self.partitions.insert(new_id, PartitionState { id: new_id, topic: id, ..PartitionState::default() });
        }
        self.next_id = next_id;
        self.by_name.insert(topic.name.clone(), id);
        self.by_id.insert(id, topic);
        Ok(self.info(id).expect("the topic was just stored"))
    }

    fn check_mirror_conditions(&self, topic: &Topic, conditions: MirrorConditions) -> Result<(), Refusal> {
        topic.settings.check_claim(conditions.claim)?;
        topic.settings.fence.check(conditions.fencing_token)?;

        let Some(expected) = conditions.end_offset_sum else { return Ok(()) };
        let partitions = topic.partitions.iter().filter_map(|id| self.partition(*id));
        let current = partitions.map(|partition| partition.next_offset).fold(0, u64::wrapping_add);
        if expected != current {
            return Err(Refusal::EndsMoved { expected, current });
        }
        Ok(())
    }

    /// Deletes a topic, and returns its last state.
    pub(crate) fn delete(&mut self, id: TopicId) -> Result<TopicInfo, Refusal> {
        if id == DEFAULT_PARTITION {
            return Err(BadTopic::Default.into());
        }

        let deleted = self.info(id).ok_or(Refusal::UnknownTopic)?;
        self.by_name.remove(&*deleted.name);
        self.by_id.remove(&id);
        for partition in &deleted.partitions {
            self.partitions.remove(&partition.id);
            self.set_extents(partition.id, Extents::default());
            self.links.remove(&partition.id);
            self.evicted_records -= partition.evicted_records();
            let range_count = self.ranges.remove(&partition.id).map_or(0, |ranges| ranges.len());
            self.range_holdings.remove(&Owner::Topic(partition.topic), range_count);
            self.kept_records -= partition.kept_records();
        }
        Ok(deleted)
    }
}
