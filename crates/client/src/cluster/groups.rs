//! The calls of [`Client`] for consumer groups, at a node that answers.

use super::Cluster;
use super::last_read::LastRead;
use crate::client::{Client, Start};
use crate::consumer::{Consumer, ConsumerOptions, Seen};
use crate::error::Error;
use seedlog_api::v1::{CommitOffsetsRequest, Group, GroupTopic, PartitionOffset, Record};
use std::time::Duration;

impl Cluster {
    /// Checks that the topic still has a record that was read earlier. A tail does this by itself; a reader that goes on
    /// with another tail needs this call. A trimmed record cannot be compared, and passes.
    ///
    /// # Errors
    /// [`Error::OtherHistory`] if the cluster's data has gone back to a copy without this record, and those of a read.
    pub async fn check_history(&self, read: &Record) -> Result<(), Error> {
        let check = |client| async move { LastRead::of(read).check(&client).await };
        self.partition(read.partition).read(check).await.map(drop)
    }

    /// [`Seen::check`] at any node, for a member that joins again.
    pub(crate) async fn check_seen(&self, seen: &Seen) -> Result<(), Error> {
        if seen.is_empty() {
            return Ok(());
        }
        self.read(|client| async move { seen.check(&client).await }).await
    }

    /// The topic's newest record and its partition. A history with this record has all records before it.
    pub(crate) async fn newest_record(&self) -> Result<Option<(u32, LastRead)>, Error> {
        let ends = (0..).zip(self.info().await?.partitions).filter(|(_, end)| end.next_offset > 0);
        let Some((partition, end)) = ends.max_by_key(|(_, end)| end.last_time_ms) else { return Ok(None) };
        let read = |client| async move { LastRead::check_or_find(None, Start::Offset(end.next_offset), &client).await };
        Ok(self.partition(partition).ask(read, Duration::ZERO, false).await?.0.map(|last| (partition, last)))
    }

    /// As [`Cluster::commit_offsets`], if the topic still has the records of `seen`. Each try checks again.
    pub(crate) async fn commit_after(&self, seen: &Seen, request: CommitOffsetsRequest) -> Result<(), Error> {
        let request = &request;
        let commit = |client: Client| async move {
            seen.check(&client).await?;
            client.commit_offsets(request.clone()).await
        };
        self.write(commit, true).await
    }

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
