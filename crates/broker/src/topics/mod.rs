//! Handles for topic administration. [`Topics`] looks up and creates topics, and registers producers. [`Topic`] opens
//! the partitions of one topic, and changes or deletes it.

mod evicted;
pub(crate) mod partition;
pub(crate) mod produce;
pub(crate) mod read;
pub(crate) mod trim;
pub(crate) mod view;

use crate::tier::NodeTier;
use crate::topics::partition::Partition;
use rand::Rng as _;
use seedlog_raft::{Node, ProposeError, ReadError};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock;
use seedlog_state::limits::StateGrowth;
use seedlog_state::producers::ProducerSequence;
use seedlog_state::refusal::Refusal;
use seedlog_state::settings::{Settings, TopicChange};
use seedlog_state::topics::{PartitionId, TopicId, TopicInfo};
use seedlog_state::{Command, Outcome};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The maximum number of concurrent topic changes on a node. This bounds memory: the outcome of a change lists all
/// partitions of the topic, and can take 1.5 MB.
pub(crate) const CONCURRENT_CHANGES_MAX: Threshold = Threshold::new(4, "low_concurrency", 1);

#[derive(Clone)]
pub struct Topics {
    node: Node,
    tier: Arc<NodeTier>,
    /// Has a permit for each topic change that may be in progress.
    change_permits: Arc<Semaphore>,
}

/// A topic with the partitions that it had when it was found. The handle never refers to a later topic of the same
/// name.
#[derive(Clone)]
pub struct Topic {
    topics: Topics,
    partitions: Arc<[PartitionId]>,
}

/// Producer ids are random, so that a restored or new cluster does not hand out an id that a client still uses.
pub(crate) fn random_producer_id() -> u64 {
    (seedlog_runtime::rng("producer id").next_u64() >> 1).max(1)
}

fn topic_of(outcome: Outcome) -> Result<TopicInfo, ProposeError> {
    match outcome {
        Outcome::Topic(topic) => Ok(*topic),
        other => Err(ProposeError::unexpected(&other)),
    }
}

impl Topics {
    pub(crate) fn new(node: Node, tier: Arc<NodeTier>, change_permits: Arc<Semaphore>) -> Topics {
        Topics { node, tier, change_permits }
    }

    /// The topic with this name in the applied state of this node, which may be old.
    pub fn local(&self, name: &str) -> Option<Topic> {
        let topics = &self.node.applied().state.topics;
        let topic = topics.get(topics.find(name)?)?;
        Some(Topic { topics: self.clone(), partitions: topic.partitions.clone() })
    }

    /// Returns when this node has applied all entries that were committed before this call.
    ///
    /// # Errors
    /// If there is no leader, or no majority responds to the leader.
    pub async fn confirm(&self) -> Result<(), ReadError> {
        self.node.linearize().await.map(drop)
    }

    /// Creates a topic. A follower may apply this later: see [`Topics::confirm`].
    ///
    /// # Errors
    /// [`Refusal::TopicExists`], [`Refusal::Topic`], and those of [`Partition::produce`].
    pub async fn create(&self, name: &str, settings: TopicChange) -> Result<TopicInfo, ProposeError> {
        settings.check()?;
        self.change_topic(Command::CreateTopic { name: name.to_owned(), settings }).await
    }

    /// Checks the creation of a topic, or the change of the topic `existing`, against the applied state of this node.
    /// Returns the topic as it would be.
    ///
    /// # Errors
    /// The refusal that the log would give.
    pub fn dry_run(
        &self,
        name: &str,
        existing: Option<TopicId>,
        change: TopicChange,
    ) -> Result<TopicInfo, ProposeError> {
        let mut state = self.node.applied().state.clone();
        let command = match existing {
            Some(topic) => Command::SetTopic { topic, change },
            None => Command::CreateTopic { name: name.to_owned(), settings: change },
        };
        self.node.config().limits.admit(&state, &command.clone().into(), &StateGrowth::default())?;
        topic_of(state.dry_run(command)?)
    }

    /// Registers a new producer id, from 1 to 2^63 - 1.
    ///
    /// # Errors
    /// As [`Partition::produce`].
    pub async fn register_producer(&self) -> Result<u64, ProposeError> {
        loop {
            let id = random_producer_id();
            match self.node.submit_command(Command::RegisterProducer { id }).await {
                Err(ProposeError::Refused(Refusal::ProducerExists)) => {}
                registered => return registered.map(|_| id),
            }
        }
    }

    async fn change_topic(&self, command: Command) -> Result<TopicInfo, ProposeError> {
        let timeout = self.node.config().leader_wait_max;
        let Ok(permit) = clock::timeout(timeout, self.change_permits.clone().acquire_owned()).await else {
            let max = CONCURRENT_CHANGES_MAX.get();
            let reason = format!("{max} other topic changes have been in progress for {timeout:?}");
            return Err(ProposeError::Busy { reason });
        };

        // The change continues even if the caller stops waiting, so a separate task holds the permit until it is done.
        let node = self.node.clone();
        let task = seedlog_runtime::spawn(async move { (node.submit_command(command).await, permit) });
        let (outcome, _permit) = task.await.map_err(|error| ProposeError::Unknown { reason: error.to_string() })?;
        let mut topic = topic_of(outcome?)?;

        // An outcome that the leader has sent lacks the evictions.
        let topics = &self.node.applied().state.topics;
        for partition in topic.partitions.iter_mut().filter(|it| it.evicted.end == 0) {
            let known = topics.partition(partition.id).filter(|it| it.evicted.end <= partition.next_offset);
            partition.evicted = known.map(|it| it.evicted).unwrap_or_default();
        }
        Ok(topic)
    }
}

impl Topic {
    pub fn id(&self) -> TopicId {
        self.partitions[0]
    }

    /// The number of partitions, at least 1.
    pub fn partitions(&self) -> u32 {
        self.partitions.len() as u32
    }

    pub fn partition_id(&self, number: u32) -> Option<PartitionId> {
        self.partitions.get(number as usize).copied()
    }

    pub fn partition(&self, number: u32) -> Option<Partition> {
        Some(Partition::new(&self.topics.node, self.topics.tier.clone(), self.partition_id(number)?))
    }

    /// The topic in the applied state of this node. `None` if it was deleted.
    pub fn info(&self) -> Option<TopicInfo> {
        self.topics.node.applied().state.topics.info(self.id())
    }

    /// As [`Topic::info`], without the partitions.
    pub fn settings(&self) -> Option<Settings> {
        Some(self.topics.node.applied().state.topics.get(self.id())?.settings.clone())
    }

    /// The epoch and the next sequence of a producer in each partition, in the applied state of this node. `None` if
    /// the log does not know the producer, or if the topic was deleted.
    pub fn producer(&self, id: u64) -> Option<Vec<ProducerSequence>> {
        let state = &self.topics.node.applied().state;
        state.topics.get(self.id())?.partitions.iter().map(|it| state.producers.position(id, *it)).collect()
    }

    /// Applies the whole change or nothing.
    ///
    /// # Errors
    /// [`Refusal::Fenced`] if the topic has a newer token, [`Refusal::Topic`], and those of [`Partition::produce`].
    pub async fn set(&self, mut change: TopicChange) -> Result<TopicInfo, ProposeError> {
        change.check()?;
        if change.ends_mirroring() {
            let unconfirmed = |error: ReadError| ProposeError::Busy { reason: error.to_string() };
            self.topics.confirm().await.map_err(unconfirmed)?;
            change.keep_retention_of_copy(&self.settings().ok_or(Refusal::UnknownTopic)?);
        }
        self.topics.change_topic(Command::SetTopic { topic: self.id(), change }).await
    }

    /// Deletes the topic with its records, and returns it as it was. The nodes free the disk space afterwards.
    ///
    /// # Errors
    /// [`Refusal::Topic`] for the topic `default`, and those of [`Partition::produce`].
    pub async fn delete(&self) -> Result<TopicInfo, ProposeError> {
        self.topics.change_topic(Command::DeleteTopic { topic: self.id() }).await
    }
}
