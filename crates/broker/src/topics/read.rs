//! Reads records. A committed record can only be deleted, so each node serves the records that it has applied. Only a read at
//! or after the end of the applied log asks the leader first.

use crate::topics::partition::Partition;
use seedlog_log::{self as log, Reader, StoredBatch, Stretch};
use seedlog_raft::ReadError;
use seedlog_runtime::{buggify, clock};
use seedlog_state::cleaner::Location;
use seedlog_state::entry::EntryId;
use seedlog_state::topics::{Isolation, PartitionState};
use std::ops::Range;
use std::time::Duration;

/// A partition in the applied state, and where the log has its records.
struct Located {
    partition: PartitionState,
    location: Location,
    /// The last applied entry.
    last: Option<EntryId>,
}

/// The result of [`Partition::read`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    /// Each has a record. Empty if the read has found only a gap.
    pub batches: Vec<StoredBatch>,
    /// Where the next read continues. It is greater than the offset of this one.
    pub next_offset: u64,
    /// The partition in the state that was read.
    pub partition: PartitionState,
}

impl Partition {
    /// Returns the whole batches that have the next `records_max` records from `from_offset` on, but about `bytes_max`
    /// bytes at most. The first batch is returned even if it is larger.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if the leader has confirmed that the log has no such record. An offset that an open
    /// transaction holds back counts as the end of the partition.
    pub async fn read(&self, from_offset: u64, records_max: usize, bytes_max: usize) -> Result<Read, ReadError> {
        if from_offset >= self.readable_offsets()?.end || self.may_have_deleted_values() {
            self.node.linearize().await?;
        }
        let plan = |partition: &PartitionState, location: Location| {
            let first = partition.first_offset;
            let end = partition.readable_end(self.isolation);
            if !(first..end).contains(&from_offset) {
                let next = from_offset.clamp(end, partition.next_offset);
                return Err(ReadError::OutOfRange { asked: from_offset, first, next });
            }

            let partition = *partition;
            Ok(move |reader: &Reader| {
                let found = reader.read(&location, from_offset..end, records_max, bytes_max)?;
                Ok(Read { batches: found.list, next_offset: found.next_offset, partition })
            })
        };
        self.read_located(plan).await
    }

    /// A node that has been away may hold a value whose tombstone the others have already removed. A consumer that read
    /// this value would never learn of its deletion.
    fn may_have_deleted_values(&self) -> bool {
        let is_compacted = self.write_limits().requires_key;
        is_compacted && !self.node.monitor().is_ready()
    }

    /// Makes the read that `plan` returns for the applied state.
    ///
    /// The segment of a record can be gone although this state has the record. A purge may have run since. Or the log
    /// begins at a checkpoint from before a restart or from the leader, and this node has not yet applied the trims and
    /// relocations that made this purge possible. So only a state that the leader confirms can say where a record is.
    async fn read_located<T, F>(
        &self,
        plan: impl Fn(&PartitionState, Location) -> Result<F, ReadError>,
    ) -> Result<T, ReadError>
    where
        T: Send + 'static,
        F: Fn(&Reader) -> Result<T, log::ReadError> + Clone + Send + 'static,
    {
        let mut now = self.located()?;
        let mut is_confirmed = false;
        loop {
            let Located { partition, location, last } = now;
            let read = plan(&partition, location.clone())?;
            self.node.durable(last).await?;
            if buggify!("late_read") {
                clock::sleep(Duration::from_millis(300)).await;
            }

            let gone = match self.node.read_log(read).await {
                Err(ReadError::Log(gone @ (log::ReadError::Trimmed { .. } | log::ReadError::Purged { .. }))) => gone,
                found => return found,
            };
            now = self.located()?;
            let has_moved = now.partition.first_offset != partition.first_offset || now.location != location;
            if !has_moved && is_confirmed {
                return Err(gone.into());
            }
            is_confirmed = !has_moved;
            if is_confirmed {
                self.node.linearize().await?;
                now = self.located()?;
            }
        }
    }

    /// As [`Partition::state`], with the location of the records.
    fn located(&self) -> Result<Located, ReadError> {
        let applied = self.node.applied();
        let topics = &applied.state.topics;
        let partition = *topics.partition(self.id).ok_or(ReadError::Deleted)?;
        let location = match self.isolation {
            Isolation::Committed => topics.location(self.id),
            Isolation::Uncommitted => topics.location(self.id).with_aborted(),
        };
        Ok(Located { partition, location, last: applied.last })
    }

    /// Returns when this node can read at `offset`, the topic is deleted, or the node stops.
    pub async fn wait_for(&self, offset: u64) {
        self.wait_until(|partition| partition.readable_end(self.isolation) > offset).await;
    }

    /// The offsets at which this node can read now. For committed records, they end at the stable end.
    ///
    /// # Errors
    /// If the topic was deleted.
    pub fn readable_offsets(&self) -> Result<Range<u64>, ReadError> {
        let applied = self.state()?;
        Ok(applied.first_offset..applied.readable_end(self.isolation))
    }

    /// The first offset in the applied state of this node, and the offset after the last one. Both are 0 if the topic
    /// was deleted.
    pub fn range(&self) -> (u64, u64) {
        self.local_range().unwrap_or_default()
    }

    /// As [`Partition::range`].
    ///
    /// # Errors
    /// If the topic was deleted.
    pub fn local_range(&self) -> Result<(u64, u64), ReadError> {
        let applied = self.state()?;
        Ok((applied.first_offset, applied.next_offset))
    }

    /// As [`Partition::range`], but confirmed by the leader: it includes all records that were acknowledged before this
    /// call.
    ///
    /// # Errors
    /// If there is no leader, or no majority responds to the leader.
    pub async fn confirmed_range(&self) -> Result<(u64, u64), ReadError> {
        self.node.linearize().await?;
        self.local_range()
    }

    /// The offset of the first record appended at or after `time_ms` (milliseconds since 1970), or the end of the
    /// partition in the applied state of this node.
    ///
    /// # Errors
    /// As [`Partition::read`].
    pub async fn first_appended_since(&self, time_ms: u64) -> Result<u64, ReadError> {
        let plan = |partition: &PartitionState, location: Location| {
            let PartitionState { first_offset, next_offset, .. } = *partition;
            Ok(move |reader: &Reader| reader.offset_at(location.clone(), first_offset..next_offset, time_ms))
        };
        self.read_located(plan).await
    }

    /// The first `count_max` stretches from `from_offset` on that can have a record whose own timestamp is at least
    /// `timestamp_ms`, in the applied state of this node.
    ///
    /// # Errors
    /// As [`Partition::read`].
    pub async fn stretches(
        &self,
        from_offset: u64,
        timestamp_ms: u64,
        count_max: usize,
    ) -> Result<Vec<Stretch>, ReadError> {
        let Located { partition, location, last } = self.located()?;
        let Some(last) = last else { return Ok(Vec::new()) };
        if timestamp_ms > partition.timestamp_ms_max {
            return Ok(Vec::new());
        }

        self.node.durable(Some(last)).await?;
        self.node
            .read_log(move |reader| {
                reader.stretches(&partition, &location, last.index, from_offset, timestamp_ms, count_max)
            })
            .await
    }
}
