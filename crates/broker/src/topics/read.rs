//! Reads records from a partition.
//!
//! A committed record never changes, so any node can serve the records that it has applied. Normally, only a read at or
//! beyond the end of those records has to contact the leader first.

use crate::topics::partition::Partition;
use futures_util::FutureExt as _;
use seedlog_log::{self as log, BatchPage, CandidateRange, ReadBounds, ReadRequest, Reader, StoredBatch};
use seedlog_raft::{Node, ReadError};
use seedlog_runtime::{buggify, clock};
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::entry::EntryId;
use seedlog_state::settings::WriteLimits;
use seedlog_state::topics::{Isolation, PartitionId, PartitionState, Topics};
use seedlog_tier::PartitionObjects;
use std::ops::Range;
use std::time::Duration;

/// After this time, a read returns what it has. Scattered batches on a slow disk would otherwise take longer than the
/// client waits, and would keep the reads of other clients from the disk.
const READ_TIME_MAX: Duration = Duration::from_millis(500);

/// How long the simulation holds a read back, so that changes overtake it.
pub(super) const SIMULATED_DELAY: Duration = Duration::from_millis(300);

/// How many objects are loaded ahead for a sequential reader of one partition.
const READ_AHEAD_OBJECTS: usize = 3;

/// A partition in the applied state, and where the log has its records.
#[derive(Clone)]
struct LocatedPartition {
    partition: PartitionState,
    location: PartitionLocation,
    /// The last applied entry.
    last: Option<EntryId>,
}

impl LocatedPartition {
    /// Whether records have been trimmed, evicted or relocated since the partition had this state and location.
    fn differs_from(&self, partition: &PartitionState, location: &PartitionLocation) -> bool {
        let starts = |it: &PartitionState| (it.first_offset, it.local_start());
        starts(&self.partition) != starts(partition) || self.location != *location
    }
}

/// The result of [`Partition::read`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRead {
    /// The batches read, each with at least one record. The list is empty if the read found only a gap.
    pub batches: Vec<StoredBatch>,
    /// Where the next read continues. It is greater than the offset of this one, except
    /// [without waiting for the bucket](Partition::without_waiting_for_bucket).
    pub next_offset: u64,
    /// The partition in the state that was read.
    pub partition: PartitionState,
}

impl Partition {
    /// Reads whole batches from `from_offset` on, until they contain `records_max` records or about `bytes_max` bytes.
    /// The first batch is returned even if it is larger. On a slow disk, the read returns less after half a second.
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
        self.read_located(|LocatedPartition { partition, location, last }| async move {
            let first = partition.first_offset;
            let end = partition.readable_end(self.isolation);
            if !(first..end).contains(&from_offset) {
                let next = from_offset.clamp(end, partition.next_offset);
                return Err(ReadError::OutOfRange { asked: from_offset, first, next });
            }

            if partition.is_evicted(from_offset) {
                let page = Box::pin(self.read_evicted(from_offset..end, records_max, bytes_max)).await?;
                return Ok(PartitionRead { batches: page.list, next_offset: page.next_offset, partition });
            }
            let requests = [ReadRequest { location, offsets: from_offset..end, records_max, bytes_max }];
            let read = move |reader: &Reader, end_index| {
                read_until_deadline(reader, &requests, ReadBounds { bytes_max, end_index }).remove(0)
            };
            let page = self.node.read_durable(last, read, |page| page.next_offset == from_offset).await?;
            Ok(PartitionRead { batches: page.list, next_offset: page.next_offset, partition })
        })
        .await
    }

    async fn read_evicted(
        &self,
        offsets: Range<u64>,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<BatchPage, ReadError> {
        let start = offsets.start;
        let objects = self.objects()?;
        let loading = objects.load(self.node.owner(), start, READ_AHEAD_OBJECTS);
        let loaded = if self.waits_for_bucket { Some(loading.await) } else { loading.now_or_never() };
        let Some(loaded) = loaded else { return Ok(BatchPage::empty_at(start)) };
        let object = loaded.map_err(|error| self.tier.read_error(error, start))?;
        Ok(objects.read(&object, offsets, records_max, bytes_max))
    }

    /// An upper bound for the append time of an evicted record. `None` until the cache has the links to its object.
    pub fn evicted_append_time_ms(&self, offset: u64) -> Option<u64> {
        Some(self.objects().ok()?.object_at(offset).now_or_never()?.ok()?.last_time_ms)
    }

    /// The objects in the applied state.
    fn objects(&self) -> Result<PartitionObjects, ReadError> {
        let folder = self.tier.folder(&self.node).map_err(|_| ReadError::TierUnavailable)?;
        let topics = &self.node.applied().state.topics;
        Ok(PartitionObjects::new(folder, topics, topics.partition(self.id).ok_or(ReadError::Deleted)?))
    }

    fn may_have_deleted_values(&self) -> bool {
        may_have_deleted_values(&self.node, &self.write_limits())
    }

    async fn read_located<T, F>(&self, read: impl Fn(LocatedPartition) -> F) -> Result<T, ReadError>
    where
        F: Future<Output = Result<T, ReadError>>,
    {
        let catch_up = || async { self.node.linearize().await.map(drop) };
        let result = read_at_current_location(|| self.locate(), catch_up, read).await;
        if let Err(lost @ ReadError::EvictedRecordLost { .. }) = &result {
            self.tier.report_loss(lost.clone());
        }
        result
    }

    /// As [`Partition::state`], with the location of the records.
    fn locate(&self) -> Result<LocatedPartition, ReadError> {
        let applied = self.node.applied();
        let topics = &applied.state.topics;
        let partition = *topics.partition(self.id).ok_or(ReadError::Deleted)?;
        let location = location_for(topics, self.id, self.isolation);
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
        self.read_located(|LocatedPartition { partition, location, last }| async move {
            if partition.evicted_records() > 0 {
                let found = Box::pin(self.objects()?.first_appended_since(self.node.owner(), time_ms)).await;
                if let Some(offset) = found.map_err(|error| self.tier.read_error(error, partition.first_offset))? {
                    return Ok(offset);
                }
            }
            let offsets = partition.local_start()..partition.next_offset;
            self.node.wait_until_durable(last).await?;
            self.node.read_log(move |reader| reader.offset_at(location.clone(), offsets.clone(), time_ms)).await
        })
        .await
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

        let mut found = Vec::new();
        if partition.is_evicted(from_offset.max(partition.first_offset)) {
            let evicted = Box::pin(self.objects()?.candidate_ranges(from_offset, timestamp_ms, count_max)).await;
            found = evicted.map_err(|error| self.tier.read_error(error, from_offset))?;
        }
        let count_left = count_max - found.len();
        if count_left > 0 {
            let from_offset = found.last().map_or(from_offset, |last| last.offsets.end);
            self.node.wait_until_durable(Some(last)).await?;
            let read = move |reader: &Reader| {
                reader.candidate_ranges(&partition, &location, last.index, from_offset, timestamp_ms, count_left)
            };
            found.extend(self.node.read_log(read).await?);
        }
        Ok(found)
    }
}

/// Calls `read` with the partition's current location. Retries if the records have moved.
///
/// A segment or an object can be gone although the applied state still points to it. Either a purge has just run, or the node is
/// catching up after a restart or a snapshot, and has not yet applied the trims and relocations that allowed the
/// purge. The read therefore fails only after the leader has confirmed that the location is current.
async fn read_at_current_location<T, C, F>(
    locate: impl Fn() -> Result<LocatedPartition, ReadError>,
    catch_up: impl Fn() -> C,
    read: impl Fn(LocatedPartition) -> F,
) -> Result<T, ReadError>
where
    C: Future<Output = Result<(), ReadError>>,
    F: Future<Output = Result<T, ReadError>>,
{
    let mut current = locate()?;
    let mut is_confirmed = false;
    loop {
        let LocatedPartition { partition, location, .. } = current.clone();
        delay_in_simulation().await;

        let gone = match read(current).await {
            Err(
                gone @ (ReadError::Log(log::ReadError::Trimmed { .. } | log::ReadError::Purged { .. })
                | ReadError::EvictedRecordLost { .. }),
            ) => gone,
            found => return found,
        };
        current = locate()?;
        let has_moved = current.differs_from(&partition, &location);
        if !has_moved && is_confirmed {
            return Err(gone);
        }
        if !has_moved {
            catch_up().await?;
            current = locate()?;
        }
        // A new location is not confirmed: it may come from a snapshot that relies on even later relocations.
        is_confirmed = !current.differs_from(&partition, &location);
    }
}

/// Reads for a client. This blocks for about [`READ_TIME_MAX`] at most.
pub(super) fn read_until_deadline(
    reader: &Reader,
    requests: &[ReadRequest],
    bounds: ReadBounds,
) -> Vec<Result<BatchPage, log::ReadError>> {
    // No time passes within a simulated read.
    let time_max = if buggify!("few_records") { Duration::ZERO } else { READ_TIME_MAX };
    let began = clock::now();
    reader.read_partitions(requests, bounds, &mut || began.elapsed() >= time_max)
}

pub(super) fn location_for(topics: &Topics, partition: PartitionId, isolation: Isolation) -> PartitionLocation {
    match isolation {
        Isolation::Committed => topics.location(partition),
        Isolation::Uncommitted => topics.location(partition).with_aborted(),
    }
}

/// Whether this node must catch up before serving a topic, because it is compacted. After an outage, the node may hold
/// a value whose tombstone the others have already removed, and a consumer that read it would never learn of the
/// deletion.
pub(super) fn may_have_deleted_values(node: &Node, limits: &WriteLimits) -> bool {
    let is_compacted = limits.requires_key;
    is_compacted && !node.monitor().is_ready()
}

/// Sometimes gives a purge the time to overtake a read that has already located its records.
pub(super) async fn delay_in_simulation() {
    if buggify!("late_read") {
        clock::sleep(SIMULATED_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::ready;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    /// Reads on a node whose location changes with each of its first `snapshot_count` attempts to catch up. Only the
    /// location with the number `readable` has its segment. Returns the number of the location that was read.
    fn read_while_catching_up(snapshot_count: u64, readable: u64) -> Result<u64, ReadError> {
        let number = Cell::new(0);
        let locate = || {
            let partition = PartitionState { first_offset: number.get(), ..PartitionState::default() };
            Ok(LocatedPartition { partition, location: 0.into(), last: None })
        };
        let catch_up = || {
            number.set(snapshot_count.min(number.get() + 1));
            ready(Ok(()))
        };
        let read = |located: LocatedPartition| {
            let gone = log::ReadError::Purged { index: 0, first_index: 1 };
            ready(if located.partition.first_offset == readable { Ok(readable) } else { Err(gone.into()) })
        };

        let reading = pin!(read_at_current_location(locate, catch_up, read));
        let Poll::Ready(result) = reading.poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("the read waits for nothing");
        };
        result
    }

    /// Seed 31002453: a follower caught up through a snapshot whose records had been relocated again, and took the
    /// location of the snapshot for confirmed.
    #[test]
    fn each_new_location_needs_its_own_confirmation() {
        assert_eq!(read_while_catching_up(3, 3).unwrap(), 3);
    }

    #[test]
    fn a_read_fails_if_the_segment_of_a_confirmed_location_is_gone() {
        let result = read_while_catching_up(3, 4);
        assert!(matches!(result, Err(ReadError::Log(log::ReadError::Purged { .. }))), "{result:?}");
    }
}
