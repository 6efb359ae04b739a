//! Fetch: reads the records that this node has applied, and waits for further ones.
//!
//! This node may lag, so it catches up with the leader in two cases: before it reports OFFSET_OUT_OF_RANGE, which makes
//! a client reset its position, and at the first fetch of a connection, because a consumer may stop at the first end
//! offset that it sees.
//!
//! The node itself leaves out the batches of aborted transactions, so the list of aborted transactions is always empty.

use super::error::KafkaError;
use super::handler::Handler;
use super::leader_change::LeaderChangeNotice;
use super::redirects::{REDIRECT_FROM_VERSION, Redirects, bytes_behind};
use super::throttle::Throttle;
use super::topic_id::resolve_uuid;
use super::versions::ClientSoftware;
use crate::limits::READ_RECORDS_MAX;
use crate::read::{ReadLimits, Reader, record_count_from};
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_kafka::messages::{
    FETCH_BY_ID_FROM_VERSION, FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchedPartition, READ_COMMITTED,
};
use seedlog_kafka::{Batches, ErrorCode};
use seedlog_log::StoredBatch;
use seedlog_records::{Batch, HEADER_BYTES};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::memory::Budget;
use seedlog_runtime::select;
use seedlog_state::quotas::QuotaKind;
use seedlog_state::topics::{Isolation, PartitionId};
use std::pin::pin;
use std::time::Duration;

/// The memory charged for each batch in addition to its bytes.
const BATCH_OVERHEAD_BYTES: usize = 128;
/// The memory charged for each partition of a request, for its cursor and for waiting on it.
const CURSOR_BYTES: usize = 768;
/// A response of at least this size is not worth another read just to fill its remaining space.
const LARGE_RESPONSE_BYTES: Threshold = Threshold::new(2 << 20, "small_windows", 256);
/// After reading for this time, the node responds with what it has. Thousands of quiet partitions on a slow disk would
/// otherwise take longer than the client waits.
const READ_TIME_MAX: Duration = Duration::from_millis(500);

/// The state that a connection keeps between Fetch requests.
#[derive(Default)]
pub struct FetchState {
    /// Whether this node has caught up with the leader for an earlier fetch of the connection.
    is_confirmed: bool,
    /// The first partition for which the last response had no room. The next fetch begins there, so that none starves.
    first_unserved: Option<PartitionId>,
    redirects: Redirects,
}

/// The sender of a Fetch request.
pub struct FetchingClient<'a> {
    pub id: &'a str,
    pub software: &'a ClientSoftware,
    pub throttle: &'a mut Throttle,
}

/// The progress of a request in one partition.
struct FetchCursor {
    reader: Reader,
    /// The next offset to read.
    next: u64,
    /// How many bytes the client still accepts from this partition.
    bytes_left: usize,
    batches: Batches,
    /// The broker that the client should ask instead. Clients drop the records that come with a redirect.
    redirect: Option<i32>,
}

/// The state of one requested partition: its cursor, or the error to report for it.
type CursorOrError = Result<FetchCursor, KafkaError>;

/// The bytes of all batches in the response, and their limit. The first batch of a response may exceed all limits, so
/// that each consumer makes progress.
struct ResponseSize {
    bytes: usize,
    max: usize,
}

impl ResponseSize {
    fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    fn bytes_left(&self) -> usize {
        self.max.saturating_sub(self.bytes)
    }

    fn mark_full(&mut self) {
        self.max = 0;
    }
}

/// Handles Fetch: reads until the response has `min_bytes`, or until `max_wait_ms` has passed.
///
/// `interruption` ends the wait early. It completes when the client sends another request, which should not be delayed,
/// or closes the connection, whose memory should be released.
pub async fn fetch(
    handler: &mut Handler,
    request: FetchRequest,
    fetches: &mut FetchState,
    leader_change: &LeaderChangeNotice,
    client: FetchingClient<'_>,
    interruption: impl Future<Output = ()>,
) -> FetchResponse {
    if request.session_epoch > 0 {
        let error = KafkaError::new(ErrorCode::FETCH_SESSION_ID_NOT_FOUND, "seedlog does not support fetch sessions");
        return FetchResponse { error: handler.report_code(error), ..FetchResponse::default() };
    }

    // As in Kafka, a client that is over its quota gets an empty response.
    let throttle_time_ms = client.throttle.check_before_fetch(&handler.service, client.id);
    if throttle_time_ms > 0 {
        return FetchResponse { throttle_time_ms, ..FetchResponse::default() };
    }
    let quota_bytes = handler.service.quota(QuotaKind::Consumer, client.id).map(|it| it.response_bytes_max());

    let requested_wait_ms = u32::try_from(request.max_wait_ms).unwrap_or(0);
    let wait_ms = requested_wait_ms.min(handler.service.limits().wait_ms_max);
    let deadline = clock::now() + Duration::from_millis(wait_ms.into());

    let mut parts = open_cursors(handler, &request, leader_change, &mut fetches.is_confirmed).await;
    // Each node grants the whole quota, so redirects would multiply it.
    if quota_bytes.is_none() {
        redirect_backlog(handler, client.software, &mut parts, &mut fetches.redirects);
    }

    let bytes_min = byte_limit(request.min_bytes);
    let bytes_max =
        byte_limit(request.max_bytes).min(Budget::current().fetch_bytes()).min(quota_bytes.unwrap_or(usize::MAX));
    let mut size = ResponseSize { bytes: 0, max: bytes_max };
    let mut interruption = pin!(interruption);
    loop {
        let must_respond = read_partitions(handler, &mut parts, &mut size, &mut fetches.first_unserved).await;
        if must_respond || size.bytes >= bytes_min {
            break;
        }

        handler.call.mark_as_waiting();
        let has_new_records = wait_for_records(handler, &parts, deadline, &mut interruption).await;
        if !has_new_records {
            break;
        }
    }

    let throttle_time_ms = client.throttle.charge(&handler.service, QuotaKind::Consumer, client.id, size.bytes);
    FetchResponse { throttle_time_ms, ..build_response(handler, &request, parts) }
}

/// Opens a cursor for each partition, in the order of the request.
async fn open_cursors(
    handler: &mut Handler,
    request: &FetchRequest,
    leader_change: &LeaderChangeNotice,
    is_confirmed: &mut bool,
) -> Vec<CursorOrError> {
    let partition_count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    handler.charge_memory(partition_count * CURSOR_BYTES).await;

    let isolation = isolation(request.isolation_level);
    let leadership = leader_change.check(&handler.service);
    let mut parts = Vec::with_capacity(partition_count);
    for topic in &request.topics {
        for asked in &topic.partitions {
            let part = match &leadership {
                Ok(()) => {
                    FetchCursor::open(handler, topic, asked, is_confirmed).await.map(|it| it.with_isolation(isolation))
                }
                Err(moved) => Err(moved.clone()),
            };
            parts.push(part);
        }
    }
    parts
}

/// If the client is far behind, redirects its partitions with unread records to the followers, round-robin. A client
/// sends one fetch at a time to each broker, so it can then process one response while another follower reads the next.
fn redirect_backlog(
    handler: &Handler,
    software: &ClientSoftware,
    parts: &mut [CursorOrError],
    redirects: &mut Redirects,
) {
    if handler.version < REDIRECT_FROM_VERSION || handler.service.monitor().leads().is_none() {
        return;
    }

    let cursors = parts.iter().flatten();
    let backlog_bytes = cursors.map(FetchCursor::backlog_bytes).fold(0, u64::saturating_add);
    let followers = redirects.followers(&handler.service, software, backlog_bytes);
    if followers.is_empty() {
        return;
    }

    for cursor in parts.iter_mut().flatten() {
        if cursor.backlog_bytes() > 0 && redirects.try_redirect(cursor.partition_id(), cursor.next) {
            cursor.redirect = Some(followers[handler.service.next_redirect() % followers.len()]);
        }
    }
}

/// Reads the available records of each partition. Returns true if the response must be sent without waiting, because of
/// an error, a size limit or a redirect.
async fn read_partitions(
    handler: &mut Handler,
    parts: &mut [CursorOrError],
    size: &mut ResponseSize,
    first_unserved: &mut Option<PartitionId>,
) -> bool {
    let mut must_respond = false;
    let ordered = in_fair_order(parts, first_unserved.take());
    let began = clock::now();
    for part in ordered {
        if !size.is_empty() && began.elapsed() > READ_TIME_MAX {
            size.mark_full();
        }
        let Ok(cursor) = part else {
            must_respond = true;
            continue;
        };

        match cursor.read(handler, size).await {
            Ok(CursorPosition::AtEnd) => {}
            Ok(CursorPosition::RecordsLeft) => {
                must_respond = true;
                if first_unserved.is_none() && cursor.is_unserved() {
                    *first_unserved = Some(cursor.partition_id());
                }
            }
            Err(error) => {
                must_respond = true;
                *part = Err(error);
            }
        }
    }
    must_respond
}

/// Orders the partitions by id, starting at `first` and wrapping around. The order of the request cannot be used for
/// this, because clients change it between fetches. Without `first`, the order is unchanged.
fn in_fair_order(parts: &mut [CursorOrError], first: Option<PartitionId>) -> Vec<&mut CursorOrError> {
    let mut ordered: Vec<&mut CursorOrError> = parts.iter_mut().collect();
    if let Some(first) = first {
        ordered.sort_by_key(|part| match part {
            Ok(cursor) => cursor.partition_id().wrapping_sub(first),
            Err(_) => 0,
        });
    }
    ordered
}

/// Returns true if a partition should be read again, and false if the wait has ended for another reason.
async fn wait_for_records(
    handler: &Handler,
    parts: &[CursorOrError],
    deadline: Instant,
    interruption: impl Future<Output = ()>,
) -> bool {
    let positions = parts.iter().flatten().map(|cursor| (&cursor.reader, cursor.next)).collect();
    select! {
        () = clock::sleep_until(deadline) => false,
        () = interruption => false,
        waited = Reader::wait_for_any(&handler.service, positions) => waited.is_ok(),
    }
}

fn build_response(handler: &Handler, request: &FetchRequest, parts: Vec<CursorOrError>) -> FetchResponse {
    let mut parts = parts.into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (asked, part) in topic.partitions.iter().zip(&mut parts) {
            let mut fetched = match part.and_then(FetchCursor::finish) {
                Ok(fetched) => fetched,
                Err(error) => failed_partition(handler, error),
            };
            fetched.partition = asked.partition;
            fetched.aborted_transactions = (request.isolation_level == READ_COMMITTED).then(Vec::new);
            partitions.push(fetched);
        }
        topics.push(FetchTopic { name: topic.name.clone(), id: topic.id, partitions });
    }
    FetchResponse { topics, ..FetchResponse::default() }
}

fn failed_partition(handler: &Handler, error: KafkaError) -> FetchedPartition {
    let error = if is_by_id(handler) { error.for_topic_id() } else { error };
    FetchedPartition { error: handler.report_code(error), ..FetchedPartition::default() }
}

fn is_by_id(handler: &Handler) -> bool {
    handler.version >= FETCH_BY_ID_FROM_VERSION
}

pub fn isolation(level: i8) -> Isolation {
    if level == READ_COMMITTED { Isolation::Committed } else { Isolation::Uncommitted }
}

/// A negative limit counts as 0.
fn byte_limit(limit: i32) -> usize {
    limit.try_into().unwrap_or(0)
}

async fn open_reader(handler: &Handler, topic: &FetchTopic<FetchPartition>, number: i32) -> Result<Reader, KafkaError> {
    if !is_by_id(handler) {
        return handler.reader(Permission::READ, &topic.name, number).await;
    }

    let resolved = resolve_uuid(handler, topic.id).await?;
    let reader = handler.reader(Permission::READ, &resolved.name, number).await?;
    if resolved.id != reader.topic_id {
        return Err(ApiError::TopicDeleted { name: reader.topic }.into());
    }
    Ok(reader)
}

/// Where a cursor is after a read.
enum CursorPosition {
    AtEnd,
    /// A limit or a redirect has left records unread.
    RecordsLeft,
}

impl FetchCursor {
    async fn open(
        handler: &Handler,
        topic: &FetchTopic<FetchPartition>,
        asked: &FetchPartition,
        is_confirmed: &mut bool,
    ) -> Result<FetchCursor, KafkaError> {
        if *is_confirmed {
            match FetchCursor::open_locally(handler, topic, asked).await {
                // This node may lag: try again below.
                Err(error) if error.code == ErrorCode::OFFSET_OUT_OF_RANGE => {}
                opened => return opened,
            }
        }

        handler.confirm().await?;
        *is_confirmed = true;
        FetchCursor::open_locally(handler, topic, asked).await
    }

    /// Checks the offset against the records that this node has applied.
    async fn open_locally(
        handler: &Handler,
        topic: &FetchTopic<FetchPartition>,
        asked: &FetchPartition,
    ) -> Result<FetchCursor, KafkaError> {
        let reader = open_reader(handler, topic, asked.partition).await?;

        let next = asked.offset.cast_unsigned();
        // An offset that an open transaction holds back is valid: the fetch waits there.
        let partition = reader.state()?;
        let offsets = partition.first_offset..partition.next_offset;
        if next < offsets.start || next > offsets.end {
            return Err(ApiError::OffsetOutOfRange {
                asked: next,
                first: offsets.start,
                next: offsets.end,
                bookmark: None,
            }
            .into());
        }

        let bytes_left = byte_limit(asked.max_bytes);
        Ok(FetchCursor { reader, next, bytes_left, batches: Batches::default(), redirect: None })
    }

    fn with_isolation(self, isolation: Isolation) -> FetchCursor {
        FetchCursor { reader: self.reader.with_isolation(isolation), ..self }
    }

    /// Adds the next batches to the response, as far as the limits allow.
    async fn read(&mut self, handler: &mut Handler, size: &mut ResponseSize) -> Result<CursorPosition, KafkaError> {
        let end = self.reader.offsets()?.end;
        if self.next >= end {
            return Ok(CursorPosition::AtEnd);
        }
        let bytes_max = self.bytes_left.min(size.bytes_left());
        // A read for the last bytes of a large response often finds only a batch that does not fit.
        let is_nearly_full =
            size.bytes >= LARGE_RESPONSE_BYTES.get() && bytes_max < self.bytes_left.min(size.bytes / 4);
        let is_full = is_nearly_full || (bytes_max == 0 && !size.is_empty());
        if is_full || self.redirect.is_some() {
            return Ok(CursorPosition::RecordsLeft);
        }

        // The encoded response can be a second copy of a batch, and setting its append time makes a third one.
        let shows_append_time = self.reader.partition.shows_append_time();
        let copies = if shows_append_time { 3 } else { 2 };
        let memory_of = |length| copies * (length + BATCH_OVERHEAD_BYTES);
        let limits = ReadLimits::for_response(READ_RECORDS_MAX, bytes_max.max(1));
        let began = clock::now();
        let mut read = handler.batches(&self.reader, self.next, limits, memory_of).await?;
        while read.batches.is_empty() && read.next_offset < end && began.elapsed() < READ_TIME_MAX {
            read = handler.batches(&self.reader, read.next_offset, limits, memory_of).await?;
        }
        // The read found only a gap, such as aborted or compacted records. A client advances only when it receives a
        // batch, and Kafka Streams, Connect and Flink wait until they reach the end offset. So send a control batch at
        // the last offset of the gap.
        if read.batches.is_empty() {
            let marker = Batch::commit_marker();
            size.bytes += marker.bytes().len();
            self.batches.0.push(((read.next_offset - 1).cast_signed(), marker));
        }

        for stored in read.batches {
            let length = stored.batch.bytes().len();
            if length > size.bytes_left() && !size.is_empty() {
                // Further partitions would probably be read for nothing.
                size.mark_full();
                return Ok(CursorPosition::RecordsLeft);
            }
            size.bytes += length;
            self.add(stored, shows_append_time);
        }
        self.next = read.next_offset;
        Ok(if self.next < end { CursorPosition::RecordsLeft } else { CursorPosition::AtEnd })
    }

    fn add(&mut self, stored: StoredBatch, shows_append_time: bool) {
        let length = stored.batch.bytes().len();
        let record_count = record_count_from(&stored, self.next);
        self.reader.service.traffic().consumed.add(record_count, (length - HEADER_BYTES) as u64);
        self.next = stored.next_offset();
        self.bytes_left = self.bytes_left.saturating_sub(length);

        let mut batch = stored.batch;
        if shows_append_time {
            batch = batch.with_append_time(stored.append_time_ms.cast_signed());
        }
        self.batches.0.push((stored.first_offset.cast_signed(), batch));
    }

    fn finish(self) -> Result<FetchedPartition, KafkaError> {
        let partition = self.reader.state()?;
        Ok(FetchedPartition {
            high_watermark: partition.next_offset.cast_signed(),
            last_stable_offset: partition.stable_end().cast_signed(),
            log_start_offset: partition.first_offset.cast_signed(),
            preferred_read_replica: self.redirect.unwrap_or(-1),
            batches: self.batches,
            ..FetchedPartition::default()
        })
    }

    fn partition_id(&self) -> PartitionId {
        self.reader.partition.id()
    }

    fn backlog_bytes(&self) -> u64 {
        let has_unread = self.next < self.reader.end();
        self.reader.state().ok().filter(|_| has_unread).map_or(0, |state| bytes_behind(&state, self.next))
    }

    /// Whether the response has neither batches nor a redirect for this partition.
    fn is_unserved(&self) -> bool {
        self.batches.0.is_empty() && self.redirect.is_none()
    }
}
