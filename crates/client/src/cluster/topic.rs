//! [`TopicClient`]: the calls for one topic of a cluster.

use super::call::CallKind;
use super::{Cluster, ClusterOptions, Delivered, PartitionClient, Producer, ProducerOptions, TopicTail};
use crate::bookmarks::Bookmarks;
use crate::client::Client;
use crate::conditions::Conditions;
use crate::error::Error;
use crate::fetch::Start;
use crate::produced::Produced;
use crate::target::Target;
use seedlog_api::v1::{
    DescribeTopicResponse, GroupTopic, PartitionOffset, Record, SearchRequest, SearchResponse, Topic, TopicChange,
};
use seedlog_trace::Context;
use std::sync::{Arc, PoisonError};

/// [`TopicClient::produce`] keeps the producers of this many topics. Each has a stream, and a node limits their number.
const PRODUCERS_MAX: usize = 512;

/// A handle for one topic, from [`Cluster::topic`]. Its calls are retried as those of the [`Cluster`] are.
#[derive(Debug, Clone)]
pub struct TopicClient {
    pub(crate) cluster: Cluster,
    /// Names a partition only inside a [`PartitionClient`].
    pub(crate) target: Target,
}

impl TopicClient {
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The same handle, whose calls fail with [`ApiError::TopicDeleted`](crate::ApiError::TopicDeleted) once the topic
    /// with this id is deleted, even if a new topic has its name. A node then reads without asking the leader.
    pub fn topic_id(&self, id: u32) -> TopicClient {
        TopicClient { cluster: self.cluster.clone(), target: Target { topic_id: Some(id), ..self.target.clone() } }
    }

    /// The same handle, whose calls stay in one history: see [`Cluster::with_bookmarks`].
    pub fn with_bookmarks(&self, bookmarks: Bookmarks) -> TopicClient {
        TopicClient { cluster: self.cluster.with_bookmarks(bookmarks), target: self.target.clone() }
    }

    /// The same handle, whose calls belong to a span of the application: see [`Cluster::in_span`].
    pub fn in_span(&self, span: Option<Context>) -> TopicClient {
        TopicClient { cluster: self.cluster.in_span(span), target: self.target.clone() }
    }

    /// The handle for a new tail or consumer, which always keeps bookmarks.
    pub(crate) fn for_reader(&self) -> TopicClient {
        self.with_bookmarks(self.cluster.bookmarks.clone().unwrap_or_default())
    }

    pub fn partition(&self, number: u32) -> PartitionClient {
        let target = Target { partition: Some(number), ..self.target.clone() };
        PartitionClient { topic: TopicClient { cluster: self.cluster.clone(), target } }
    }

    /// The partition of a topic that has only one. Otherwise, reads and conditional writes fail with
    /// [`ApiError::PartitionRequired`](crate::ApiError::PartitionRequired).
    pub fn only_partition(&self) -> PartitionClient {
        PartitionClient { topic: self.clone() }
    }

    /// Appends a record, exactly once. Returns when the record is on the disks of a majority.
    ///
    /// Calls from many tasks are fast: all handles of a [`Cluster`] share one [`Producer`] for each topic,
    /// which chooses the partition. If the returned future is dropped, the record may still be appended.
    ///
    /// # Errors
    /// [`Error::outcome`] tells whether the record may be in the log.
    pub async fn produce(&self, record: Record) -> Result<Delivered, Error> {
        let producer = self.shared_producer();
        let trace = self.cluster.trace.clone().map(Box::new);
        let delivery = producer.send_in_span(self.target.partition, record, trace).await?;
        delivery.await
    }

    /// The producer of all calls of [`TopicClient::produce`] for this topic. A producer ends if its topic is fenced or
    /// deleted, and the next call then needs a new one.
    fn shared_producer(&self) -> Arc<Producer> {
        let topic = Target { partition: None, ..self.target.clone() };
        let mut producers = self.cluster.producers.lock().unwrap_or_else(PoisonError::into_inner);
        match producers.get(&topic) {
            Some(running) if !running.has_ended() => return running.clone(),
            // A dropped producer still sends the records that it has.
            None if producers.len() >= PRODUCERS_MAX => drop(producers.pop_last()),
            _ => {}
        }

        let ClusterOptions { call_timeout, attempt_timeout, .. } = self.cluster.options;
        let delivery_timeout = if call_timeout.is_zero() { attempt_timeout } else { call_timeout };
        let options = ProducerOptions { delivery_timeout, ..ProducerOptions::default() };
        let producer =
            Producer::start(self.cluster.resolver.clone(), topic.clone(), None, Bookmarks::default(), options);
        let producer = Arc::new(producer);
        producers.insert(topic, producer.clone());
        producer
    }

    /// Appends `records` as one atomic batch, to a partition that the node chooses. Returns when the records are on the
    /// disks of a majority.
    ///
    /// # Errors
    /// [`Error::outcome`] tells whether the records may be in the log. An attempt with an unknown outcome is not
    /// retried: see [`PartitionClient::produce_if`].
    pub async fn produce_batch(&self, records: Vec<Record>) -> Result<Produced, Error> {
        self.only_partition().produce_if(records, &Conditions::default()).await
    }

    /// Creates a producer that appends each record exactly once, many at a time: see [`Producer`].
    pub fn producer(&self, options: ProducerOptions) -> Producer {
        let Cluster { resolver, trace, bookmarks, .. } = self.cluster.clone();
        Producer::start(resolver, self.target.clone(), trace, bookmarks.unwrap_or_default(), options)
    }

    /// Reads each partition from `start` on, and then the new records: see [`TopicTail`].
    pub fn topic_tail(&self, start: Start) -> TopicTail {
        TopicTail::new(self.for_reader(), start)
    }

    /// Makes one step of a search. Call it again with the response's `remaining` as `ranges`, until none remain.
    pub async fn search(&self, request: SearchRequest) -> Result<SearchResponse, Error> {
        let request = &request;
        self.call(CallKind::READ, |client| async move { client.search(request.clone()).await }).await
    }

    /// All partitions, with the committed offsets of `group`. The group need not exist.
    pub async fn committed(&self, group: &str) -> Result<GroupTopic, Error> {
        self.call(CallKind::ReadAtLeader, |client| async move { client.committed(group).await }).await
    }

    /// Commits offsets for a consumer that is not a member of `group`: all or none.
    pub async fn commit(&self, group: &str, offsets: Vec<PartitionOffset>) -> Result<(), Error> {
        let offsets = &offsets;
        self.call(CallKind::IdempotentWrite, |client| async move { client.commit(group, offsets.clone()).await }).await
    }

    /// The id, the partitions and the settings of the topic.
    pub async fn info(&self) -> Result<Topic, Error> {
        self.call(CallKind::READ, |client| async move { client.info().await }).await
    }

    /// As [`TopicClient::info`], with the limits of a node.
    pub async fn describe(&self) -> Result<DescribeTopicResponse, Error> {
        self.call(CallKind::READ, |client| async move { client.describe().await }).await
    }

    /// As [`TopicClient::describe`], but creates the topic if a produce would. With a `producer_id`, the response has
    /// the position of this producer in each partition.
    pub async fn describe_for_produce(&self, producer_id: Option<u64>) -> Result<DescribeTopicResponse, Error> {
        self.call(CallKind::ReadAtLeader, |client| async move { client.describe_for_produce(producer_id).await }).await
    }

    /// Creates the topic. An attempt with an unknown outcome is not retried.
    pub async fn create_topic(&self, settings: TopicChange) -> Result<Topic, Error> {
        let settings = &settings;
        self.call(CallKind::Write, |client| async move { client.create_topic(settings.clone()).await }).await
    }

    /// Changes all settings that `change` names, or none. An attempt with an unknown outcome is not retried.
    pub async fn set_topic(&self, change: TopicChange) -> Result<Topic, Error> {
        let change = &change;
        self.call(CallKind::Write, |client| async move { client.set_topic(change.clone()).await }).await
    }

    /// Deletes the topic with all its records. An attempt with an unknown outcome is not retried.
    pub async fn delete_topic(&self) -> Result<Topic, Error> {
        self.call(CallKind::Write, |client| async move { client.delete_topic().await }).await
    }

    pub(super) async fn call<T, F>(&self, kind: CallKind, attempt: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.cluster.call_for(&self.target, kind, attempt).await
    }
}
