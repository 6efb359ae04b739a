//! Reads records from a partition.
//!
//! A committed record never changes, so any node can serve the records that it has applied. Normally, only a read at or
//! beyond the end of those records has to contact the leader first.

use crate::topics::partition::Partition;
use seedlog_log::{self as log, CandidateRange, Reader, StoredBatch};
use seedlog_raft::ReadError;
use seedlog_runtime::{buggify, clock};
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::entry::EntryId;
use seedlog_state::topics::{Isolation, PartitionState};
use std::ops::Range;
use std::time::Duration;

/// A partition in the applied state, and where the log has its records.
struct LocatedPartition {
    partition: PartitionState,
    location: PartitionLocation,
    /// The last applied entry.
    last: Option<EntryId>,
}

impl LocatedPartition {
    /// Whether records have been trimmed or relocated since the partition had this state and location.
    fn differs_from(&self, partition: &PartitionState, location: &PartitionLocation) -> bool {
        self.partition.first_offset != partition.first_offset || self.location != *location
    }
}

/// The result of [`Partition::read`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRead {
    /// The batches read, each with at least one record. The list is empty if the read found only a gap.
    pub batches: Vec<StoredBatch>,
    /// Where the next read continues. It is greater than the offset of this one.
    pub next_offset: u64,
    /// The partition in the state that was read.
    pub partition: PartitionState,
}

impl Partition {
    /// Reads whole batches from `from_offset` on, until they contain `records_max` records or about `bytes_max` bytes.
    /// The first batch is returned even if it is larger.
    ///
    /// # Errors
    /// [`ReadError::OutOfRange`] if the leader has confirmed that the log has no such record. An offset that an open
    /// transaction holds back counts as the end of the partition.
    pub async fn read(
        &self,
        from_offset: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<PartitionRead, ReadError> {
        if from_offset >= self.readable_offsets()?.end || self.may_have_deleted_values() {
            self.node.linearize().await?;
        }
        let plan = |partition: &PartitionState, location: PartitionLocation| {
            let first = partition.first_offset;
            let end = partition.readable_end(self.isolation);
            if !(first..end).contains(&from_offset) {
                let next = from_offset.clamp(end, partition.next_offset);
                return Err(ReadError::OutOfRange { asked: from_offset, first, next });
            }

            let partition = *partition;
            Ok(move |reader: &Reader| {
                let found = reader.read(&location, from_offset..end, records_max, bytes_max)?;
                Ok(PartitionRead { batches: found.list, next_offset: found.next_offset, partition })
            })
        };
        self.read_located(plan).await
    }

    /// Whether this node must catch up before serving a compacted topic. After an outage, it may hold a value whose
    /// tombstone the other nodes have already removed, and a consumer that read it would never learn of the deletion.
    fn may_have_deleted_values(&self) -> bool {
        let is_compacted = self.write_limits().requires_key;
        is_compacted && !self.node.monitor().is_ready()
    }

    /// Calls `plan` with the partition's current location, and runs the read that it returns. Retries if the records
    /// have moved.
    ///
    /// A segment can be gone although the applied state still points to it. Either a purge has just run, or the node is
    /// catching up after a restart or a snapshot, and has not yet applied the trims and relocations that allowed the
    /// purge. The read therefore fails only after the leader has confirmed that the location is current.
    async fn read_located<T, F>(
        &self,
        plan: impl Fn(&PartitionState, PartitionLocation) -> Result<F, ReadError>,
    ) -> Result<T, ReadError>
    where
        T: Send + 'static,
        F: Fn(&Reader) -> Result<T, log::ReadError> + Clone + Send + 'static,
    {
        let mut current = self.locate()?;
        let mut is_confirmed = false;
        loop {
            let LocatedPartition { partition, location, last } = current;
            let read = plan(&partition, location.clone())?;
            self.node.wait_until_durable(last).await?;
            if buggify!("late_read") {
                clock::sleep(Duration::from_millis(300)).await;
            }

            let gone = match self.node.read_log(read).await {
                Err(ReadError::Log(gone @ (log::ReadError::Trimmed { .. } | log::ReadError::Purged { .. }))) => gone,
                found => return found,
            };
            current = self.locate()?;
            let has_moved = current.differs_from(&partition, &location);
            if !has_moved && is_confirmed {
                return Err(gone.into());
            }
            if !has_moved {
                self.node.linearize().await?;
                current = self.locate()?;
            }
            // A new location is not confirmed: it may come from a snapshot that relies on even later relocations.
            is_confirmed = !current.differs_from(&partition, &location);
        }
    }

    /// As [`Partition::state`], with the location of the records.
    fn locate(&self) -> Result<LocatedPartition, ReadError> {
        let applied = self.node.applied();
        let topics = &applied.state.topics;
        let partition = *topics.partition(self.id).ok_or(ReadError::Deleted)?;
        let location = match self.isolation {
            Isolation::Committed => topics.location(self.id),
            Isolation::Uncommitted => topics.location(self.id).with_aborted(),
        };
        Ok(LocatedPartition { partition, location, last: applied.last })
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
        let plan = |partition: &PartitionState, location: PartitionLocation| {
            let PartitionState { first_offset, next_offset, .. } = *partition;
            Ok(move |reader: &Reader| reader.offset_at(location.clone(), first_offset..next_offset, time_ms))
        };
        self.read_located(plan).await
    }

    /// Returns up to `count_max` stretches of the partition, from `from_offset` on, that may contain a record with a
    /// producer timestamp of at least `timestamp_ms`. Uses the applied state of this node.
    ///
    /// # Errors
    /// As [`Partition::read`].
    pub async fn stretches(
        &self,
        from_offset: u64,
        timestamp_ms: u64,
        count_max: usize,
    ) -> Result<Vec<CandidateRange>, ReadError> {
        let LocatedPartition { partition, location, last } = self.locate()?;
        let Some(last) = last else { return Ok(Vec::new()) };
        if timestamp_ms > partition.timestamp_ms_max {
            return Ok(Vec::new());
        }

        self.node.wait_until_durable(Some(last)).await?;
        self.node
            .read_log(move |reader| {
                reader.candidate_ranges(&partition, &location, last.index, from_offset, timestamp_ms, count_max)
            })
            .await
    }
}
