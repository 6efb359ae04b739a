//! [`Cluster`]: a client of a whole cluster. It discovers the nodes, writes to the leader, reads from the followers,
//! and retries failed calls where this cannot write records twice. `topic.rs` and `partition.rs` have its handles.
//!
//! `call.rs` makes the attempts of one call, and `resolver.rs` chooses the node for each. The producer consists of
//! `producer.rs`, `sender_task.rs` and `pipeline.rs`; the readers are `tail.rs` and `topic_tail.rs`.

mod call;
mod coordinator;
mod health;
mod options;
mod partition;
mod pipeline;
mod position;
mod producer;
mod resolver;
mod retries;
mod sender_task;
mod tail;
mod topic;
mod topic_tail;
mod view;

pub(crate) use coordinator::{CoordinatorClient, Responds};
pub use options::{ClusterOptions, ProducerOptions, Resume};
pub use partition::PartitionClient;
pub use pipeline::Delivered;
pub use producer::{Delivery, Producer};
pub use retries::Backoff;
pub use tail::ClusterTail;
pub use topic::TopicClient;
pub(crate) use topic_tail::TailItem;
pub use topic_tail::{TailError, TopicTail};

use crate::bookmarks::Bookmarks;
use crate::error::Error;
use crate::target::Target;
use call::CallKind;
use resolver::Resolver;
use seedlog_api::v1::SetShareGroupRequest;
use seedlog_api::v1::{
    CommitOffsetsRequest, GetErasureResponse, GetServersResponse, GetTopicDefaultsResponse, Group, ListTopicsResponse,
};
use seedlog_runtime::clock;
use seedlog_runtime::rpc::BadAddress;
use seedlog_trace::Context;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A client of a cluster. Clones and handles share the connections.
///
/// Every node accepts every call. The choice of the node only affects the speed. If a node fails, a call continues at
/// another one, unless it says otherwise. The methods of the same names on [`Client`](crate::Client) describe the errors.
#[derive(Debug, Clone)]
pub struct Cluster {
    resolver: Arc<Resolver>,
    options: ClusterOptions,
    /// The span to which the calls belong.
    trace: Option<Context>,
    /// See [`Cluster::with_bookmarks`].
    bookmarks: Option<Bookmarks>,
    /// The producers behind [`TopicClient::produce`], one per topic, each started on first use.
    producers: Arc<Mutex<BTreeMap<Target, Arc<Producer>>>>,
}

impl Cluster {
    /// Creates a client of the cluster of the nodes at `seeds`. A seed is `host:port`; the host name may have several
    /// addresses. One node that responds is enough to find the others. Call this function inside an async runtime,
    /// because it spawns a task.
    ///
    /// # Errors
    /// If there is no seed, or if a seed is not a valid address.
    pub fn connect<S: AsRef<str>>(seeds: impl IntoIterator<Item = S>) -> Result<Cluster, BadAddress> {
        Cluster::connect_with(seeds, ClusterOptions::default())
    }

    /// Like [`Cluster::connect`], with options.
    pub fn connect_with<S: AsRef<str>>(
        seeds: impl IntoIterator<Item = S>,
        options: ClusterOptions,
    ) -> Result<Cluster, BadAddress> {
        let seeds = seeds.into_iter().map(|seed| seed.as_ref().to_owned()).collect();
        let resolver = Arc::new(Resolver::start(seeds, options.clone())?);
        Ok(Cluster { resolver, options, trace: None, bookmarks: None, producers: Arc::default() })
    }

    /// The same cluster, whose calls belong to a span of the application: the nodes add their steps to its trace. For
    /// tails and producers see [`Client::in_span`](crate::Client::in_span).
    pub fn in_span(&self, span: Option<Context>) -> Cluster {
        Cluster { trace: span, ..self.clone() }
    }

    /// A handle for the topic `name`, which need not exist.
    pub fn topic(&self, name: &str) -> TopicClient {
        TopicClient { cluster: self.clone(), target: Target::named(name) }
    }

    /// The same client, whose calls stay in one history: they fail with [`Error::is_other_history`] once the cluster
    /// has lost something that an earlier call has seen. This applies to reads, topic descriptions, committed offsets
    /// and atomic batches.
    ///
    /// Tails, consumers and producers of this client share `bookmarks`; otherwise each has its own. The producer of
    /// [`TopicClient::produce`] always has its own.
    pub fn with_bookmarks(&self, bookmarks: Bookmarks) -> Cluster {
        Cluster { bookmarks: Some(bookmarks), ..self.clone() }
    }

    /// Waits until the client knows the leader.
    ///
    /// # Errors
    /// If no node has named a leader within `timeout`, or as soon as a node refuses the login.
    pub async fn ready(&self, timeout: Duration) -> Result<(), Error> {
        self.resolver.wait_for_leader(clock::now() + timeout).await
    }

    /// The id of the cluster, once a node has responded.
    pub fn id(&self) -> Option<String> {
        self.resolver.cluster_id()
    }

    /// The id of another cluster, if only nodes of other clusters respond at the known addresses.
    pub fn replaced_by(&self) -> Option<String> {
        self.resolver.replaced_by()
    }

    /// The nodes of the cluster, and the non-members that the asked node knows by gossip.
    pub async fn members(&self) -> Result<GetServersResponse, Error> {
        self.call(CallKind::READ, |client| async move { client.members().await }).await
    }

    /// The topics that the caller may use.
    pub async fn list_topics(&self) -> Result<ListTopicsResponse, Error> {
        self.call(CallKind::READ, |client| async move { client.list_topics().await }).await
    }

    /// The settings of the topics that have none of their own.
    pub async fn topic_defaults(&self) -> Result<GetTopicDefaultsResponse, Error> {
        self.call(CallKind::READ, |client| async move { client.topic_defaults().await }).await
    }

    /// A new id for [`Conditions::producer`](crate::Conditions::producer) or [`Resume`].
    pub async fn register_producer(&self) -> Result<u64, Error> {
        self.call(CallKind::READ, |client| async move { client.register_producer().await }).await
    }

    /// The groups that the caller may use, by name.
    pub async fn list_groups(&self) -> Result<Vec<Group>, Error> {
        self.call(CallKind::READ, |client| async move { client.list_groups().await }).await
    }

    /// As [`Self::list_groups`], and the names that have only the settings of a share group. Their `protocol` is empty.
    pub async fn list_groups_and_settings(&self) -> Result<Vec<Group>, Error> {
        self.call(CallKind::READ, |client| async move { client.list_group_pages(true).await }).await
    }

    /// See [`Client::has_hidden_groups`].
    pub async fn has_hidden_groups(&self) -> Result<bool, Error> {
        self.call(CallKind::READ, |client| async move { client.has_hidden_groups().await }).await
    }

    /// The members of a group, their partitions, the committed offsets and the lag.
    pub async fn describe_group(&self, group: &str) -> Result<Group, Error> {
        self.call(CallKind::READ, |client| async move { client.describe_group(group).await }).await
    }

    /// Commits offsets of any topics: all or none.
    pub async fn commit_offsets(&self, request: CommitOffsetsRequest) -> Result<(), Error> {
        let request = &request;
        self.call(CallKind::IdempotentWrite, |client| async move { client.commit_offsets(request.clone()).await }).await
    }

    /// Deletes a group, or only its offsets of `topic`. An attempt with an unknown outcome is not retried.
    pub async fn delete_group(&self, group: &str, topic: Option<&str>) -> Result<(), Error> {
        self.call(CallKind::Write, |client| async move { client.delete_group(group, topic).await }).await
    }

    /// See [`Client::set_share_group`].
    pub async fn set_share_group(&self, request: &SetShareGroupRequest) -> Result<BTreeMap<String, String>, Error> {
        self.call(CallKind::IdempotentWrite, |client| async move { client.set_share_group(request.clone()).await })
            .await
    }

    /// See [`Client::compact_deleted`].
    pub async fn compact_deleted(&self, end_index: u64) -> Result<seedlog_api::v1::CompactDeletedResponse, Error> {
        self.call(CallKind::ReadAtLeader, |client| async move { client.compact_deleted(end_index).await }).await
    }

    /// Asks the cluster to erase the deleted records from all disks.
    pub async fn erase_deleted(&self) -> Result<(), Error> {
        self.call(CallKind::IdempotentWrite, |client| async move { client.erase_deleted().await }).await
    }

    /// The progress of erasures. Asks the leader, which knows the obstacles.
    pub async fn erasure(&self) -> Result<GetErasureResponse, Error> {
        self.call(CallKind::ReadAtLeader, |client| async move { client.erasure().await }).await
    }
}
