//! The histories of all partitions, and what the clients know about the topics.

use crate::history::{History, Produce, Violation};
use seedlog_client::DEFAULT_TOPIC;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::{Index, IndexMut};

/// The topic of `workload/kafka_admin/operator`. It has no history, so only the model knows it.
pub const SCRATCH_TOPIC: &str = "scratch";
/// The compacted topic of `workload/compaction`. It has no history either.
pub const CHANGELOG: &str = "changelog";
/// The topics of `workload/transactions`.
pub const INPUTS: &str = "inputs";
pub const OUTPUTS: &str = "outputs";
pub const COMPACTED_OUTPUTS: &str = "compacted-outputs";

/// Identifies a partition. A topic that is deleted and created again has a new id, so its partitions are distinct from
/// the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicPartition {
    pub topic: &'static str,
    pub topic_id: u32,
    pub partition: u32,
}

impl TopicPartition {
    pub const DEFAULT: TopicPartition = TopicPartition { topic: DEFAULT_TOPIC, topic_id: 0, partition: 0 };

    /// Another partition of the same topic.
    pub fn with(self, partition: u32) -> TopicPartition {
        TopicPartition { partition, ..self }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}/{}", self.topic, self.topic_id, self.partition)
    }
}

/// Names a produce call by its partition, and by its number in the history of this partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallId {
    pub place: TopicPartition,
    pub number: usize,
}

impl fmt::Display for CallId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.number, self.place)
    }
}

/// A topic whose creation a response has confirmed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownTopic {
    pub name: &'static str,
    pub partitions: u32,
    /// When a client first asked to delete the topic.
    pub deleting_ns: Option<u64>,
    /// When a response confirmed the deletion.
    pub deleted_ns: Option<u64>,
}

/// A response that showed whether a topic exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExistenceResponse {
    pub client: u32,
    pub topic_id: u32,
    pub exists: bool,
    pub called_ns: u64,
    pub returned_ns: u64,
}

/// The name, the id and the number of partitions of each topic.
pub type TopicList = BTreeSet<(String, u32, usize)>;

#[derive(Debug, Clone, Default)]
pub struct Histories {
    pub partitions: BTreeMap<TopicPartition, History>,
    /// By id.
    pub topics: BTreeMap<u32, KnownTopic>,
    /// Calls that named only their topic, and were not acknowledged. Any topic of this name may have their records.
    pub unplaced: Vec<(&'static str, Produce)>,
    pub existences: Vec<ExistenceResponse>,
    /// The topics at the end of the run, according to a client, a node or a restored backup.
    pub lists: Vec<(String, TopicList)>,
    /// See [`History::began_ms`].
    pub began_ms: i64,
    /// See [`History::clocks_mislead`].
    pub clocks_mislead: bool,
    /// Violations that were found during the run.
    pub violations: Vec<Violation>,
}

impl Histories {
    pub fn add_topic(&mut self, name: &'static str, topic_id: u32, partitions: u32) {
        self.topics.insert(topic_id, KnownTopic { name, partitions, deleting_ns: None, deleted_ns: None });
        for place in self.partitions_of(topic_id) {
            self.partitions.entry(place).or_default();
        }
    }

    /// Whether a topic with this name has had a history. Only the model knows the topics that workloads create.
    pub fn has_recorded(&self, name: &str) -> bool {
        self.topics.values().any(|topic| topic.name == name)
    }

    /// The partitions of a known topic.
    pub fn partitions_of(&self, topic_id: u32) -> Vec<TopicPartition> {
        let KnownTopic { name: topic, partitions, .. } = self.topics[&topic_id];
        (0..partitions).map(|partition| TopicPartition { topic, topic_id, partition }).collect()
    }

    /// The partitions that certainly exist now.
    pub fn existing_partitions(&self) -> Vec<TopicPartition> {
        self.partitions.keys().copied().filter(|place| self.certainly_exists(*place)).collect()
    }

    pub fn certainly_exists(&self, place: TopicPartition) -> bool {
        self.topics.get(&place.topic_id).is_some_and(|topic| topic.deleting_ns.is_none())
    }

    /// The partition, if it certainly exists now.
    pub fn find(&self, (topic, partition): (&str, u32)) -> Option<TopicPartition> {
        self.existing_partitions().into_iter().find(|place| (place.topic, place.partition) == (topic, partition))
    }

    /// When a response confirmed the deletion of the topic.
    pub fn deleted_ns(&self, topic_id: u32) -> Option<u64> {
        self.topics.get(&topic_id)?.deleted_ns
    }

    /// Changes the history of each partition of a known topic.
    pub fn update_partitions_of(&mut self, topic_id: u32, change: impl Fn(&mut History)) {
        for place in self.partitions_of(topic_id) {
            change(&mut self[place]);
        }
    }

    /// The produce calls of all partitions.
    pub fn produces(&self) -> impl Iterator<Item = &Produce> {
        self.partitions.values().flat_map(|history| &history.produces)
    }

    pub fn acked_records(&self) -> u64 {
        self.partitions.values().flat_map(History::acked).map(|(_, produce)| produce.values.len() as u64).sum()
    }

    /// An upper bound for the number of records that were appended to the partition.
    pub fn tried_records(&self, place: TopicPartition) -> u64 {
        let unplaced = self.unplaced.iter().filter(|(topic, _)| *topic == place.topic);
        self[place].tried_records() + unplaced.map(|(_, produce)| produce.values.len() as u64).sum::<u64>()
    }

    /// Completes the history of each partition for the checks. A deleted partition counts as trimmed up to its end.
    pub fn close(&mut self) {
        let unplaced = std::mem::take(&mut self.unplaced);
        for (place, history) in &mut self.partitions {
            history.began_ms = self.began_ms;
            history.clocks_mislead = self.clocks_mislead;
            let named = unplaced.iter().filter(|(topic, _)| *topic == place.topic);
            history.produces.extend(named.map(|(_, produce)| produce.clone()));
            if self.topics.get(&place.topic_id).is_some_and(|topic| topic.deleted_ns.is_some()) {
                // The response with the partition's end may have been lost.
                let end = history.deleted_at.unwrap_or_else(|| history.tried_records());
                history.deleted_at = Some(end);
                history.last_range = (end, end);
                history.is_final_read_complete = true;
            }
        }
    }
}

impl Index<TopicPartition> for Histories {
    type Output = History;

    fn index(&self, place: TopicPartition) -> &History {
        &self.partitions[&place]
    }
}

/// A response may name a partition before its creation is confirmed.
impl IndexMut<TopicPartition> for Histories {
    fn index_mut(&mut self, place: TopicPartition) -> &mut History {
        self.partitions.entry(place).or_default()
    }
}

impl Index<CallId> for Histories {
    type Output = Produce;

    fn index(&self, call: CallId) -> &Produce {
        &self[call.place].produces[call.number]
    }
}

impl IndexMut<CallId> for Histories {
    fn index_mut(&mut self, call: CallId) -> &mut Produce {
        &mut self[call.place].produces[call.number]
    }
}
