//! The topics of the model, and the entries that change them.

use super::{CommitStatus, Mismatch, Model, ModelRecord, Partition, Versions};
use crate::checks::erased::DeletedRecords;
use crate::histories::TopicPartition;
use seedlog_api::v1::StoredBatch;
use seedlog_log::WrittenEntry;
use seedlog_state::Outcome;
use seedlog_state::cleaner::Relocation;
use seedlog_state::entry::Append;
use seedlog_state::producers::ProducerSequence;
use seedlog_state::settings::{ConfigChange, ConfigKey, Configs, MirrorConditions, Retention, TopicChange};
use seedlog_state::topics::{PartitionId, TopicId, Topics};
use std::collections::BTreeMap;

/// An upper bound on the bytes that a batch takes in a segment, excluding the payload of its entry.
const FRAME_OVERHEAD_BYTES: u64 = 128;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Topic {
    pub id: TopicId,
    pub partitions: u32,
    /// By Kafka's names.
    pub configs: BTreeMap<&'static str, String>,
    pub cluster_defaults: BTreeMap<&'static str, String>,
    pub mirror_of: String,
    /// How often `mirror_of` has changed.
    pub mirror_claim: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordCounts {
    pub kept: u64,
    pub appended: u64,
}

impl Topic {
    pub fn retention(&self) -> Retention {
        Retention { bytes_max: self.numeric_config("retention.bytes"), age_ms_max: self.numeric_config("retention.ms") }
    }

    pub fn is_compacted(&self) -> bool {
        self.configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    pub fn shows_append_time(&self) -> bool {
        self.configs.get("message.timestamp.type").is_some_and(|kind| kind == "LogAppendTime")
            && self.mirror_of.is_empty()
    }

    /// The value of a numeric setting, or 0 if it is absent or negative.
    pub fn numeric_config(&self, name: &str) -> u64 {
        let inherited = self.cluster_defaults.get(name).filter(|_| self.mirror_of.is_empty());
        self.configs.get(name).or(inherited).and_then(|value| value.parse().ok()).unwrap_or(0)
    }
}

impl Model {
    /// All topics that have had this name.
    pub fn topic(&mut self, name: &str) -> &mut Versions<Option<Topic>> {
        self.topics.entry(name.to_owned()).or_default()
    }

    /// # Errors
    /// If the partition has never existed.
    pub fn partition(&self, place: TopicPartition) -> Result<&Partition, String> {
        let id = self.partition_ids.get(&place.topic_id).and_then(|ids| ids.get(place.partition as usize));
        id.map(|id| &self.partitions[id]).ok_or_else(|| "no entry has created this partition".to_owned())
    }

    /// Counts the records of all partitions. The kept records include those that compaction has removed.
    pub fn record_counts(&self) -> RecordCounts {
        let existing = self.partitions.values().filter(|partition| !partition.is_deleted);
        RecordCounts {
            kept: existing.map(|partition| partition.end() - partition.start()).sum(),
            appended: self.partitions.values().map(|partition| partition.records.len() as u64).sum(),
        }
    }

    /// Checks the removal of all entries before `end_index` from a node's log.
    ///
    /// # Errors
    /// Names the first live record that is stored there.
    pub fn check_purge(&self, end_index: u64) -> Result<(), String> {
        for partition in self.partitions.values() {
            if let Some(ModelRecord { record, stored_index, .. }) =
                partition.live().find(|it| it.stored_index < end_index && !partition.is_evicted(it.record.offset))
            {
                let name = &partition.name;
                return Err(format!(
                    "offset {} of {name} is not trimmed, and entry {stored_index} has it",
                    record.offset
                ));
            }
        }
        Ok(())
    }

    /// The records that an erasure must remove. A partly trimmed batch stays, so only the last record of each counts.
    pub fn deleted_records(&self) -> DeletedRecords {
        let mut records = Vec::new();
        for (id, partition) in &self.partitions {
            for (offset, it) in &partition.records {
                let ends_trimmed_batch = *offset < partition.start() && it.batch_bytes > 0;
                let is_removed = it.removal.is_some() && !partition.is_evicted(*offset);
                if partition.is_deleted || is_removed || ends_trimmed_batch {
                    records.push((*id, *offset));
                }
            }
        }
        DeletedRecords { records, refused_index: self.refused_index }
    }

    /// The live values in compacted topics that a committed tombstone follows, by partition and offset.
    pub fn values_of_deleted_keys(&self) -> Vec<(PartitionId, u64)> {
        let is_compacted =
            |name: &str| self.topics.get(name).and_then(|it| it.now().as_ref()).is_some_and(Topic::is_compacted);
        let mut found = Vec::new();
        for (id, partition) in self.partitions.iter().filter(|(_, it)| is_compacted(&it.topic)) {
            let mut values = std::collections::BTreeMap::<_, Vec<_>>::new();
            for it in
                partition.live().filter(|it| matches!(it.fate, super::transactions::CommitStatus::Committed { .. }))
            {
                let Some(key) = &it.record.key else { continue };
                if it.record.tombstone {
                    found.extend(values.remove(key).unwrap_or_default());
                } else {
                    values.entry(key).or_default().push((*id, it.record.offset));
                }
            }
        }
        found
    }

    pub fn partition_by_id(&self, id: PartitionId) -> &Partition {
        &self.partitions[&id]
    }

    pub(super) fn name_of(&self, topic: TopicId) -> String {
        self.partitions[&topic].topic.clone()
    }

    /// Changes a topic, or creates it if it does not exist. Partition ids are assigned in the order of creation.
    pub(super) fn change_topic(&mut self, name: &str, change: &TopicChange) {
        let old = self.topic(name).now().clone();
        let verb = if old.is_some() { "changes" } else { "creates" };
        let cluster_defaults = self.cluster_defaults.now().clone();
        let mut topic =
            old.clone().unwrap_or(Topic { id: self.partitions.len() as TopicId, cluster_defaults, ..Topic::default() });
        while topic.partitions < change.partitions.unwrap_or(1) {
            let id = self.partitions.len() as PartitionId;
            let display_name = format!("{name}#{}/{}", topic.id, topic.partitions);
            self.partitions
                .insert(id, Partition { name: display_name, topic: name.to_owned(), ..Partition::default() });
            self.partition_ids.entry(topic.id).or_default().push(id);
            topic.partitions += 1;
        }

        if let Some(mirror_of) = &change.mirror_of
            && *mirror_of != topic.mirror_of
        {
            topic.mirror_of.clone_from(mirror_of);
            topic.mirror_claim += 1;
        }

        for (key, change) in &change.configs {
            match change {
                ConfigChange::Set(value) => topic.configs.insert(key.definition().name, value.clone()),
                ConfigChange::Reset => topic.configs.remove(key.definition().name),
                ConfigChange::Append(_) | ConfigChange::Subtract(_) => unreachable!("no client changes a list"),
            };
        }

        if old.map(|old| (old.partitions, old.retention())) != Some((topic.partitions, topic.retention())) {
            self.events.push(format!(
                "{verb} {name}#{}: {} partitions, {:?}",
                topic.id,
                topic.partitions,
                topic.retention()
            ));
        }
        let now_ns = self.now_ns;
        self.topic(name).set(now_ns, Some(topic));
    }

    pub(super) fn change_defaults(&mut self, changes: BTreeMap<ConfigKey, Option<String>>) {
        let mut defaults = self.cluster_defaults.now().clone();
        for (key, value) in changes {
            match value {
                Some(value) => defaults.insert(key.definition().name, value),
                None => defaults.remove(key.definition().name),
            };
        }

        for versions in self.topics.values_mut() {
            let topic = versions.now().clone().map(|topic| Topic { cluster_defaults: defaults.clone(), ..topic });
            versions.set(self.now_ns, topic);
        }
        self.events.push(format!("sets the defaults {defaults:?}"));
        self.cluster_defaults.set(self.now_ns, defaults);
    }

    /// The topic of a partition that exists.
    pub(super) fn topic_of(&self, id: PartitionId) -> Option<&Topic> {
        let partition = self.partitions.get(&id).filter(|partition| !partition.is_deleted)?;
        self.topics.get(&partition.topic)?.now().as_ref()
    }

    /// Checks an accepted write to a partition. It must name the current claim of a mirrored topic, and otherwise none.
    pub(super) fn check_writer(&self, id: PartitionId, claim: Option<u32>) -> Result<(), Mismatch> {
        let Some(topic) = self.topic_of(id) else { return Ok(()) };
        let current = if topic.mirror_of.is_empty() { None } else { Some(topic.mirror_claim) };
        if claim == current {
            return Ok(());
        }
        let what =
            format!("{} has the claim {current:?}, and accepts a write with {claim:?}", self.partitions[&id].name);
        Err(Mismatch { check: "mirror", what })
    }

    /// Checks the claim and the end offsets of an accepted change.
    pub(super) fn check_mirror_conditions(&self, id: TopicId, conditions: MirrorConditions) -> Result<(), Mismatch> {
        let Some(topic) = self.topic_of(id) else { return Ok(()) };
        let sum: u64 = self.partition_ids[&id].iter().map(|partition| self.partitions[partition].end()).sum();
        if conditions.claim == topic.mirror_claim && conditions.end_offset_sum.is_none_or(|expected| expected == sum) {
            return Ok(());
        }
        let what = format!("{topic:?} has end offsets that add up to {sum}, and accepts a change with {conditions:?}");
        Err(Mismatch { check: "mirror", what })
    }

    pub(super) fn delete_topic(&mut self, topic: TopicId) {
        let name = self.name_of(topic);
        let now_ns = self.now_ns;
        self.topic(&name).set(now_ns, None);
        self.events.push(format!("deletes {name}#{topic}"));
        for id in self.partition_ids[&topic].clone() {
            self.partitions.entry(id).or_default().is_deleted = true;
            self.partitions.entry(id).or_default().deleted_ns = Some(now_ns);
            self.remove_offsets(id);
        }
    }

    pub(super) fn append(&mut self, WrittenEntry { entry, outcome, state, .. }: &WrittenEntry) -> Result<(), Mismatch> {
        let append = Append::decode(&entry.payload).expect("the node has decoded it");
        self.check_writer(append.partition, append.conditions.mirror_claim)?;

        // A record keeps the timestamp type that its topic has now.
        let shows_append_time = self.topic_of(append.partition).is_some_and(Topic::shows_append_time);
        let partition = self.partitions.entry(append.partition).or_default();
        let first_offset = partition.end();
        let count = append.gap + append.batch.span();
        let end = first_offset + u64::from(count);
        let mut event =
            format!("appends offsets {first_offset}..{end} to {} in term {}", partition.name, entry.id.term);
        if let Some(ProducerSequence { id, epoch, sequence }) = append.batch.producer() {
            event += &format!(", with producer id {id}, epoch {epoch} and sequence {sequence}");
        }

        let mismatch =
            |but| Mismatch { check: "one truth", what: format!("entry {} {event}, but {but}", entry.id.index) };
        if partition.is_deleted || *outcome != (Outcome::Appended { first_offset, count }) {
            return Err(mismatch(format!("the nodes say {outcome:?}")));
        }

        let batch = StoredBatch {
            first_offset: first_offset + u64::from(append.gap),
            term: entry.id.term,
            append_time_ms: state.time_ms.cast_signed(),
            batch: append.batch.bytes().clone(),
            shows_append_time,
            ..StoredBatch::default()
        };
        let records = if append.batch.count() == 0 { Ok(Vec::new()) } else { batch.decode_records() };
        for record in records.map_err(|bad| mismatch(bad.to_string()))? {
            let committed = ModelRecord {
                at_ns: self.now_ns,
                appended_index: entry.id.index,
                stored_index: entry.id.index,
                batch_bytes: if record.offset + 1 == end { entry.payload.len() as u64 } else { 0 },
                counted_ms: self.counted_ms,
                removal: None,
                producer_id: None,
                fate: CommitStatus::Committed { index: entry.id.index },
                record,
            };
            partition.records.insert(committed.record.offset, committed);
        }
        partition.offsets.set(self.now_ns, partition.start()..end);
        self.events.push(event);
        if count > append.batch.count() {
            self.rare_states.push("mirrored_a_gap");
        }
        if let Some(producer) = append.batch.producer().filter(|_| append.batch.is_transactional()) {
            self.add_to_transaction(append.partition, first_offset, producer)?;
        }
        if self.has_layout(append.partition) {
            self.append_frame(append.partition, entry);
        }
        Ok(())
    }

    /// Trims the partition up to `offset`, but not beyond its stable end. `limits` is `None` if a client requested the
    /// trim.
    pub(super) fn trim(&mut self, id: PartitionId, offset: u64, limits: Option<Retention>) {
        let partition = self.partitions.entry(id).or_default();
        let trimmed = partition.start()..offset.min(partition.stable_end());
        if partition.is_deleted || trimmed.is_empty() {
            return;
        }
        partition.offsets.set(self.now_ns, trimmed.end..partition.end());
        partition.is_trimmed_by_retention = limits.is_some();
        let cause = limits.map_or("for a client".to_owned(), |limits| format!("by {limits:?}"));
        self.events.push(format!("trims offsets {trimmed:?} of {} {cause}", partition.name));
    }

    /// Checks and applies a retention trim, which has no effect if the topic's limits have changed since it was
    /// proposed. A trim by size alone must leave at least the allowed bytes.
    pub(super) fn apply_retention(&mut self, id: PartitionId, offset: u64, limits: Retention) -> Result<(), Mismatch> {
        let partition = &self.partitions[&id];
        let current = self.topics[&partition.topic].now().as_ref().map(Topic::retention);
        if partition.is_deleted || current != Some(limits) || offset <= partition.start() {
            return Ok(());
        }
        if self.is_compacted(id) {
            return self.trim_compacted(id, offset, limits);
        }
        self.trim(id, offset, Some(limits));

        let partition = &self.partitions[&id];
        let batches = partition.live().filter(|it| it.batch_bytes > 0);
        let kept: u64 = batches.map(|it| it.batch_bytes + FRAME_OVERHEAD_BYTES).sum();
        if limits.age_ms_max == 0 && kept < limits.bytes_max {
            let what = format!("{limits:?} trims offset {} of {}, and leaves {kept} bytes", offset - 1, partition.name);
            return Err(Mismatch { check: "retention", what });
        }
        Ok(())
    }

    pub(super) fn continue_at(&mut self, id: PartitionId, offset: u64) {
        let partition = self.partitions.entry(id).or_default();
        if offset > partition.end() {
            self.events.push(format!("skips offsets {}..{offset} of {}", partition.start(), partition.name));
            partition.offsets.set(self.now_ns, offset..offset);
        }
    }

    pub(super) fn relocate(&mut self, relocation: &Relocation, written: &WrittenEntry) -> Result<(), Mismatch> {
        let offsets = relocation.from..relocation.to;
        let partition = self.partitions.entry(relocation.partition).or_default();
        let verb = if relocation.compacted.is_some() { "compacts" } else { "relocates" };
        self.events.push(format!("{verb} offsets {offsets:?} of {}", partition.name));

        if self.has_layout(relocation.partition) {
            self.rewrite(relocation, written)?;
        }

        let records = self.partitions.entry(relocation.partition).or_default().records.range_mut(offsets);
        for (_, committed) in records.filter(|(_, it)| it.removal.is_none()) {
            committed.stored_index = written.entry.id.index;
        }
        Ok(())
    }

    pub(super) fn compare_topics(&self, topics: &Topics) -> Result<(), String> {
        for (name, expected) in &self.topics {
            let found = topics.find(name).and_then(|id| topics.info(id)).map(|info| Topic {
                id: info.id,
                mirror_of: info.settings.mirror_of.clone(),
                mirror_claim: info.settings.mirror_claim,
                partitions: info.partitions.len() as u32,
                configs: by_name(&info.settings.configs),
                cluster_defaults: by_name(&info.settings.cluster_defaults),
            });
            if found != *expected.now() {
                return Err(format!("the nodes have topic {name} as {found:?}, expected {:?}", expected.now()));
            }
        }

        for (id, partition) in &self.partitions {
            let found = topics.partition(*id).map(|it| it.first_offset..it.next_offset);
            let expected = if partition.is_deleted { None } else { Some(partition.offsets.now()) };
            if found.as_ref() != expected {
                return Err(format!("the nodes have {found:?} of {}, expected {expected:?}", partition.name));
            }
        }
        Ok(())
    }
}

fn by_name(configs: &Configs) -> BTreeMap<&'static str, String> {
    configs.iter().map(|(key, value)| (key.definition().name, value.clone())).collect()
}
