//! The replicated state of all topics and partitions, and the rules for creating, changing, trimming and deleting them.
//!
//! [`Topics`] also holds each partition's extents (where its relocated records are) and ranges (which of its offsets
//! belong to open or aborted transactions).

pub(crate) mod partition;

pub use partition::{
    BytePosition, DEFAULT_PARTITION, Isolation, NUMBER_MAX, PartitionId, PartitionState, Placement, TopicId,
    TopicPartition, bytes_between,
};
pub use seedlog_records::DEFAULT_TOPIC;

use crate::cleaner::extents::{Extent, Extents};
use crate::cleaner::{PartitionLocation, Relocation};
use crate::codec;
use crate::invariants::{BrokenInvariant, require};
use crate::owners::{Holdings, Owner};
use crate::refusal::{BadTopic, Refusal};
use crate::settings::{ConfigKey, Configs, MirrorConditions, Settings, TimestampTypes, TopicChange};
use crate::transactions::{TransactionEnding, TransactionRanges, TransactionStart};
use imbl::OrdMap;
use seedlog_records::check_topic_name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most partitions of one topic. The description of a topic must fit into a message.
pub const TOPIC_PARTITIONS_MAX: u32 = 10_000;

/// Whether this is the name of one of Kafka's internal topics. seedlog has none of them, and a tool that found an empty
/// topic in their place would report that there are no groups.
pub fn is_reserved(name: &str) -> bool {
    ["__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"].contains(&name)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topics {
    #[serde(with = "codec::map")]
    by_id: OrdMap<TopicId, Topic>,
    #[serde(with = "codec::map")]
    partitions: OrdMap<PartitionId, PartitionState>,
    next_id: PartitionId,
    /// For the partitions that have relocated records.
    #[serde(with = "codec::map")]
    extents: OrdMap<PartitionId, Arc<Extents>>,
    /// For the partitions that have open or aborted transactions.
    #[serde(with = "codec::map")]
    ranges: OrdMap<PartitionId, Arc<TransactionRanges>>,
    // The following fields are derived from the others.
    #[serde(skip)]
    by_name: OrdMap<Arc<str>, TopicId>,
    #[serde(skip)]
    kept_records: u64,
    #[serde(skip)]
    extent_count: usize,
    #[serde(skip)]
    range_holdings: Holdings,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Topic {
    pub name: Arc<str>,
    pub settings: Settings,
    /// Indexed by partition number.
    pub partitions: Arc<[PartitionId]>,
}

/// A copy of all that the state machine knows about a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicInfo {
    pub name: String,
    pub id: TopicId,
    pub settings: Settings,
    /// Indexed by partition number.
    pub partitions: Vec<PartitionState>,
}

impl Default for Topics {
    fn default() -> Topics {
        let topic = Topic { name: DEFAULT_TOPIC.into(), partitions: [DEFAULT_PARTITION].into(), ..Topic::default() };
        Topics {
            by_name: OrdMap::unit(topic.name.clone(), DEFAULT_PARTITION),
            by_id: OrdMap::unit(DEFAULT_PARTITION, topic),
            partitions: OrdMap::unit(DEFAULT_PARTITION, PartitionState::default()),
            next_id: DEFAULT_PARTITION + 1,
            kept_records: 0,
            extents: OrdMap::new(),
            extent_count: 0,
            ranges: OrdMap::new(),
            range_holdings: Holdings::default(),
        }
    }
}

impl Topics {
    pub fn find(&self, name: &str) -> Option<TopicId> {
        self.by_name.get(name).copied()
    }

    pub fn get(&self, id: TopicId) -> Option<&Topic> {
        self.by_id.get(&id)
    }

    /// Sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Topic> {
        self.by_name.values().filter_map(|id| self.get(*id))
    }

    pub fn info(&self, id: TopicId) -> Option<TopicInfo> {
        let Topic { name, settings, partitions } = self.get(id)?;
        let partitions = partitions.iter().filter_map(|id| self.partition(*id)).copied().collect();
        Some(TopicInfo { name: name.to_string(), id, settings: settings.clone(), partitions })
    }

    /// Sorted by name.
    pub fn infos(&self) -> Vec<TopicInfo> {
        self.by_name.values().filter_map(|id| self.info(*id)).collect()
    }

    pub fn partition(&self, id: PartitionId) -> Option<&PartitionState> {
        self.partitions.get(&id)
    }

    /// The topic and the number of a partition.
    pub fn topic_partition(&self, id: PartitionId) -> Option<TopicPartition> {
        let topic = self.partition(id)?.topic;
        let number = self.get(topic)?.partitions.binary_search(&id).ok()?;
        Some(TopicPartition { topic, number: number as u32 })
    }

    /// The reverse of [`Topics::topic_partition`].
    pub fn partition_id(&self, TopicPartition { topic, number }: TopicPartition) -> Option<PartitionId> {
        self.get(topic)?.partitions.get(number as usize).copied()
    }

    /// A partition and the settings of its topic.
    pub fn with_settings(&self, id: PartitionId) -> Option<(&PartitionState, &Settings)> {
        let partition = self.partition(id)?;
        Some((partition, &self.get(partition.topic)?.settings))
    }

    /// Which of the partition's records show their append time as their timestamp.
    pub fn timestamp_types(&self, id: PartitionId) -> TimestampTypes {
        self.with_settings(id).map(|(_, settings)| settings.timestamp_types()).unwrap_or_default()
    }

    /// The settings of a topic that has set nothing itself.
    pub fn new_topic_settings(&self) -> Settings {
        let cluster_defaults = self.by_id[&DEFAULT_PARTITION].settings.cluster_defaults.clone();
        Settings { cluster_defaults, ..Settings::default() }
    }

    /// The partitions of all topics, sorted by id.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = &PartitionState> + Clone {
        self.partitions.iter().map(|(_, partition)| partition)
    }

    /// The number of topics besides `default`.
    pub fn created_topic_count(&self) -> usize {
        self.by_id.len() - 1
    }

    /// The number of partitions besides that of `default`.
    pub fn created_partition_count(&self) -> usize {
        self.partitions.len() - 1
    }

    /// The sum of [`PartitionState::kept_records`] over all partitions.
    pub fn kept_records(&self) -> u64 {
        self.kept_records
    }

    /// The id that the next new partition will get.
    pub fn next_id(&self) -> PartitionId {
        self.next_id
    }

    /// A number that grows whenever a partition is created or a topic is deleted.
    pub fn layout_version(&self) -> u64 {
        let deleted_partitions = u64::from(self.next_id) - self.partitions.len() as u64;
        u64::from(self.next_id) + deleted_partitions
    }

    pub fn location(&self, partition: PartitionId) -> PartitionLocation {
        let extents = self.extents.get(&partition).cloned();
        PartitionLocation { partition, extents, ranges: self.ranges.get(&partition).cloned() }
    }

    /// `None` if the partition has neither an open nor an aborted transaction.
    pub fn ranges_of(&self, id: PartitionId) -> Option<&TransactionRanges> {
        self.ranges.get(&id).map(|ranges| &**ranges)
    }

    /// The partitions that have open or aborted transactions, sorted by id.
    pub fn with_ranges(&self) -> impl Iterator<Item = (&PartitionState, &TransactionRanges)> {
        self.ranges.iter().filter_map(|(id, ranges)| Some((self.partition(*id)?, &**ranges)))
    }

    /// The sum of [`TransactionRanges::len`].
    pub fn range_count(&self) -> usize {
        self.range_holdings.total()
    }

    /// Divides [`Topics::range_count`] among the topics.
    pub(crate) fn range_holdings(&self) -> &Holdings {
        &self.range_holdings
    }

    /// Notes the first batch of a transaction in a partition.
    pub(crate) fn begin_transaction(&mut self, id: PartitionId, start: TransactionStart) {
        self.change_ranges(id, |ranges| ranges.begin(start));
    }

    pub(crate) fn end_transaction(&mut self, id: PartitionId, producer_id: u64, ending: TransactionEnding) {
        let Some(next_offset) = self.partition(id).map(|partition| partition.next_offset) else { return };
        self.change_ranges(id, |ranges| match ending {
            TransactionEnding::Commit => ranges.commit(producer_id),
            TransactionEnding::Abort => ranges.abort(producer_id, next_offset),
        });
        if ending == TransactionEnding::Abort {
            self.note_gap(id);
        }
    }

    /// Records where each partition's open transactions begin, just before a restore or recovery aborts them.
    pub(crate) fn note_reset(&mut self) {
        for id in self.ranges.keys() {
            let partition = &mut self.partitions[id];
            partition.first_reset_offset = partition.first_reset_offset.or(partition.first_open_offset);
        }
    }

    /// Records that readers may find offsets without a record before the partition's current end.
    pub(crate) fn note_gap(&mut self, id: PartitionId) {
        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.gaps_end = partition.next_offset;
        }
    }

    /// Applies `change` to a partition's ranges, and updates the total range count and the partition's stable end.
    fn change_ranges(&mut self, id: PartitionId, change: impl FnOnce(&mut TransactionRanges)) {
        let ranges = Arc::make_mut(self.ranges.entry(id).or_default());
        let old_count = ranges.len();
        change(ranges);

        if let Some(partition) = self.partitions.get_mut(&id) {
            partition.first_open_offset = ranges.oldest_open().map(|start| start.first_offset);
            self.range_holdings.replace(&Owner::Topic(partition.topic), old_count, ranges.len());
        }
        if ranges.is_empty() {
            self.ranges.remove(&id);
        }
    }

    fn drop_aborted_before(&mut self, id: PartitionId, offset: u64) {
        if offset > 0 && self.ranges.contains_key(&id) {
            self.change_ranges(id, |ranges| ranges.drop_aborted_before(offset));
        }
    }

    /// The number of extents of all partitions.
    pub fn extent_count(&self) -> usize {
        self.extent_count
    }

    pub fn extents_of(&self, id: PartitionId) -> Option<&Extents> {
        self.extents.get(&id).map(|extents| &**extents)
    }

    /// The index of the oldest entry with relocated records that are still live.
    pub fn oldest_extent_index(&self) -> Option<u64> {
        self.extents.values().flat_map(|extents| &extents.list).map(Extent::index).min()
    }

    /// The first live record of the partition that is still in the entry that appended it.
    pub fn first_unrelocated_offset(&self, partition: &PartitionState) -> u64 {
        self.extents_of(partition.id).map_or(partition.first_offset, |extents| extents.end_offset)
    }

    /// Moves the records to the entry `index`, and returns the partition's revision after it.
    pub(crate) fn relocate(&mut self, relocation: &Relocation, index: u64) -> Result<u64, Refusal> {
        let id = relocation.partition;
        let old = self.extents.get(&id).cloned().unwrap_or_default();
        let partition = self.partitions.get_mut(&id).ok_or(Refusal::UnknownTopic)?;
        if relocation.revision != partition.compaction.revision {
            return Err(Refusal::StaleRelocation);
        }
        let new = old.with_relocation(partition, relocation, index).ok_or(Refusal::StaleRelocation)?;

        partition.relocated_bytes = partition.relocated_bytes.saturating_add(relocation.bytes);
        if let Some(compacted) = relocation.compacted {
            let start = new.list[0].bytes_before;
            let end = new.find(relocation.to).map_or(new.end_bytes, |(next, _)| next.bytes_before);
            partition.kept_bytes = partition.bytes_after(start);
            partition.compaction.apply(compacted, index, relocation.to, bytes_between(start..end));
        }

        let revision = partition.compaction.revision;
        self.set_extents(id, new);
        self.drop_aborted_before(id, relocation.compacted.map_or(0, |compacted| compacted.aborted_end));
        Ok(revision)
    }

    fn set_extents(&mut self, id: PartitionId, new: Extents) {
        self.extent_count += new.list.len();
        let old = if new.list.is_empty() { self.extents.remove(&id) } else { self.extents.insert(id, new.into()) };
        self.extent_count -= old.map_or(0, |old| old.list.len());
    }

    pub(crate) fn create(&mut self, name: &str, change: TopicChange) -> Result<TopicInfo, Refusal> {
        check_topic_name(name).map_err(|_| BadTopic::Name)?;
        if is_reserved(name) {
            return Err(BadTopic::Reserved.into());
        }
        if self.find(name).is_some() {
            return Err(Refusal::TopicExists);
        }

        let topic = Topic { name: name.into(), settings: self.new_topic_settings(), ..Topic::default() };
        self.store(self.next_id, topic, change)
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

    /// Changes a topic's settings or partition count. `index` is the index of the entry with the change. `time_ms` is its
    /// append time, or `None` below level 6, where a new timestamp type applies to all records.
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
        let mut changed = self.store(id, topic, change)?;

        if let Some(time_ms) = time_ms.filter(|_| changed.settings.shows_append_time() != showed_append_time) {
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
    fn store(&mut self, id: TopicId, mut topic: Topic, change: TopicChange) -> Result<TopicInfo, Refusal> {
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
            let range_count = self.ranges.remove(&partition.id).map_or(0, |ranges| ranges.len());
            self.range_holdings.remove(&Owner::Topic(partition.topic), range_count);
            self.kept_records -= partition.kept_records();
        }
        Ok(deleted)
    }

    /// Advances a partition past an appended batch. `bytes` is the length of the batch's frame.
    pub(crate) fn append(&mut self, placement: Placement, bytes: u64, time_ms: u64, timestamp_ms_max: u64) {
        let partition = self.partitions.get_mut(&placement.partition).expect("`decide` has just found the partition");
        let PartitionState { id, first_offset, next_offset, .. } = *partition;
        assert!(first_offset <= next_offset, "partition {id} starts at {first_offset}, past its end {next_offset}");
        assert_eq!(placement.first_offset, next_offset, "the batch does not start at the end of partition {id}");

        partition.next_offset = placement.next_offset();
        partition.appended_bytes += bytes;
        partition.kept_bytes += bytes;
        partition.last_time_ms = time_ms;
        partition.timestamp_ms_max = timestamp_ms_max.max(partition.timestamp_ms_max);
        self.kept_records += u64::from(placement.count);
    }

    /// Deletes the records before `first_offset`. Returns the new trim point, or `None` if the partition was deleted.
    pub fn trim(&mut self, id: PartitionId, first_offset: u64) -> Option<u64> {
        let partition = self.partitions.get_mut(&id)?;
        self.kept_records -= partition.trim(first_offset);
        let first_offset = partition.first_offset;

        if let Some(mut extents) = self.extents_of(id).cloned() {
            extents.trim(first_offset);
            self.set_extents(id, extents);
        }
        self.drop_aborted_before(id, first_offset);
        Some(first_offset)
    }

    /// Applies [`Command::ContinueAt`](crate::Command::ContinueAt), which moves the end of a mirrored partition
    /// forward.
    pub(crate) fn continue_at(
        &mut self,
        id: PartitionId,
        offset: u64,
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
        mirror_claim: u32,
        source_clean_end: Option<u64>,
    ) -> Result<(), Refusal> {
        let (partition, settings) = self.with_settings(id).ok_or(Refusal::UnknownTopic)?;
        let next = partition.next_offset;
        settings.check_writer(Some(mirror_claim), fencing_token)?;
        if let Some(expected) = expected_offset
            && expected != next
            && offset != next
        {
            return Err(Refusal::ExpectedOffset { expected, next });
        }
        if offset < next {
            return Err(Refusal::ExpectedOffset { expected: offset, next });
        }
        // Later records must stay below `NUMBER_MAX`, too.
        if offset > NUMBER_MAX / 2 {
            return Err(BadTopic::Offset { offset, max: NUMBER_MAX / 2 }.into());
        }

        if offset > next {
            // A transaction may have been open when the mirror claimed the topic.
            self.change_ranges(id, |ranges| *ranges = TransactionRanges::default());
            self.trim(id, next);
            let partition = &mut self.partitions[&id];
            partition.first_offset = offset;
            partition.next_offset = offset;
        }
        // Update `source_clean_end` only in an empty partition, because existing records were copied under the old
        // value.
        let partition = &mut self.partitions[&id];
        if let Some(clean_end) = source_clean_end
            && partition.kept_records() == 0
        {
            partition.compaction.source_clean_end = clean_end;
        }
        Ok(())
    }

    pub(crate) fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        require(self.is_consistent(), "topics, partitions, extents and ranges agree on ids and offsets")?;
        require(*self == self.clone().with_derived(), "the counters of the topics equal the sums of their parts")
    }

    /// Computes the fields that a checkpoint does not store.
    pub(crate) fn with_derived(mut self) -> Topics {
        self.by_name = self.by_id.iter().map(|(id, topic)| (topic.name.clone(), *id)).collect();
        let kept = self.partitions().map(|it| it.next_offset.saturating_sub(it.first_offset));
        self.kept_records = kept.fold(0, u64::saturating_add);
        self.extent_count = self.extents.values().map(|extents| extents.list.len()).sum();
        self.range_holdings = self.with_ranges().map(|(it, ranges)| (Owner::Topic(it.topic), ranges.len())).collect();
        self
    }

    /// Validates topics that were decoded from a checkpoint.
    pub(crate) fn is_consistent(&self) -> bool {
        let is_possible = |it: &PartitionState| {
            let is_small =
                it.next_offset.max(it.appended_bytes).max(it.kept_bytes / 2) <= NUMBER_MAX && it.id < self.next_id;
            let oldest_open = self.ranges_of(it.id).and_then(TransactionRanges::oldest_open);
            is_small
                && it.first_offset <= it.next_offset
                && it.compaction.clean_end <= it.next_offset
                && it.first_open_offset == oldest_open.map(|start| start.first_offset)
        };
        let is_whole = |(id, topic): (&TopicId, &Topic)| {
            let is_own = |own: &PartitionId| self.partition(*own).is_some_and(|it| it.topic == *id);
            self.find(&topic.name) == Some(*id)
                && topic.partitions.first() == Some(id)
                && topic.partitions.is_sorted_by(|a, b| a < b)
                && topic.partitions.iter().all(is_own)
        };

        self.find(DEFAULT_TOPIC) == Some(DEFAULT_PARTITION)
            && self.by_name.len() == self.by_id.len()
            && self.partitions.iter().all(|(id, partition)| *id == partition.id)
            && self.partitions().all(is_possible)
            && self.by_id.iter().all(is_whole)
            && self.extents.iter().all(|(id, it)| self.partition(*id).is_some_and(|own| it.is_consistent(own)))
            && self.with_ranges().count() == self.ranges.len()
            && self.with_ranges().all(|(own, ranges)| ranges.is_consistent(own.first_offset..own.next_offset))
            && self.iter().map(|topic| topic.partitions.len()).sum::<usize>() == self.partitions.len()
    }
}
