//! [`Cluster`]: a client of a whole cluster. It discovers the nodes, writes to the leader, reads from the followers,
//! and retries failed calls where this cannot write records twice.
//!
//! `resolver.rs` chooses the node for each attempt, and `retries.rs` decides when to try again. The producer consists
//! of `producer.rs`, `sender_task.rs` and `pipeline.rs`; the readers are `tail.rs` and `topic_tail.rs`.

mod coordinator;
mod erasure;
mod groups;
mod health;
mod options;
mod pipeline;
mod position;
mod producer;
mod resolver;
mod retries;
mod sender_task;
mod tail;
mod topic_tail;
mod topics;
mod view;

pub(crate) use coordinator::CoordinatorClient;
pub use options::{ClusterOptions, ProducerOptions, Resume};
pub use pipeline::Delivered;
pub use producer::{Delivery, Producer};
pub(crate) use retries::{BACKOFF_MIN, next_backoff};
pub use tail::ClusterTail;
pub(crate) use topic_tail::TailItem;
pub use topic_tail::{TailError, TopicTail};

use crate::bookmarks::Bookmarks;
use crate::client::{Client, Fetch, Page, Start};
use crate::conditions::Conditions;
use crate::error::{Error, Outcome};
use crate::produced::Produced;
use crate::target::Target;
use resolver::{ChosenNode, Resolver};
use retries::CallRetries;
use seedlog_api::v1::{GetServersResponse, Record, SearchRequest, SearchResponse};
use seedlog_runtime::clock;
use seedlog_runtime::rpc::BadAddress;
use seedlog_trace::Context;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// [`Cluster::produce`] keeps the producers of this many topics. Each has a stream, and a node limits their number.
const PRODUCERS_MAX: usize = 512;

/// Which failed attempts of a write may be retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RetryPolicy {
    /// The write is idempotent.
    Always,
    /// Only attempts that certainly wrote nothing.
    IfNotWritten,
}

/// Which node gets the first attempt of a read.
#[derive(Debug, Clone, Copy)]
enum NodePreference {
    Leader,
    Follower,
}

/// A client of a cluster. Clones share the connections.
///
/// Every node accepts every call. The choice of the node only affects the speed.
#[derive(Debug, Clone)]
pub struct Cluster {
    resolver: Arc<Resolver>,
    options: ClusterOptions,
    /// The span to which the calls belong.
    trace: Option<Context>,
    pub(crate) target: Target,
    /// See [`Cluster::with_bookmarks`].
    bookmarks: Option<Bookmarks>,
    /// The producers behind [`Cluster::produce`], one per topic, each started on first use.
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
        Ok(Cluster {
            resolver,
            options,
            trace: None,
            target: Target::default(),
            bookmarks: None,
            producers: Arc::default(),
        })
    }

    /// The same cluster, whose calls belong to a span of the application: the nodes add their steps to its trace. For
    /// tails and producers see [`Client::in_span`].
    pub fn in_span(&self, span: Option<Context>) -> Cluster {
        Cluster { trace: span, ..self.clone() }
    }

    /// The same client for the topic `name`, without a partition and without a topic id.
    pub fn topic(&self, name: &str) -> Cluster {
        Cluster { target: Target::named(name), ..self.clone() }
    }

    /// The same client for one partition of its topic. Reads and conditions need this if the topic has several.
    pub fn partition(&self, number: u32) -> Cluster {
        Cluster { target: Target { partition: Some(number), ..self.target.clone() }, ..self.clone() }
    }

    /// The same client, whose calls fail with [`ApiError::TopicDeleted`](crate::ApiError::TopicDeleted) once the topic
    /// with this id is deleted, even if a new topic has its name. A node then reads without asking the leader.
    pub fn topic_id(&self, id: u32) -> Cluster {
        Cluster { target: Target { topic_id: Some(id), ..self.target.clone() }, ..self.clone() }
    }

    /// The same client, whose calls stay in one history: they fail with [`Error::is_other_history`] once the cluster
    /// has lost something that an earlier call has seen. This applies to reads, topic descriptions, committed offsets
    /// and atomic batches.
    ///
    /// Tails, consumers and producers of this client share `bookmarks`; otherwise each has its own. The producer of
    /// [`Cluster::produce`] always has its own.
    pub fn with_bookmarks(&self, bookmarks: Bookmarks) -> Cluster {
        Cluster { bookmarks: Some(bookmarks), ..self.clone() }
    }

    /// The client for a new tail or consumer, which always keeps bookmarks.
    fn for_reader(&self) -> Cluster {
        self.with_bookmarks(self.bookmarks.clone().unwrap_or_default())
    }

    /// Waits until the client knows the leader.
    ///
    /// # Errors
    /// If no node has named a leader within `timeout`, or as soon as a node refuses the login.
    pub async fn ready(&self, timeout: Duration) -> Result<(), Error> {
        self.resolver.wait_for_leader(clock::now() + timeout).await
    }

    /// Appends a record, exactly once. Returns when the record is on the disks of a majority.
    ///
    /// Calls from many tasks are fast: all calls of this client and its clones share one [`Producer`] for each topic,
    /// which chooses the partition. If the returned future is dropped, the record may still be appended.
    ///
    /// # Errors
    /// [`Error::outcome`] tells whether the record may be in the log.
    pub async fn produce(&self, record: Record) -> Result<Delivered, Error> {
        let producer = self.shared_producer();
        let trace = self.trace.clone().map(Box::new);
        let delivery = producer.send_in_span(self.target.partition, record, trace).await?;
        delivery.await
    }

    /// The producer of all calls of [`Cluster::produce`] for this topic. A producer ends if its topic is fenced or
    /// deleted, and the next call then needs a new one.
    fn shared_producer(&self) -> Arc<Producer> {
        let topic = Target { partition: None, ..self.target.clone() };
        let mut producers = self.producers.lock().unwrap_or_else(PoisonError::into_inner);
        match producers.get(&topic) {
            Some(running) if !running.has_ended() => return running.clone(),
            // A dropped producer still sends the records that it has.
            None if producers.len() >= PRODUCERS_MAX => drop(producers.pop_last()),
            _ => {}
        }

        let ClusterOptions { call_timeout, attempt_timeout, .. } = self.options;
        let delivery_timeout = if call_timeout.is_zero() { attempt_timeout } else { call_timeout };
        let options = ProducerOptions { delivery_timeout, ..ProducerOptions::default() };
        let producer = Producer::start(self.resolver.clone(), topic.clone(), None, Bookmarks::default(), options);
        let producer = Arc::new(producer);
        producers.insert(topic, producer.clone());
        producer
    }

    /// Appends `records` as one atomic batch. Returns when the records are on the disks of a majority.
    ///
    /// # Errors
    /// [`Error::outcome`] tells whether the records may be in the log. An attempt with an unknown outcome is retried
    /// only with a producer id: see [`Cluster::produce_if`].
    pub async fn produce_batch(&self, records: Vec<Record>) -> Result<Produced, Error> {
        self.produce_if(records, &Conditions::default()).await
    }

    /// Like [`Cluster::produce_batch`], but appends only if the conditions hold. With a producer id the client retries
    /// the request until there is a response, because the log appends it only once.
    ///
    /// # Errors
    /// Those of [`Cluster::produce_batch`], and one for each condition.
    pub async fn produce_if(&self, records: Vec<Record>, conditions: &Conditions) -> Result<Produced, Error> {
        let records = &records;
        let call = |client: Client| async move { client.produce_if(records.clone(), conditions).await };
        let retry = if conditions.producer.is_some() { RetryPolicy::Always } else { RetryPolicy::IfNotWritten };
        self.write(call, retry).await
    }

    /// Calls the leader, and retries after transient errors as far as `retry` allows.
    async fn write<T, F>(&self, call: impl Fn(Client) -> F, retry: RetryPolicy) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut retries = CallRetries::new(self.options.call_timeout);
        loop {
            let picked =
                self.resolver.pick_for_write(retries.deadline).await.map_err(|error| retries.final_error(error))?;
            let attempt = Box::pin(call(self.configure_client(picked.client)));
            let error = match retries.with_timeout(attempt).await {
                Ok(response) => {
                    self.resolver.note_success(&picked.address);
                    return Ok(response);
                }
                Err(error) => error,
            };

            if !error.is_transient() {
                return Err(retries.final_error(error));
            }
            self.resolver.note_failure(&picked.address);

            let is_unknown = error.outcome() == Outcome::Unknown;
            retries.maybe_written |= is_unknown;
            let may_retry = retry == RetryPolicy::Always || !is_unknown;
            if !may_retry || !retries.wait_for_retry(&self.resolver).await {
                return Err(retries.final_error(error));
            }
        }
    }

    /// Reads the record at `offset`.
    ///
    /// # Errors
    /// [`Error::out_of_range`] returns the valid offsets if `offset` is not one of them.
    /// [`ApiError::RecordRemoved`](crate::ApiError::RecordRemoved) if the record was aborted or compacted away.
    pub async fn consume(&self, offset: u64) -> Result<Record, Error> {
        self.read(|client| async move { client.consume(offset).await }).await
    }

    /// Reads one or more records.
    ///
    /// # Errors
    /// [`Error::out_of_range`] if there is no record within `fetch.wait`.
    pub async fn fetch(&self, fetch: Fetch) -> Result<Vec<Record>, Error> {
        self.call_idempotent(|client| async move { client.fetch(fetch).await }, fetch.wait, NodePreference::Follower)
            .await
    }

    /// Like [`Client::fetch_page`], but retries if a node fails.
    pub async fn fetch_page(&self, fetch: Fetch) -> Result<Page, Error> {
        self.call_idempotent(
            |client| async move { client.fetch_page(fetch).await },
            fetch.wait,
            NodePreference::Follower,
        )
        .await
    }

    /// Like [`Client::search`], but retries if a node fails.
    pub async fn search(&self, request: SearchRequest) -> Result<SearchResponse, Error> {
        let request = &request;
        self.read(|client| async move { client.search(request.clone()).await }).await
    }

    /// The offset that the next record will get.
    ///
    /// # Errors
    /// If no node responds.
    pub async fn next_offset(&self) -> Result<u64, Error> {
        Ok(self.offsets().await?.end)
    }

    /// Where a read from [`Start::Latest`] begins: at the next offset, or at that of the oldest open transaction.
    ///
    /// # Errors
    /// If no node responds.
    pub async fn stable_end(&self) -> Result<u64, Error> {
        let fetch = Fetch { start: Start::Latest, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        match self.fetch_page(fetch).await {
            // Records have arrived during the call.
            Ok(page) => Ok(page.records.first().map_or(page.next_offset, |record| record.offset)),
            Err(error) => error.out_of_range().map(|valid| valid.end).ok_or(error),
        }
    }

    /// The offsets of the records that the partition has now, as the leader knows them.
    ///
    /// # Errors
    /// If no node responds.
    pub async fn offsets(&self) -> Result<Range<u64>, Error> {
        // No partition is this long, so the response is an error with the valid offsets.
        match self.consume(u64::MAX).await {
            Ok(_) => Err(Error::BadResponse { what: "a record at an impossible offset" }),
            Err(error) => error.out_of_range().ok_or(error),
        }
    }

    /// Reads one partition from `start` on, and then its new records. Continues if a node fails: see [`ClusterTail`].
    pub fn tail(&self, start: Start) -> ClusterTail {
        ClusterTail::new(self.for_reader(), start)
    }

    /// Like [`Cluster::tail`], for all partitions of the topic: see [`TopicTail`]. `start` applies to each partition.
    pub fn topic_tail(&self, start: Start) -> TopicTail {
        TopicTail::new(self.for_reader(), start)
    }

    /// Creates a producer that appends each record exactly once, many at a time: see [`Producer`].
    pub fn producer(&self, options: ProducerOptions) -> Producer {
        let bookmarks = self.bookmarks.clone().unwrap_or_default();
        Producer::start(self.resolver.clone(), self.target.clone(), self.trace.clone(), bookmarks, options)
    }

    /// The nodes of the cluster, and the non-members that the asked node knows by gossip.
    ///
    /// # Errors
    /// If no node responds.
    pub async fn members(&self) -> Result<GetServersResponse, Error> {
        self.read(|client| async move { client.members().await }).await
    }

    pub(crate) fn id(&self) -> Option<String> {
        self.resolver.cluster_id()
    }

    /// The id of another cluster, if only nodes of other clusters respond at the known addresses.
    pub(crate) fn replaced_by(&self) -> Option<String> {
        self.resolver.replaced_by()
    }

    /// Gives the client of a node the span, the target and the bookmarks of this client.
    fn configure_client(&self, client: Client) -> Client {
        client.in_span(self.trace.clone()).with_target(self.target.clone()).with_bookmarks(self.bookmarks.clone())
    }

    /// Makes a single attempt, preferably at the leader.
    pub(crate) async fn write_once<T, F>(&self, call: impl FnOnce(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let ChosenNode { address, client } =
            self.resolver.pick_for_write(clock::now() + self.options.call_timeout).await?;
        let result = call(self.configure_client(client)).await;
        self.resolver.note_result(&address, result)
    }

    pub(crate) async fn read<T, F>(&self, call: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.call_idempotent(call, Duration::ZERO, NodePreference::Follower).await
    }

    async fn read_at_leader<T, F>(&self, call: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.call_idempotent(call, Duration::ZERO, NodePreference::Leader).await
    }

    /// Makes an idempotent call, and retries after transient errors. `wait` extends the call timeout.
    async fn call_idempotent<T, F>(
        &self,
        call: impl Fn(Client) -> F,
        wait: Duration,
        prefer: NodePreference,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        // If all attempts fail, an earlier "not ready" with its reason is more useful than a final connection error.
        let mut not_ready = None;
        let timeout = self.options.call_timeout;
        let mut retries = CallRetries::new(if timeout.is_zero() { timeout } else { timeout + wait });
        loop {
            let picked = match prefer {
                NodePreference::Leader => self.resolver.pick_for_write(retries.deadline).await?,
                NodePreference::Follower => self.resolver.pick_for_read(retries.deadline).await?,
            };
            let attempt = Box::pin(call(self.configure_client(picked.client)));
            let error = match retries.with_timeout(attempt).await {
                Ok(response) => {
                    self.resolver.note_success(&picked.address);
                    return Ok(response);
                }
                Err(error) => error,
            };

            if !error.is_transient() {
                return Err(error);
            }
            self.resolver.note_failure(&picked.address);

            if !retries.wait_for_retry(&self.resolver).await {
                return match error {
                    Error::Server(_) => Err(error),
                    _ => Err(not_ready.unwrap_or(error)),
                };
            }
            if matches!(error, Error::Server(seedlog_api::ApiError::NotReady { .. })) {
                not_ready = Some(error);
            }
        }
    }
}
