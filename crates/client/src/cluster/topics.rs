//! The calls of [`Client`] for topics and producers, at a node that answers.

use super::Cluster;
use crate::client::Client;
use crate::error::Error;
use seedlog_api::v1::{DescribeTopicResponse, ListTopicsResponse, Topic, TopicChange};
use std::time::Duration;

impl Cluster {
    /// Like [`Client::list_topics`], with further tries after a failure of a node.
    pub async fn list_topics(&self) -> Result<ListTopicsResponse, Error> {
        self.read(|client: Client| async move { client.list_topics().await }).await
    }

    /// Like [`Client::info`], with further tries after a failure of a node.
    pub async fn info(&self) -> Result<Topic, Error> {
        self.read(|client: Client| async move { client.info().await }).await
    }

    /// Like [`Client::describe`], with further tries after a failure of a node.
    pub async fn describe(&self) -> Result<DescribeTopicResponse, Error> {
        self.read(|client: Client| async move { client.describe().await }).await
    }

    /// Like [`Client::describe_for_produce`], with further tries after a failure of a node.
    pub async fn describe_for_produce(&self, producer_id: Option<u64>) -> Result<DescribeTopicResponse, Error> {
        let call = |client: Client| async move { client.describe_for_produce(producer_id).await };
        self.ask(call, Duration::ZERO, true).await
    }

    /// Like [`Client::register_producer`], with further tries after a failure of a node.
    pub async fn register_producer(&self) -> Result<u64, Error> {
        self.read(|client: Client| async move { client.register_producer().await }).await
    }

    /// Like [`Client::create_topic`]. A try with an unknown outcome is not repeated.
    pub async fn create_topic(&self, settings: TopicChange) -> Result<Topic, Error> {
        let settings = &settings;
        self.write(|client: Client| async move { client.create_topic(settings.clone()).await }, false).await
    }

    /// Like [`Client::set_topic`]. A try with an unknown outcome is not repeated.
    pub async fn set_topic(&self, change: TopicChange) -> Result<Topic, Error> {
        let change = &change;
        self.write(|client: Client| async move { client.set_topic(change.clone()).await }, false).await
    }

    /// Like [`Client::delete_topic`]. A try with an unknown outcome is not repeated.
    pub async fn delete_topic(&self) -> Result<Topic, Error> {
        self.write(|client: Client| async move { client.delete_topic().await }, false).await
    }

    /// Like [`Client::trim`]. A try with an unknown outcome is not repeated.
    pub async fn trim(&self, first_offset: u64) -> Result<u64, Error> {
        self.write(|client: Client| async move { client.trim(first_offset).await }, false).await
    }

    /// Like [`Client::continue_at`]. A try with an unknown outcome is not repeated.
    pub async fn continue_at(
        &self,
        offset: u64,
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
    ) -> Result<(), Error> {
        let call = |client: Client| async move { client.continue_at(offset, expected_offset, fencing_token).await };
        self.write(call, false).await
    }
}
