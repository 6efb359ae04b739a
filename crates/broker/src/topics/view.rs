//! [`ReadView`]: reads and waits for many partitions at once, as a Kafka fetch does.
//!
//! An idle partition costs one lookup in the view. All others are read together, with one visit to a blocking thread.

use super::Topic;
use super::read::{SIMULATED_DELAY, delay_in_simulation, location_for, may_have_deleted_values, read_until_deadline};
use crate::tier::NodeTier;
use seedlog_log::{self as log, BatchPage, ReadBounds, ReadRequest, Reader};
use seedlog_raft::{Node, PartitionWatch, ReadError};
use seedlog_runtime::{buggify, clock, select};
use seedlog_state::entry::EntryId;
use seedlog_state::settings::TimestampTypes;
use seedlog_state::topics::{Isolation, PartitionId, PartitionState, Topics};
use std::ops::Range;
use std::sync::Arc;

/// The topics in the applied state of this node at one moment.
pub struct ReadView {
    pub(super) node: Node,
    pub(super) tier: Arc<NodeTier>,
    pub(super) topics: Arc<Topics>,
    /// The last applied entry.
    last: Option<EntryId>,
    changes: PartitionWatch,
}

/// What [`ReadView::read`] reads from one partition. The limits are those of [`ReadRequest`].
#[derive(Debug, Clone)]
pub struct PartitionSlice {
    pub partition: PartitionId,
    /// The read leaves out those that are not yet readable in the view.
    pub offsets: Range<u64>,
    pub records_max: usize,
    pub bytes_max: usize,
}

/// The result of [`ReadView::read`] for one partition.
#[derive(Debug)]
pub enum SliceOutcome {
    /// The page is empty and continues at the first offset if the read ended before this partition's turn, or
    /// if its records are evicted and not loaded yet.
    Read(BatchPage),
    /// The records are damaged or have moved, or this node must catch up first.
    /// [`Partition::read`](crate::Partition::read) deals with that.
    MustReadAlone,
}

impl Topic {
    /// Takes a view that notices the later changes of the `watched` partitions, which may belong to any topic.
    pub fn read_view(&self, watched: impl IntoIterator<Item = PartitionId>) -> ReadView {
        let node = &self.topics.node;
        let changes = node.progress().watch_partitions(watched);
        let applied = node.applied();
        let tier = self.topics.tier.clone();
        ReadView { node: node.clone(), tier, topics: applied.state.topics.clone(), last: applied.last, changes }
    }
}

impl ReadView {
    /// `None` if the topic was deleted.
    pub fn partition(&self, id: PartitionId) -> Option<&PartitionState> {
        self.topics.partition(id)
    }

    /// As [`Partition::timestamp_types`](crate::Partition::timestamp_types).
    pub fn timestamp_types(&self, id: PartitionId) -> TimestampTypes {
        self.topics.timestamp_types(id)
    }

    /// Reads about `bytes_max` bytes of all slices together, as [`Reader::read_partitions`] does, and returns the
    /// outcomes in the same order. Waits for this node's disk only if no slice can advance without it.
    ///
    /// # Errors
    /// If the disk does not finish writing in time, or the node stops.
    pub async fn read(
        &self,
        slices: Vec<PartitionSlice>,
        isolation: Isolation,
        bytes_max: usize,
    ) -> Result<Vec<SliceOutcome>, ReadError> {
        let is_overtaken = buggify!("read_alone");
        if is_overtaken {
            clock::sleep(SIMULATED_DELAY).await;
        }
        if is_overtaken || slices.iter().any(|slice| self.must_catch_up_for(slice.partition)) {
            return Ok(slices.iter().map(|_| SliceOutcome::MustReadAlone).collect());
        }

        let is_evicted = |slice: &PartitionSlice| self.is_evicted(slice.partition, slice.offsets.start);
        if !slices.iter().any(is_evicted) {
            return self.read_local(slices, isolation, bytes_max).await;
        }

        let local: Vec<PartitionSlice> = slices.iter().filter(|slice| !is_evicted(slice)).cloned().collect();
        let local = if local.is_empty() { Vec::new() } else { self.read_local(local, isolation, bytes_max).await? };
        let mut local = local.into_iter();
        let outcome_of = |slice: &PartitionSlice| {
            let read = if is_evicted(slice) { None } else { local.next() };
            read.unwrap_or_else(|| SliceOutcome::Read(BatchPage::empty_at(slice.offsets.start)))
        };
        let mut outcomes: Vec<SliceOutcome> = slices.iter().map(outcome_of).collect();
        self.read_evicted(&slices, &mut outcomes, bytes_max);
        Ok(outcomes)
    }

    async fn read_local(
        &self,
        slices: Vec<PartitionSlice>,
        isolation: Isolation,
        bytes_max: usize,
    ) -> Result<Vec<SliceOutcome>, ReadError> {
        let request_of = |PartitionSlice { partition, offsets, records_max, bytes_max }| ReadRequest {
            location: location_for(&self.topics, partition, isolation),
            // The view does not know whether later records are aborted.
            offsets: offsets.start..offsets.end.min(self.readable_end(partition, isolation)),
            records_max,
            bytes_max,
        };
        let requests: Arc<[ReadRequest]> = slices.into_iter().map(request_of).collect();
        let shared_requests = requests.clone();
        let read = move |reader: &Reader, end_index| {
            Ok(read_until_deadline(reader, &shared_requests, ReadBounds { bytes_max, end_index }))
        };
        let is_empty = |pages: &Vec<Result<BatchPage, log::ReadError>>| {
            let mut results = pages.iter().zip(requests.iter());
            results.all(|(page, request)| page.as_ref().is_ok_and(|page| page.next_offset == request.offsets.start))
        };

        delay_in_simulation().await;
        let pages = self.node.read_durable(self.last, read, is_empty).await?;
        Ok(pages.into_iter().map(|page| page.map_or(SliceOutcome::MustReadAlone, SliceOutcome::Read)).collect())
    }

    fn readable_end(&self, id: PartitionId, isolation: Isolation) -> u64 {
        self.partition(id).map_or(0, |partition| partition.readable_end(isolation))
    }

    fn must_catch_up_for(&self, id: PartitionId) -> bool {
        let settings = self.topics.with_settings(id);
        settings.is_some_and(|(_, settings)| may_have_deleted_values(&self.node, &settings.write_limits()))
    }

    /// Releases the view. The future returns when a watched partition may have changed since, or the node stops.
    pub fn changed(self) -> impl Future<Output = ()> {
        let ReadView { node, changes, .. } = self;
        async move {
            select! {
                () = changes.changed() => {}
                _ = node.stopped() => {}
            }
        }
    }
}
