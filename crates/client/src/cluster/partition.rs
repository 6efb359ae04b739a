//! [`PartitionClient`]: the calls for one partition of a topic.

use super::call::CallKind;
use super::{ClusterTail, Delivered, Producer, ProducerOptions, TopicClient};
use crate::client::Client;
use crate::conditions::Conditions;
use crate::error::Error;
use crate::fetch::{Fetch, Page, Start};
use crate::produced::Produced;
use crate::tail::FetchedBatches;
use seedlog_api::ApiError;
use seedlog_api::v1::Record;
use std::ops::Range;
use std::time::Duration;

/// A handle for one partition, from [`TopicClient::partition`]. Its calls are retried as those of the
/// [`Cluster`](super::Cluster) are.
#[derive(Debug, Clone)]
pub struct PartitionClient {
    /// Its target names the partition, unless that is the only one.
    pub(super) topic: TopicClient,
}

impl PartitionClient {
    /// [`TopicClient::produce`] for this partition.
    pub async fn produce(&self, record: Record) -> Result<Delivered, Error> {
        self.topic.produce(record).await
    }

    /// [`TopicClient::produce_batch`] for this partition.
    pub async fn produce_batch(&self, records: Vec<Record>) -> Result<Produced, Error> {
        self.produce_if(records, &Conditions::default()).await
    }

    /// Appends `records` as one atomic batch if the conditions hold. With a producer id, the client retries the request
    /// until there is a response, because the log appends it only once.
    ///
    /// # Errors
    /// Those of [`TopicClient::produce_batch`], and one for each condition.
    pub async fn produce_if(&self, records: Vec<Record>, conditions: &Conditions) -> Result<Produced, Error> {
        let records = &records;
        let kind = if conditions.producer.is_some() { CallKind::IdempotentWrite } else { CallKind::Write };
        self.topic.call(kind, |client| async move { client.produce_if(records.clone(), conditions).await }).await
    }

    /// [`TopicClient::producer`] for this partition.
    pub fn producer(&self, options: ProducerOptions) -> Producer {
        self.topic.producer(options)
    }

    /// Runs `attempt` once with a client of this partition, preferably at the leader. This is for writers that retry
    /// by themselves.
    pub async fn write_once<T, F>(&self, attempt: impl FnOnce(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.topic.cluster.write_once(&self.topic.target, attempt).await
    }

    /// Reads the record at `offset`.
    ///
    /// # Errors
    /// [`Error::out_of_range`] returns the valid offsets if `offset` is not one of them.
    /// [`ApiError::RecordRemoved`](crate::ApiError::RecordRemoved) if the record was aborted or compacted away.
    pub async fn consume(&self, offset: u64) -> Result<Record, Error> {
        self.topic.call(CallKind::READ, |client| async move { client.consume(offset).await }).await
    }

    /// Reads one or more records.
    ///
    /// # Errors
    /// [`Error::out_of_range`] if there is no record within `fetch.wait`.
    pub async fn fetch(&self, fetch: Fetch) -> Result<Vec<Record>, Error> {
        self.topic.call(CallKind::Read { wait: fetch.wait }, |client| async move { client.fetch(fetch).await }).await
    }

    /// Makes only one read, which may find only a gap.
    pub async fn fetch_page(&self, fetch: Fetch) -> Result<Page, Error> {
        self.topic
            .call(CallKind::Read { wait: fetch.wait }, |client| async move { client.fetch_page(fetch).await })
            .await
    }

    /// As [`PartitionClient::fetch_page`], but returns whole batches as the log stores them. Reads only from a node
    /// that has compacted the partition up to `clean_end_min`.
    pub async fn fetch_batches(&self, fetch: Fetch, clean_end_min: u64) -> Result<FetchedBatches, Error> {
        let attempt = |client: Client| async move {
            let fetched = client.fetch_batches(fetch).await?;
            if fetched.clean_end < clean_end_min {
                let what = format!("it has compacted up to offset {}, expected {clean_end_min}", fetched.clean_end);
                return Err(Error::Server(ApiError::NotReady { what }));
            }
            Ok(fetched)
        };
        self.topic.call(CallKind::Read { wait: fetch.wait }, attempt).await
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

    /// Reads from `start` on, and then the new records. Continues if a node fails: see [`ClusterTail`].
    pub fn tail(&self, start: Start) -> ClusterTail {
        ClusterTail::new(self.topic.for_reader().only_partition(), start)
    }

    /// Deletes the records before `first_offset`, and returns the new first offset. An attempt with an unknown outcome
    /// is not retried.
    pub async fn trim(&self, first_offset: u64) -> Result<u64, Error> {
        self.topic.call(CallKind::Write, |client| async move { client.trim(first_offset).await }).await
    }

    /// Moves the end of a mirrored partition forward: see [`Client::continue_at`]. An attempt with an unknown outcome
    /// is not retried.
    pub async fn continue_at(
        &self,
        offset: u64,
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
        mirror_claim: u32,
        source_clean_end: Option<u64>,
    ) -> Result<(), Error> {
        let attempt = |client: Client| async move {
            client.continue_at(offset, expected_offset, fencing_token, mirror_claim, source_clean_end).await
        };
        self.topic.call(CallKind::Write, attempt).await
    }
}
