//! The calls by which a client of several partitions notices another history.

use super::last_read::LastRead;
use super::{Cluster, Retry};
use crate::client::{Client, Start};
use crate::consumer::Seen;
use crate::error::Error;
use futures_util::future::try_join_all;
use seedlog_api::v1::{CommitOffsetsRequest, Partition, Record};

/// The most reads at a time.
const READS_MAX: usize = 16;

impl Cluster {
    /// Checks that the topic still has a record that was read earlier. A tail does this by itself; a reader that continues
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
        self.newest_of(&latest((0..).zip(self.info().await?.partitions))).await
    }

    /// Of these partitions, each with its number and its description, the one with the newest record. `None` if none of
    /// them ever had a record.
    ///
    /// # Errors
    /// If no node answers. The client reads only if several last records have the latest append time.
    pub async fn newest_partition(
        &self,
        partitions: impl Iterator<Item = (u32, Partition)>,
    ) -> Result<Option<(u32, Partition)>, Error> {
        let latest = latest(partitions);
        let newest = if latest.len() > 1 { self.newest_of(&latest).await? } else { None };
        Ok(latest.into_iter().rfind(|(number, _)| newest.is_none_or(|(newest, _)| newest == *number)))
    }

    /// The newest of the last records of these partitions, as far as the client can read them.
    async fn newest_of(&self, partitions: &[(u32, Partition)]) -> Result<Option<(u32, LastRead)>, Error> {
        let mut found = Vec::new();
        for some in partitions.chunks(READS_MAX) {
            let last_of = async |(number, end): (u32, Partition)| {
                let read = |client| async move {
                    LastRead::check_or_find(None, Start::Offset(end.next_offset), &client).await
                };
                self.partition(number).read(read).await.map(|(last, _)| Some(number).zip(last))
            };
            found.extend(try_join_all(some.iter().copied().map(last_of)).await?);
        }
        Ok(found.into_iter().flatten().max_by_key(|(_, last)| last.entry_index))
    }

    /// As [`Cluster::commit_offsets`], if the topic still has the records of `seen`. Each try checks again.
    pub(crate) async fn commit_after(&self, seen: &Seen, request: CommitOffsetsRequest) -> Result<(), Error> {
        let request = &request;
        let commit = |client: Client| async move {
            seen.check(&client).await?;
            client.commit_offsets(request.clone()).await
        };
        self.write(commit, Retry::Always).await
    }
}

/// The partitions whose last record has the latest append time. Append times stand still after a clock was ahead, so
/// these can be all partitions.
fn latest(partitions: impl Iterator<Item = (u32, Partition)>) -> Vec<(u32, Partition)> {
    let mut written: Vec<_> = partitions.filter(|(_, end)| end.next_offset > 0).collect();
    let latest_ms = written.iter().map(|(_, end)| end.last_time_ms).max();
    written.retain(|(_, end)| Some(end.last_time_ms) == latest_ms);
    written
}
