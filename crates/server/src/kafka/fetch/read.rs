//! Fills the response of a fetch. All partitions with unread records are read together, and share the response.

use super::cursors::{CursorOrError, FetchCursor, FetchCursors, OpenedTopic};
use crate::kafka::error::KafkaError;
use crate::kafka::handler::Handler;
use crate::limits::READ_RECORDS_MAX;
use crate::read::{ReadLimits, record_count_from};
use crate::service::TargetPartition;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::{PartitionSlice, ReadView, SliceOutcome};
use seedlog_kafka::ErrorCode;
use seedlog_log::{BatchPage, StoredBatch};
use seedlog_records::{Batch, HEADER_BYTES};
use seedlog_runtime::clock;
use seedlog_state::settings::TimestampTypes;
use seedlog_state::topics::{Isolation, PartitionId};
use std::time::Duration;

/// The memory charged for each batch in addition to its bytes.
const BATCH_OVERHEAD_BYTES: usize = 128;
/// After this time, the node starts no further read for a response.
const REPEAT_TIME_MAX: Duration = Duration::from_millis(500);

/// The bytes of all batches in the response, and their limits. The first batch of a response may exceed all limits, so
/// that each consumer makes progress.
pub(super) struct ResponseSize {
    bytes: usize,
    min: usize,
    max: usize,
}

impl ResponseSize {
    pub fn new(min: usize, max: usize) -> ResponseSize {
        ResponseSize { bytes: 0, min, max }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the client does not want to wait for more.
    pub fn has_enough(&self) -> bool {
        self.bytes >= self.min
    }

    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    fn is_full(&self) -> bool {
        self.bytes >= self.max && !self.is_empty()
    }

    fn bytes_left(&self) -> usize {
        self.max.saturating_sub(self.bytes)
    }

    fn mark_full(&mut self) {
        self.max = 0;
    }
}

/// Adds the unread records of `view` to the response, as far as its limits allow. The read begins at the partition
/// `first_unserved`, which then becomes the first one that got nothing. Returns where the next read would begin in the
/// partitions with evicted records.
pub(super) async fn read_partitions(
    handler: &mut Handler,
    view: &ReadView,
    cursors: &mut FetchCursors,
    size: &mut ResponseSize,
    first_unserved: &mut Option<PartitionId>,
) -> Vec<(PartitionId, u64)> {
    let FetchCursors { topics, parts, isolation } = cursors;
    let mut unread: Vec<&mut CursorOrError> = parts.iter_mut().filter(|part| needs_read(part)).collect();
    check_permissions(handler, topics, &mut unread).await;
    sort_fairly(&mut unread, first_unserved.take());

    // One read can find only a gap, or end before the entries that this node's disk is still writing.
    let deadline = clock::now() + REPEAT_TIME_MAX;
    let mut read = FetchRead { handler, view, topics, isolation: *isolation, size, deadline };
    while read.read_once(&mut unread).await {
        let is_satisfied = read.size.has_enough() && !read.size.is_empty();
        if is_satisfied || clock::now() >= deadline {
            break;
        }
    }

    for cursor in unread.iter_mut().flat_map(|part| part.as_mut()).filter(|cursor| cursor.batches.0.is_empty()) {
        if cursor.next > cursor.requested_offset {
            add_gap_marker(cursor, size);
        } else if first_unserved.is_none() {
            *first_unserved = Some(cursor.partition.id);
        }
    }

    unread.retain(|part| part.as_ref().is_ok_and(FetchCursor::is_at_evicted_record));
    sort_fairly(&mut unread, *first_unserved);
    unread.into_iter().flatten().map(|cursor| (cursor.partition.id, cursor.next)).collect()
}

fn needs_read(part: &CursorOrError) -> bool {
    part.as_ref().is_ok_and(|cursor| cursor.has_unread_records() && cursor.redirect.is_none())
}

/// Checks the permission for each topic again, since it may have been revoked while the fetch waited.
async fn check_permissions(handler: &Handler, topics: &[OpenedTopic], unread: &mut [&mut CursorOrError]) {
    let topic_of = |part: &CursorOrError| part.as_ref().ok().map(|cursor| cursor.topic);
    for of_topic in unread.chunk_by_mut(|one, next| topic_of(one) == topic_of(next)) {
        let Some(topic) = topic_of(of_topic[0]) else { continue };
        if let Err(denied) = handler.open(Permission::READ, &topics[topic].name).await {
            fail_all(of_topic, &denied);
        }
    }
}

fn fail_all(parts: &mut [&mut CursorOrError], error: &KafkaError) {
    for part in parts {
        **part = Err(error.clone());
    }
}

/// Orders the partitions by id, starting at `first` and wrapping around. The order of the request cannot be used for
/// this, because clients change it between fetches. Without `first`, the order is unchanged.
fn sort_fairly(parts: &mut [&mut CursorOrError], first: Option<PartitionId>) {
    if let Some(first) = first {
        parts.sort_by_key(|part| part.as_ref().map_or(0, |cursor| cursor.partition.id.wrapping_sub(first)));
    }
}

/// The read has found only a gap, such as aborted or compacted records. A client advances only when it receives a
/// batch, and Kafka Streams, Connect and Flink wait until they reach the end offset. So this adds a control batch at
/// the last offset of the gap.
fn add_gap_marker(cursor: &mut FetchCursor, size: &mut ResponseSize) {
    let marker = Batch::commit_marker();
    size.bytes += marker.bytes().len();
    cursor.batches.0.push(((cursor.next - 1).cast_signed(), marker));
}

/// What the reads of one view have in common.
struct FetchRead<'a> {
    handler: &'a mut Handler,
    view: &'a ReadView,
    topics: &'a [OpenedTopic],
    isolation: Isolation,
    size: &'a mut ResponseSize,
    deadline: clock::Instant,
}

impl FetchRead<'_> {
    /// Reads the partitions that still have unread records, and room for them. Returns whether any of them has
    /// advanced.
    async fn read_once(&mut self, parts: &mut [&mut CursorOrError]) -> bool {
        let mut parts: Vec<&mut CursorOrError> =
            parts.iter_mut().map(|part| &mut **part).filter(|part| needs_read(part) && self.has_room(part)).collect();
        if parts.is_empty() || self.size.is_full() {
            return false;
        }

        let slices = parts.iter().flat_map(|part| part.as_ref()).map(|cursor| self.slice_of(cursor)).collect();
        let outcomes = match self.read_together(slices).await {
            Ok(outcomes) => outcomes,
            Err(error) => {
                fail_all(&mut parts, &error);
                return false;
            }
        };

        let mut has_advanced = false;
        let mut has_read_alone = false;
        for (part, outcome) in parts.into_iter().zip(outcomes) {
            let Ok(cursor) = part else { continue };
            let is_late = || has_read_alone && clock::now() >= self.deadline;
            let page = match outcome {
                SliceOutcome::Read(page) => Ok(page),
                SliceOutcome::MustReadAlone if self.size.is_full() || is_late() => continue,
                SliceOutcome::MustReadAlone => {
                    has_read_alone = true;
                    self.read_alone(cursor).await
                }
            };
            match page {
                Ok(page) => has_advanced |= self.add_page(cursor, page),
                // The client gets the records before the failure, and the error with its next fetch.
                Err(_) if cursor.next > cursor.requested_offset => cursor.bytes_left = 0,
                Err(error) => *part = Err(error),
            }
        }
        has_advanced
    }

    fn has_room(&self, part: &CursorOrError) -> bool {
        self.size.is_empty() || part.as_ref().is_ok_and(|cursor| cursor.bytes_left > 0)
    }

    fn slice_of(&self, cursor: &FetchCursor) -> PartitionSlice {
        let ReadLimits { records_max, bytes_max } = self.limits_of(cursor);
        PartitionSlice { partition: cursor.partition.id, offsets: cursor.next..cursor.end(), records_max, bytes_max }
    }

    fn limits_of(&self, cursor: &FetchCursor) -> ReadLimits {
        ReadLimits::for_response(READ_RECORDS_MAX, cursor.bytes_left.min(self.size.bytes_left()))
    }

    /// Reads the slices, and charges their batches until the request ends.
    async fn read_together(&mut self, slices: Vec<PartitionSlice>) -> Result<Vec<SliceOutcome>, KafkaError> {
        let ids: Vec<PartitionId> = slices.iter().map(|slice| slice.partition).collect();
        self.handler.charge.account().wait_for_memory().await;
        let outcomes = self.view.read(slices, self.isolation, self.size.bytes_left()).await;
        let outcomes = outcomes.map_err(|error| self.handler.service.read_error(error, ""))?;

        // There must be no await between the read and the charge, or other reads could start while this memory is not
        // yet accounted for.
        let mut memory = 0;
        for (id, outcome) in ids.into_iter().zip(&outcomes) {
            if let SliceOutcome::Read(page) = outcome {
                let memory_of = batch_memory(&self.view.timestamp_types(id));
                memory += page.list.iter().map(|stored| memory_of(stored.batch.bytes().len())).sum::<usize>();
            }
        }
        self.handler.charge_memory(memory).await;
        Ok(outcomes)
    }

    /// Reads one partition in the current state, which may be newer than the view.
    async fn read_alone(&mut self, cursor: &mut FetchCursor) -> Result<BatchPage, KafkaError> {
        let OpenedTopic { name, handle } = &self.topics[cursor.topic];
        let partition = handle.partition(cursor.number).expect("the cursor was opened with this handle");
        let partition = partition.without_waiting_for_bucket();
        let target = TargetPartition { partition, topic_id: handle.id(), number: cursor.number };
        let reader = self.handler.reader_of(Permission::READ, name, target).with_isolation(self.isolation);

        let limits = self.limits_of(cursor);
        let memory_of = batch_memory(&self.view.timestamp_types(cursor.partition.id));
        let read = self.handler.batches(&reader, cursor.next, limits, memory_of).await.map_err(|error| {
            // Clients retry a storage error forever, and do not tell their application.
            let is_beyond_repair = self.handler.service.monitor().live_repairs().abandoned > 0;
            if is_beyond_repair && matches!(error.cause, ApiError::Internal { .. }) {
                error.replace_code(ErrorCode::KAFKA_STORAGE_ERROR, ErrorCode::CORRUPT_MESSAGE)
            } else {
                error
            }
        })?;
        cursor.partition = read.partition;
        Ok(BatchPage { list: read.batches, next_offset: read.next_offset })
    }

    /// Adds the batches that fit into the response. Returns whether the cursor has advanced.
    fn add_page(&mut self, cursor: &mut FetchCursor, page: BatchPage) -> bool {
        let first_offset = cursor.next;
        let types = self.view.timestamp_types(cursor.partition.id);
        let mut batches = page.list.into_iter().peekable();
        while let Some(stored) = batches.next_if(|stored| self.admit_batch(cursor, stored)) {
            self.add_batch(cursor, stored, &types);
        }

        if batches.peek().is_none() {
            cursor.next = page.next_offset;
        } else {
            // Later reads would only load the refused batch again.
            cursor.bytes_left = 0;
            let refused_lengths = batches.map(|stored| stored.batch.bytes().len());
            self.handler.release_memory(refused_lengths.map(batch_memory(&types)).sum());
        }
        cursor.next > first_offset
    }

    /// Whether the response takes this batch. A partition's first batch may exceed the partition's limit, unless that
    /// is 0.
    fn admit_batch(&mut self, cursor: &FetchCursor, stored: &StoredBatch) -> bool {
        if self.size.is_empty() {
            return true;
        }
        // Since the previous read, compaction may have merged records that the response has into this batch.
        if stored.first_offset < cursor.next && !cursor.batches.0.is_empty() {
            return false;
        }

        let length = stored.batch.bytes().len();
        if length > self.size.bytes_left() {
            self.size.mark_full();
            return false;
        }
        length <= cursor.bytes_left || (cursor.batches.0.is_empty() && cursor.bytes_left > 0)
    }

    fn add_batch(&mut self, cursor: &mut FetchCursor, stored: StoredBatch, types: &TimestampTypes) {
        let length = stored.batch.bytes().len();
        let record_count = record_count_from(&stored, cursor.next);
        self.handler.service.usage().traffic.consumed.add(record_count, (length - HEADER_BYTES) as u64);
        self.size.bytes += length;
        cursor.next = stored.next_offset();
        cursor.bytes_left = cursor.bytes_left.saturating_sub(length);

        let mut batch = stored.batch;
        if types.shows_append_time(stored.append_time_ms) {
            batch = batch.with_append_time(stored.append_time_ms.cast_signed());
        }
        cursor.batches.0.push((stored.first_offset.cast_signed(), batch));
    }
}

/// Returns the memory for a batch of a given length. The encoded response can be a second copy of the batch, and
/// setting its append time makes a third one.
pub(crate) fn batch_memory(types: &TimestampTypes) -> impl Fn(usize) -> usize + use<> {
    let copies = if types.may_show_append_time() { 3 } else { 2 };
    move |length| copies * (length + BATCH_OVERHEAD_BYTES)
}
