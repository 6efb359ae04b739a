//! The replicated state of all topics and partitions, and the rules for appending, trimming and relocating records.
//!
//! `lifecycle.rs` creates, changes and deletes topics. `ranges.rs` tracks which offsets belong to open or aborted
//! transactions, and `objects.rs` which are in the bucket.

mod lifecycle;
mod objects;
pub(crate) mod partition;
mod ranges;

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
use crate::settings::{Settings, TimestampTypes};
use crate::tier::Link;
use crate::transactions::TransactionRanges;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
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
    /// For the partitions that have objects. A checkpoint stores them in another section.
    #[serde(skip)]
    links: OrdMap<PartitionId, Arc<[Link]>>,
    // The following fields are derived from the others.
    #[serde(skip)]
    by_name: OrdMap<Arc<str>, TopicId>,
    #[serde(skip)]
    kept_records: u64,
    #[serde(skip)]
    evicted_records: u64,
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
            evicted_records: 0,
            links: OrdMap::new(),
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

    /// The first local record of the partition that is still in the entry that appended it.
    pub fn first_unrelocated_offset(&self, partition: &PartitionState) -> u64 {
        self.extents_of(partition.id).map_or(partition.local_start(), |extents| extents.end_offset)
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
        if let Some(compacted) = relocation.compacted {
            self.drop_aborted_before(id, compacted.aborted_end);
        }
        Ok(revision)
    }

    fn set_extents(&mut self, id: PartitionId, new: Extents) {
        self.extent_count += new.list.len();
        let old = if new.list.is_empty() { self.extents.remove(&id) } else { self.extents.insert(id, new.into()) };
        self.extent_count -= old.map_or(0, |old| old.list.len());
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
        let evicted_before = partition.evicted_records();
        self.kept_records -= partition.trim(first_offset);
        self.evicted_records -= evicted_before - partition.evicted_records();
        let first_offset = partition.first_offset;
        self.drop_links_before(id, first_offset);
        self.forget_before_local_start(id);
        Some(first_offset)
    }

    /// Drops the extents and the aborted ranges of the records that have left the log.
    fn forget_before_local_start(&mut self, id: PartitionId) {
        let local_start = self.partitions[&id].local_start();
        if let Some(mut extents) = self.extents_of(id).cloned() {
            extents.trim(local_start);
            self.set_extents(id, extents);
        }
        self.drop_aborted_before(id, local_start);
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
        // If the partition already ends at `offset`, this may be a retry, and the condition does not apply.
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
        self.evicted_records = self.partitions().map(PartitionState::evicted_records).fold(0, u64::saturating_add);
        self.extent_count = self.extents.values().map(|extents| extents.list.len()).sum();
        self.range_holdings = self.with_ranges().map(|(it, ranges)| (Owner::Topic(it.topic), ranges.len())).collect();
        self
    }

    /// Validates topics that were decoded from a checkpoint.
    pub(crate) fn is_consistent(&self) -> bool {
        let has_own_extents = |(id, extents): (&PartitionId, &Arc<Extents>)| {
            self.partition(*id).is_some_and(|partition| extents.is_consistent(partition))
        };
        self.find(DEFAULT_TOPIC) == Some(DEFAULT_PARTITION)
            && self.by_name.len() == self.by_id.len()
            && self.partitions.iter().all(|(id, partition)| *id == partition.id)
            && self.partitions().all(|partition| self.is_consistent_partition(partition))
            && self.by_id.iter().all(|(id, topic)| self.is_consistent_topic(*id, topic))
            && self.extents.iter().all(has_own_extents)
            && self.with_ranges().count() == self.ranges.len()
            && self.with_ranges().all(|(it, ranges)| ranges.is_consistent(it.first_offset..it.next_offset))
            && self.iter().map(|topic| topic.partitions.len()).sum::<usize>() == self.partitions.len()
    }

    fn is_consistent_partition(&self, partition: &PartitionState) -> bool {
        let largest_number = partition.next_offset.max(partition.appended_bytes).max(partition.kept_bytes / 2);
        let oldest_open = self.ranges_of(partition.id).and_then(TransactionRanges::oldest_open);
        largest_number <= NUMBER_MAX
            && partition.id < self.next_id
            && partition.first_offset <= partition.next_offset
            && partition.compaction.clean_end <= partition.next_offset
            && self.has_consistent_objects(partition)
            && partition.first_open_offset == oldest_open.map(|start| start.first_offset)
    }

    fn is_consistent_topic(&self, id: TopicId, topic: &Topic) -> bool {
        let is_of_topic = |partition: &PartitionId| self.partition(*partition).is_some_and(|it| it.topic == id);
        self.find(&topic.name) == Some(id)
            && topic.partitions.first() == Some(&id)
            && topic.partitions.is_sorted_by(|a, b| a < b)
            && topic.partitions.iter().all(is_of_topic)
    }
}
