//! The topic and producer calls of [`Client`], with failover between nodes.

use super::{Cluster, RetryPolicy};
use crate::client::Client;
use crate::error::Error;
use seedlog_api::v1::{DescribeTopicResponse, ListTopicsResponse, Topic, TopicChange};

impl Cluster {
    /// Like [`Client::list_topics`], but retries if a node fails.
    pub async fn list_topics(&self) -> Result<ListTopicsResponse, Error> {
        self.read(|client: Client| async move { client.list_topics().await }).await
    }

    /// Like [`Client::info`], but retries if a node fails.
    pub async fn info(&self) -> Result<Topic, Error> {
        self.read(|client: Client| async move { client.info().await }).await
    }

    /// Like [`Client::describe`], but retries if a node fails.
    pub async fn describe(&self) -> Result<DescribeTopicResponse, Error> {
        self.read(|client: Client| async move { client.describe().await }).await
    }

    /// Like [`Client::describe_for_produce`], but retries if a node fails.
    pub async fn describe_for_produce(&self, producer_id: Option<u64>) -> Result<DescribeTopicResponse, Error> {
        let call = |client: Client| async move { client.describe_for_produce(producer_id).await };
        self.read_at_leader(call).await
    }

    /// Like [`Client::register_producer`], but retries if a node fails.
    pub async fn register_producer(&self) -> Result<u64, Error> {
        self.read(|client: Client| async move { client.register_producer().await }).await
    }

    /// Like [`Client::create_topic`]. An attempt with an unknown outcome is not retried.
    pub async fn create_topic(&self, settings: TopicChange) -> Result<Topic, Error> {
        let settings = &settings;
        self.write(
            |client: Client| async move { client.create_topic(settings.clone()).await },
            RetryPolicy::IfNotWritten,
        )
        .await
    }

    /// Like [`Client::set_topic`]. An attempt with an unknown outcome is not retried.
    pub async fn set_topic(&self, change: TopicChange) -> Result<Topic, Error> {
        let change = &change;
        self.write(|client: Client| async move { client.set_topic(change.clone()).await }, RetryPolicy::IfNotWritten)
            .await
    }

    /// Like [`Client::delete_topic`]. An attempt with an unknown outcome is not retried.
    pub async fn delete_topic(&self) -> Result<Topic, Error> {
        self.write(|client: Client| async move { client.delete_topic().await }, RetryPolicy::IfNotWritten).await
    }

    /// Like [`Client::trim`]. An attempt with an unknown outcome is not retried.
    pub async fn trim(&self, first_offset: u64) -> Result<u64, Error> {
        self.write(|client: Client| async move { client.trim(first_offset).await }, RetryPolicy::IfNotWritten).await
    }

    /// Like [`Client::continue_at`]. An attempt with an unknown outcome is not retried.
    pub async fn continue_at(
        &self,
        offset: u64,
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
        mirror_claim: u32,
        source_clean_end: Option<u64>,
    ) -> Result<(), Error> {
        let call = |client: Client| async move {
            client.continue_at(offset, expected_offset, fencing_token, mirror_claim, source_clean_end).await
        };
        self.write(call, RetryPolicy::IfNotWritten).await
    }
}
