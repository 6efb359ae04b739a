//! The calls of [`Client`] for consumer groups, at a node that answers.

use super::Cluster;
use crate::client::Client;
use crate::consumer::{Consumer, ConsumerOptions};
use crate::error::Error;
use seedlog_api::v1::{CommitOffsetsRequest, Group, GroupTopic, PartitionOffset};
use std::time::Duration;

impl Cluster {
    /// Joins `group`, whose members share the partitions of the topic: see [`Consumer`].
    ///
    /// # Errors
    /// If the topic does not exist, if the caller may not use topic or group, or if no node answers.
    pub async fn consumer(&self, group: &str, options: ConsumerOptions) -> Result<Consumer, Error> {
        Ok(Consumer::start(self.clone(), group, &self.committed(group).await?, options))
    }

    /// Like [`Client::committed`], with further tries after a failure of a node.
    pub async fn committed(&self, group: &str) -> Result<GroupTopic, Error> {
        self.ask(|client: Client| async move { client.committed(group).await }, Duration::ZERO, true).await
    }

    /// Like [`Client::commit`], with further tries after a failure of a node.
    pub async fn commit(&self, group: &str, offsets: Vec<PartitionOffset>) -> Result<(), Error> {
        let offsets = &offsets;
        self.write(|client: Client| async move { client.commit(group, offsets.clone()).await }, true).await
    }

    /// Like [`Client::commit_offsets`], with further tries after a failure of a node.
    pub async fn commit_offsets(&self, request: CommitOffsetsRequest) -> Result<(), Error> {
        let request = &request;
        self.write(|client: Client| async move { client.commit_offsets(request.clone()).await }, true).await
    }

    /// Like [`Client::list_groups`], with further tries after a failure of a node.
    pub async fn list_groups(&self) -> Result<Vec<Group>, Error> {
        self.read(|client: Client| async move { client.list_groups().await }).await
    }

    /// Like [`Client::describe_group`], with further tries after a failure of a node.
    pub async fn describe_group(&self, group: &str) -> Result<Group, Error> {
        self.read(|client: Client| async move { client.describe_group(group).await }).await
    }

    /// Like [`Client::delete_group`]. A try with an unknown outcome is not repeated.
    pub async fn delete_group(&self, group: &str, topic: Option<&str>) -> Result<(), Error> {
        self.write(|client: Client| async move { client.delete_group(group, topic).await }, false).await
    }
}
