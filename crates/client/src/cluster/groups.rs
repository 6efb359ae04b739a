//! The consumer group calls of [`Client`], with failover between nodes.

use super::{Cluster, RetryPolicy};
use crate::client::Client;
use crate::consumer::{Consumer, ConsumerOptions};
use crate::error::Error;
use seedlog_api::v1::{CommitOffsetsRequest, Group, GroupTopic, PartitionOffset};

impl Cluster {
    /// Joins `group`, whose members share the partitions of the topic: see [`Consumer`].
    ///
    /// # Errors
    /// If the topic does not exist, if the caller may not use topic or group, or if no node responds.
    pub async fn consumer(&self, group: &str, options: ConsumerOptions) -> Result<Consumer, Error> {
        let reader = self.for_reader();
        let topic = reader.committed(group).await?;
        Ok(Consumer::start(reader, group, &topic, options))
    }

    /// Like [`Client::committed`], but retries if a node fails.
    pub async fn committed(&self, group: &str) -> Result<GroupTopic, Error> {
        self.read_at_leader(|client: Client| async move { client.committed(group).await }).await
    }

    /// Like [`Client::commit`], but retries if a node fails.
    pub async fn commit(&self, group: &str, offsets: Vec<PartitionOffset>) -> Result<(), Error> {
        let offsets = &offsets;
        self.write(|client: Client| async move { client.commit(group, offsets.clone()).await }, RetryPolicy::Always)
            .await
    }

    /// Like [`Client::commit_offsets`], but retries if a node fails.
    pub async fn commit_offsets(&self, request: CommitOffsetsRequest) -> Result<(), Error> {
        let request = &request;
        self.write(|client: Client| async move { client.commit_offsets(request.clone()).await }, RetryPolicy::Always)
            .await
    }

    /// Like [`Client::list_groups`], but retries if a node fails.
    pub async fn list_groups(&self) -> Result<Vec<Group>, Error> {
        self.read(|client: Client| async move { client.list_groups().await }).await
    }

    /// Like [`Client::describe_group`], but retries if a node fails.
    pub async fn describe_group(&self, group: &str) -> Result<Group, Error> {
        self.read(|client: Client| async move { client.describe_group(group).await }).await
    }

    /// Like [`Client::delete_group`]. An attempt with an unknown outcome is not retried.
    pub async fn delete_group(&self, group: &str, topic: Option<&str>) -> Result<(), Error> {
        self.write(|client: Client| async move { client.delete_group(group, topic).await }, RetryPolicy::IfNotWritten)
            .await
    }
}
