//! The topics and partitions of the log.

use crate::state::extents::{EXTENTS_MAX, Extents, Location};
use crate::state::partition::NUMBER_MAX;
use crate::state::partition::{DEFAULT_PARTITION, PartitionId, PartitionState, Placement, TopicId};
use crate::state::refusal::{BadTopic, Refusal};
use crate::state::relocation::Relocation;
use crate::state::settings::{Settings, TopicChange};
use seedlog_records::{DEFAULT_TOPIC, check_topic_name};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most topics beside `default`. With this limit and the next, the topics take at most 2.3 MB of a checkpoint.
pub const TOPICS_MAX: usize = 1000;
/// The most partitions of all topics beside `default`.
pub const PARTITIONS_MAX: usize = 10_000;

/// Whether this is the name of one of Kafka's internal topics. seedlog has none of them, and a tool that found an empty
/// topic in their place would report that there are no groups.
pub fn is_reserved(name: &str) -> bool {
    ["__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"].contains(&name)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topics {
    by_name: BTreeMap<Arc<str>, TopicId>,
    by_id: BTreeMap<TopicId, Topic>,
    /// Sorted by id.
    partitions: Vec<PartitionState>,
    next_id: PartitionId,
    kept_records: u64,
    /// For the partitions that have relocated records.
    extents: BTreeMap<PartitionId, Arc<Extents>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Topic {
    pub name: Arc<str>,
    pub settings: Settings,
    /// By number.
    pub partitions: Arc<[PartitionId]>,
}

/// A copy of all that the fold knows about a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicInfo {
    pub name: String,
    pub id: TopicId,
    pub settings: Settings,
    /// By number.
    pub partitions: Vec<PartitionState>,
}

impl Default for Topics {
    fn default() -> Topics {
        let topic = Topic { name: DEFAULT_TOPIC.into(), partitions: [DEFAULT_PARTITION].into(), ..Topic::default() };
        Topics {
            by_name: [(topic.name.clone(), DEFAULT_PARTITION)].into(),
            by_id: [(DEFAULT_PARTITION, topic)].into(),
            partitions: vec![PartitionState::default()],
            next_id: DEFAULT_PARTITION + 1,
            kept_records: 0,
            extents: BTreeMap::new(),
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
        Some(&self.partitions[self.position(id)?])
    }

    /// A partition and the settings of its topic.
    pub fn with_settings(&self, id: PartitionId) -> Option<(&PartitionState, &Settings)> {
        let partition = self.partition(id)?;
        Some((partition, &self.get(partition.topic)?.settings))
    }

    /// The partitions of all topics, sorted by id.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = &PartitionState> + Clone {
        self.partitions.iter()
    }

    /// The records of all partitions from their trim points on.
    pub fn kept_records(&self) -> u64 {
        self.kept_records
    }

    /// All partitions with a lower id exist or were deleted.
    pub fn next_id(&self) -> PartitionId {
        self.next_id
    }

    pub fn location(&self, partition: PartitionId) -> Location {
        Location { partition, extents: self.extents.get(&partition).cloned() }
    }

    /// The number of extents of all partitions.
    pub fn extents(&self) -> usize {
        self.extents.values().map(|extents| extents.list.len()).sum()
    }

    pub(crate) fn extents_of(&self, id: PartitionId) -> Option<&Extents> {
        self.extents.get(&id).map(|extents| &**extents)
    }

    /// The index of the oldest entry with relocated records that are still live.
    pub(crate) fn oldest_extent(&self) -> Option<u64> {
        self.extents.values().flat_map(|extents| &extents.list).map(|extent| extent.index).min()
    }

    /// The first live record of the partition that is still in the entry that appended it.
    pub(crate) fn first_in_place(&self, partition: &PartitionState) -> u64 {
        self.extents_of(partition.id).map_or(partition.first_offset, |extents| extents.end_offset)
    }

    /// Returns whether the records are in the entry `index` now.
    pub(crate) fn relocate(&mut self, relocation: &Relocation, index: u64) -> bool {
        let (id, none) = (relocation.partition, Extents::default());
        let (Some(at), old) = (self.position(id), self.extents_of(id).unwrap_or(&none)) else { return false };
        let fits = |new: &Extents| self.extents() - old.list.len() + new.list.len() <= EXTENTS_MAX;
        let Some(new) = old.with(&self.partitions[at], relocation, index).filter(fits) else { return false };
        self.extents.insert(id, new.into());
        let relocated_bytes = &mut self.partitions[at].relocated_bytes;
        *relocated_bytes = relocated_bytes.saturating_add(relocation.bytes.into());
        true
    }

    fn position(&self, id: PartitionId) -> Option<usize> {
        self.partitions.binary_search_by_key(&id, |partition| partition.id).ok()
    }

    pub(crate) fn create(&mut self, name: &str, change: TopicChange) -> Result<TopicInfo, Refusal> {
        check_topic_name(name).map_err(|_| BadTopic::Name)?;
        if is_reserved(name) {
            return Err(BadTopic::Reserved.into());
        }
        if self.find(name).is_some() {
            return Err(Refusal::TopicExists);
        }
        if self.by_id.len() > TOPICS_MAX {
            return Err(BadTopic::TooManyTopics { max: TOPICS_MAX }.into());
        }
        self.store(self.next_id, Topic { name: name.into(), ..Topic::default() }, change)
    }

    pub(crate) fn set(&mut self, id: TopicId, change: TopicChange) -> Result<TopicInfo, Refusal> {
        if id == DEFAULT_PARTITION && change.partitions.is_some_and(|wanted| wanted != 1) {
            return Err(BadTopic::Default.into());
        }
        self.store(id, self.get(id).ok_or(Refusal::UnknownTopic)?.clone(), change)
    }

    /// Stores `topic` with the change, and creates its new partitions. All checks come before the first effect.
    fn store(&mut self, id: TopicId, mut topic: Topic, change: TopicChange) -> Result<TopicInfo, Refusal> {
        let existing = topic.partitions.len() as u32;
        let min = existing.max(1);
        let wanted = change.partitions.unwrap_or(min);
        if wanted < min {
            return Err(BadTopic::TooFewPartitions { wanted, min }.into());
        }
        let all = (self.partitions.len() - 1) as u64 + u64::from(wanted - existing);
        if all > PARTITIONS_MAX as u64 {
            return Err(BadTopic::TooManyPartitions { wanted: all, max: PARTITIONS_MAX }.into());
        }
        let new = self.next_id..self.next_id.checked_add(wanted - existing).ok_or(BadTopic::NoIds)?;
        topic.settings = topic.settings.changed(change)?;
        topic.partitions = topic.partitions.iter().copied().chain(new.clone()).collect();
        self.next_id = new.end;
        self.partitions.extend(new.map(|new| PartitionState { id: new, topic: id, ..PartitionState::default() }));
        self.by_name.insert(topic.name.clone(), id);
        self.by_id.insert(id, topic);
        Ok(self.info(id).expect("the topic was just stored"))
    }

    /// Returns the topic as it was.
    pub(crate) fn delete(&mut self, id: TopicId) -> Result<TopicInfo, Refusal> {
        if id == DEFAULT_PARTITION {
            return Err(BadTopic::Default.into());
        }
        let deleted = self.info(id).ok_or(Refusal::UnknownTopic)?;
        self.by_name.remove(&*deleted.name);
        self.by_id.remove(&id);
        self.partitions.retain(|partition| partition.topic != id);
        deleted.partitions.iter().for_each(|partition| drop(self.extents.remove(&partition.id)));
        self.kept_records -= deleted.partitions.iter().map(PartitionState::kept_records).sum::<u64>();
        Ok(deleted)
    }

    /// `bytes` is the length of the batch's frame.
    pub(crate) fn append(&mut self, placement: Placement, bytes: u64, time_ms: u64, timestamp_ms_max: u64) {
        let at = self.position(placement.partition).expect("the fold has just found the partition");
        let partition = &mut self.partitions[at];
        partition.next_offset = placement.next_offset();
        partition.appended_bytes += bytes;
        partition.kept_bytes += bytes;
        partition.last_time_ms = time_ms;
        partition.timestamp_ms_max = timestamp_ms_max.max(partition.timestamp_ms_max);
        self.kept_records += u64::from(placement.count);
    }

    /// Returns the new trim point. `None` if the partition was deleted.
    pub(crate) fn trim(&mut self, id: PartitionId, first_offset: u64) -> Option<u64> {
        let at = self.position(id)?;
        self.kept_records -= self.partitions[at].trim(first_offset);
        let first_offset = self.partitions[at].first_offset;
        match self.extents.get_mut(&id) {
            Some(extents) if first_offset < extents.end_offset => Arc::make_mut(extents).trim(first_offset),
            _ => drop(self.extents.remove(&id)),
        }
        Some(first_offset)
    }

    pub(crate) fn continue_at(
        &mut self,
        id: PartitionId,
        offset: u64,
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
    ) -> Result<(), Refusal> {
        let (&PartitionState { next_offset: next, .. }, settings) =
            self.with_settings(id).ok_or(Refusal::UnknownTopic)?;
        settings.check_writer(true)?;
        settings.fence.check(fencing_token)?;
        if let Some(expected) = expected_offset.filter(|expected| *expected != next && offset != next) {
            return Err(Refusal::ExpectedOffset { expected, next });
        }
        if offset < next {
            return Err(Refusal::ExpectedOffset { expected: offset, next });
        }
        // Later records must stay below `NUMBER_MAX`, too.
        if offset > NUMBER_MAX / 2 {
            return Err(BadTopic::Offset { offset, max: NUMBER_MAX / 2 }.into());
        }
        if let Some(at) = self.position(id).filter(|_| offset > next) {
            self.trim(id, next);
            (self.partitions[at].first_offset, self.partitions[at].next_offset) = (offset, offset);
        }
        Ok(())
    }

    /// Whether the fold can have computed these decoded topics.
    pub(crate) fn is_consistent(&self) -> bool {
        let is_possible = |it: &PartitionState| {
            let is_small = it.next_offset.max(it.appended_bytes) <= NUMBER_MAX && it.id < self.next_id;
            is_small && it.first_offset <= it.next_offset && it.kept_bytes <= it.appended_bytes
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
            && self.partitions.is_sorted_by(|a, b| a.id < b.id)
            && self.partitions().all(is_possible)
            && self.by_id.iter().all(is_whole)
            && self.extents.iter().all(|(id, it)| self.partition(*id).is_some_and(|own| it.is_consistent(own)))
            && self.iter().map(|topic| topic.partitions.len()).sum::<usize>() == self.partitions.len()
            && self.partitions().map(PartitionState::kept_records).fold(0, u64::saturating_add) == self.kept_records
    }
}
