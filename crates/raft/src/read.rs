//! Reads records. A committed record never changes, so each node serves the records that it has applied. Only a read at
//! or after the end of the applied log asks the leader first.

use crate::error::ReadError;
use crate::leader::{Leading, hint};
use crate::node::Node;
use crate::partition::Partition;
use crate::peer::status_reason;
use crate::stop::StopReason;
use crate::storage::applied::Applied;
use crate::types::LogId;
use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use seedlog_log::{self as log, EntryId, PartitionState, Reader, StoredBatch};
use seedlog_runtime::{clock, select};
use std::ops::Range;

impl Partition {
    /// Returns the whole batches that have the next `records_max` records from `from_offset` on, but about `bytes_max`
    /// bytes at most. The first batch is returned even if it is larger.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if the leader has confirmed that the log has no such record.
    pub async fn read(
        &self,
        from_offset: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let mut applied = self.applied()?;
        if from_offset >= applied.0.next_offset {
            applied = self.confirmed().await?;
        }
        let (PartitionState { id, first_offset, next_offset, .. }, last) = applied;
        if !(first_offset..next_offset).contains(&from_offset) {
            return Err(ReadError::OutOfRange { asked: from_offset, first: first_offset, next: next_offset });
        }
        self.node.durable(last).await?;
        let end_offset = next_offset.min(from_offset.saturating_add(records_max.max(1) as u64));
        let read = move |reader: &Reader| reader.batches(id, from_offset, end_offset, bytes_max);
        match self.read_with(read).await {
            // A trim removed the records after the check above.
            Err(ReadError::Log(log::ReadError::Trimmed { .. } | log::ReadError::Purged { .. })) => {
                let PartitionState { first_offset, next_offset, .. } = self.applied()?.0;
                let kept = self.node.log_store().reader().first_offset_kept(self.id);
                if first_offset.max(kept) <= from_offset {
                    // The log begins after the deletion of the topic, which this node has not applied yet.
                    return Err(ReadError::Deleted);
                }
                let (first, next) = (first_offset.max(kept), next_offset.max(kept));
                Err(ReadError::OutOfRange { asked: from_offset, first, next })
            }
            records => records,
        }
    }

    /// Reads the log. If the read meets damage, waits for the live repair for up to `leader_wait_max`, and reads again.
    async fn read_with<T, F>(&self, read: F) -> Result<T, ReadError>
    where
        T: Send + 'static,
        F: Fn(&Reader) -> Result<T, log::ReadError> + Clone + Send + 'static,
    {
        let deadline = clock::now() + self.node.config().leader_wait_max;
        let mut repairs = 0;
        loop {
            let (reader, read) = (self.node.log_store().reader().clone(), read.clone());
            let error = match self.node.read_disk(move || read(&reader)).await {
                Ok(found) => return Ok(found),
                Err(error) => error,
            };
            if error.index_at().is_none() {
                return Err(error.into());
            }
            select! {
                reason = self.node.stopped() => return Err(ReadError::Stopped(reason)),
                again = self.node.log_store().wait_for_repair(&error, &mut repairs) => if again.is_err() {
                    return Err(error.into());
                },
                () = clock::sleep_until(deadline) => return Err(ReadError::BeingRepaired(error)),
            }
        }
    }

    /// Returns when the record at `offset` is applied here, the topic is deleted, or the node stops.
    pub async fn wait_for(&self, offset: u64) {
        self.wait_until(|partition| partition.next_offset > offset).await;
    }

    /// The first offset that this node can read, and the offset after the last one. Both are 0 if the topic was
    /// deleted.
    pub fn range(&self) -> (u64, u64) {
        self.local_range().unwrap_or_default()
    }

    /// As [`Partition::range`].
    ///
    /// # Errors
    /// If the topic was deleted.
    pub fn local_range(&self) -> Result<(u64, u64), ReadError> {
        let (applied, _) = self.applied()?;
        // The state of an installed snapshot is older than the trim that caused the snapshot. So its `first_offset` can
        // lie before the first record on the disk.
        let kept = self.node.log_store().reader().first_offset_kept(self.id);
        Ok((applied.first_offset.max(kept.min(applied.next_offset)), applied.next_offset))
    }

    /// As [`Partition::range`], but confirmed by the leader: it includes all records that were acknowledged before this
    /// call.
    ///
    /// # Errors
    /// If there is no leader, or no majority answers the leader.
    pub async fn confirmed_range(&self) -> Result<(u64, u64), ReadError> {
        let (applied, _) = self.confirmed().await?;
        Ok((applied.first_offset, applied.next_offset))
    }

    /// The offsets from the first record appended at or after `time_ms` (milliseconds since 1970) to the end of the
    /// log. The range is empty if there is no such record. It includes all records that were acknowledged before this
    /// call.
    ///
    /// # Errors
    /// As [`Partition::read`].
    pub async fn offsets_since(&self, time_ms: u64) -> Result<Range<u64>, ReadError> {
        let (PartitionState { id, first_offset, next_offset, .. }, last) = self.confirmed().await?;
        self.node.durable(last).await?;
        let found = self.read_with(move |reader| reader.offset_at(id, first_offset..next_offset, time_ms)).await?;
        Ok(found..next_offset)
    }

    /// The offsets to search for the first record whose own timestamp is at least `timestamp_ms`. The range is empty if
    /// this node has applied no such record.
    ///
    /// # Errors
    /// As [`Partition::read`].
    pub async fn offsets_to_search(&self, timestamp_ms: u64) -> Result<Range<u64>, ReadError> {
        let (PartitionState { id, first_offset, next_offset, timestamp_ms_max, .. }, last) = self.applied()?;
        let Some(last) = last.filter(|_| timestamp_ms <= timestamp_ms_max) else { return Ok(next_offset..next_offset) };
        let point = self.read_with(move |reader| reader.timestamp_point(id, last.index, timestamp_ms)).await?;
        Ok(point.max(first_offset)..next_offset)
    }

    /// As [`Partition::wait_for`], and the last record must also have an append time of at least `time_ms`.
    pub async fn wait_for_time(&self, offset: u64, time_ms: u64) {
        self.wait_until(|partition| partition.next_offset > offset && partition.last_time_ms >= time_ms).await;
    }

    /// As [`Partition::applied`], with all entries that were committed before this call.
    async fn confirmed(&self) -> Result<(PartitionState, Option<EntryId>), ReadError> {
        self.node.linearize().await?;
        self.applied()
    }
}

impl Node {
    /// Returns when this node's disk has all entries up to `last`. An entry can be committed and applied before that,
    /// if a majority of other nodes has synced it.
    ///
    /// # Errors
    /// If the disk needs longer than `leader_wait_max`, or the node stops.
    pub(crate) async fn durable(&self, last: Option<EntryId>) -> Result<(), ReadError> {
        let Some(last) = last else { return Ok(()) };
        select! {
            () = self.log_store().durable(last.index) => Ok(()),
            reason = self.stopped() => Err(ReadError::Stopped(reason)),
            () = clock::sleep(self.config().leader_wait_max) => {
                Err(ReadError::NoQuorum { reason: format!("this node's disk did not finish writing entry {last} in time") })
            }
        }
    }

    /// Returns the applied state when it includes all entries that were committed before this call.
    pub(crate) async fn linearize(&self) -> Result<Applied, ReadError> {
        let deadline = clock::now() + self.config().leader_wait_max;
        let mut tried = None;
        let read = loop {
            if let Some(reason) = self.stop_reason() {
                return Err(ReadError::Stopped(reason));
            }
            let leading = self.next_leader(tried.as_ref(), deadline).await;
            let read = match &leading {
                Leading::ThisNode => self.read_log_id_here().await,
                Leading::OtherNode(leader) => {
                    let read = self.peers().read_index(leader).await;
                    read.map_err(|status| ReadError::NoQuorum { reason: status_reason(&status) })
                }
                Leading::Unknown => Err(ReadError::NotLeader { leader: None }),
            };
            match read {
                Ok(read) => break read,
                Err(ReadError::NotLeader { .. } | ReadError::NoQuorum { .. }) if clock::now() < deadline => {
                    tried = Some(leading);
                }
                Err(error) => return Err(error),
            }
        };
        let index = read.index;
        select! {
            applied = self.progress().wait_for(|applied| applied.last.is_some_and(|last| last.index >= index)) => {
                Ok(applied)
            }
            reason = self.stopped() => Err(ReadError::Stopped(reason)),
            // From then on, this node receives no entries.
            () = self.clone().peer_streams_ended() => Err(ReadError::Stopped(StopReason::Shutdown)),
            () = clock::sleep_until(deadline) => {
                Err(ReadError::NoQuorum { reason: format!("this node did not receive entry {index} in time") })
            }
        }
    }

    /// Asks a majority of the voters whether this node still leads. A lease would not do, because clocks drift.
    pub(crate) async fn read_log_id_here(&self) -> Result<LogId, ReadError> {
        let longest = self.config().patience();
        let read = select! {
            reason = self.stopped() => return Err(ReadError::Stopped(reason)),
            read = clock::timeout(longest, self.raft().get_read_log_id(ReadPolicy::ReadIndex)) => read,
        };
        match read {
            Ok(Ok((read, _))) => Ok(*read.log_id()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                Err(ReadError::NotLeader { leader: hint(forward) })
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(missing)))) => {
                Err(ReadError::NoQuorum { reason: missing.to_string() })
            }
            Ok(Err(RaftError::Fatal(fatal))) => Err(ReadError::Stopped(self.stopped_by(&fatal))),
            Err(late) => Err(ReadError::NoQuorum { reason: late.to_string() }),
        }
    }
}
