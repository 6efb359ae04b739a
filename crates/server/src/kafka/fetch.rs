//! Fetch: reads the records that this node has applied, and waits for further ones.
//!
//! After OFFSET_OUT_OF_RANGE a client jumps to the start or the end, so the leader confirms this error. The leader also
//! confirms the first fetch of a connection: this node may lag, and a reader may stop at the end that it sees first.
//!
//! The node itself leaves out the batches of aborted transactions, so the list of aborted transactions is always empty.

use super::error::KafkaError;
use super::handler::Handler;
use super::redirects::{REDIRECT_FROM_VERSION, Redirects, bytes_behind};
use super::succession::Succession;
use super::topic_id::identify;
use super::versions::Software;
use crate::limits::READ_RECORDS_MAX;
use crate::read::{ReadLimits, Reader, records_from};
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_kafka::messages::{
    FETCH_BY_ID_FROM_VERSION, FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchedPartition, READ_COMMITTED,
};
use seedlog_kafka::{Batches, ErrorCode};
use seedlog_log::StoredBatch;
use seedlog_records::{Batch, HEADER_BYTES};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::memory::Budget;
use seedlog_runtime::select;
use seedlog_state::topics::{Isolation, PartitionId};
use std::pin::pin;
use std::time::Duration;

/// The memory of a batch beside its bytes.
const BATCH_BYTES: usize = 128;
/// The memory of the cursor of one partition, and of its wait.
const WAIT_BYTES: usize = 768;
/// A response of this size gains little from a few more bytes.
const LARGE_BYTES: usize = 2 << 20;
/// After reading for this time, the node responds with what it has. Thousands of quiet partitions on a slow disk would
/// otherwise take longer than the client waits.
const READING_MAX: Duration = Duration::from_millis(500);

/// The Fetch requests of one connection.
#[derive(Default)]
pub struct Fetches {
    /// Whether the leader has confirmed the state of this node for one of them.
    is_confirmed: bool,
    /// The first partition for which the last response had no room. The next fetch begins there, so that none starves.
    unserved: Option<PartitionId>,
    redirects: Redirects,
}

/// The progress of a request in one partition.
struct Cursor {
    reader: Reader,
    /// The next offset to read.
    next: u64,
    /// How many bytes the client still accepts from this partition.
    bytes_left: usize,
    batches: Batches,
    /// The broker that the client should ask instead. Clients drop the records that come with a redirect.
    redirect: Option<i32>,
}

/// One partition of a request. An error replaces its cursor.
type Part = Result<Cursor, KafkaError>;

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

/// `interruption` ends the wait: a connection that its client has closed must not keep its memory, and a further
/// request must not wait.
pub async fn fetch(
    handler: &mut Handler,
    request: FetchRequest,
    fetches: &mut Fetches,
    succession: &Succession,
    software: &Software,
    interruption: impl Future<Output = ()>,
) -> FetchResponse {
    if request.session_epoch > 0 {
        let error = KafkaError::new(ErrorCode::FETCH_SESSION_ID_NOT_FOUND, "seedlog does not support fetch sessions");
        return FetchResponse { error: handler.code(error), ..FetchResponse::default() };
    }

    let requested_wait_ms = u32::try_from(request.max_wait_ms).unwrap_or(0);
    let wait_ms = requested_wait_ms.min(handler.service.limits().wait_ms_max);
    let deadline = clock::now() + Duration::from_millis(wait_ms.into());

    let mut parts = open_all(handler, &request, succession, &mut fetches.is_confirmed).await;
    redirect_backlog(handler, software, &mut parts, &mut fetches.redirects);

    let bytes_min = byte_limit(request.min_bytes);
    let bytes_max = byte_limit(request.max_bytes).min(Budget::current().fetch_bytes());
    let mut size = ResponseSize { bytes: 0, max: bytes_max };
    let mut interruption = pin!(interruption);
    loop {
        let must_respond = read_all(handler, &mut parts, &mut size, &mut fetches.unserved).await;
        if must_respond || size.bytes >= bytes_min {
            break;
        }

        handler.call.waits();
        let has_new_records = wait_for_records(handler, &parts, deadline, &mut interruption).await;
        if !has_new_records {
            break;
        }
    }

    response(handler, &request, parts)
}

/// Returns one part for each partition, in the order of the request.
async fn open_all(
    handler: &mut Handler,
    request: &FetchRequest,
    succession: &Succession,
    is_confirmed: &mut bool,
) -> Vec<Part> {
    let partition_count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    handler.charge_memory(partition_count * WAIT_BYTES).await;

    let isolation = isolation(request.isolation_level);
    let leadership = succession.check(&handler.service);
    let mut parts = Vec::with_capacity(partition_count);
    for topic in &request.topics {
        for asked in &topic.partitions {
            let part = match &leadership {
                Ok(()) => {
                    Cursor::open(handler, topic, asked, is_confirmed).await.map(|it| it.with_isolation(isolation))
                }
                Err(moved) => Err(moved.clone()),
            };
            parts.push(part);
        }
    }
    parts
}

/// Sends the partitions with unread records to the followers in turn, if the client has a backlog. A client has one
/// fetch at a time for each broker, so it can then process one response while another follower reads the next.
fn redirect_backlog(handler: &Handler, software: &Software, parts: &mut [Part], redirects: &mut Redirects) {
    if handler.version < REDIRECT_FROM_VERSION || handler.service.monitor().leads().is_none() {
        return;
    }

    let cursors = parts.iter().flatten();
    let backlog_bytes = cursors.map(Cursor::backlog_bytes).fold(0, u64::saturating_add);
    let followers = redirects.followers(&handler.service, software, backlog_bytes);
    if followers.is_empty() {
        return;
    }

    for cursor in parts.iter_mut().flatten() {
        if cursor.backlog_bytes() > 0 && redirects.add(cursor.partition_id(), cursor.next) {
            cursor.redirect = Some(followers[handler.service.next_redirect() % followers.len()]);
        }
    }
}

/// Reads what each partition has. Returns true if the client must not wait: after an error, a limit or a redirect.
async fn read_all(
    handler: &mut Handler,
    parts: &mut [Part],
    size: &mut ResponseSize,
    unserved: &mut Option<PartitionId>,
) -> bool {
    let mut must_respond = false;
    let ordered = in_fair_order(parts, unserved.take());
    let began = clock::now();
    for part in ordered {
        if !size.is_empty() && began.elapsed() > READING_MAX {
            size.mark_full();
        }
        let Ok(cursor) = part else {
            must_respond = true;
            continue;
        };

        match cursor.read(handler, size).await {
            Ok(Progress::AtEnd) => {}
            Ok(Progress::RecordsLeft) => {
                must_respond = true;
                if unserved.is_none() && cursor.is_unserved() {
                    *unserved = Some(cursor.partition_id());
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

/// Begins with the partition `first`, if there is one. Clients change the order of their partitions, so the others
/// follow by id, wrapping around.
fn in_fair_order(parts: &mut [Part], first: Option<PartitionId>) -> Vec<&mut Part> {
    let mut ordered: Vec<&mut Part> = parts.iter_mut().collect();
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
    parts: &[Part],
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

fn response(handler: &Handler, request: &FetchRequest, parts: Vec<Part>) -> FetchResponse {
    let mut parts = parts.into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (asked, part) in topic.partitions.iter().zip(&mut parts) {
            let mut fetched = match part.and_then(Cursor::finish) {
                Ok(fetched) => fetched,
                Err(error) => failed(handler, error),
            };
            fetched.partition = asked.partition;
            fetched.aborted_transactions = (request.isolation_level == READ_COMMITTED).then(Vec::new);
            partitions.push(fetched);
        }
        topics.push(FetchTopic { name: topic.name.clone(), id: topic.id, partitions });
    }
    FetchResponse { topics, ..FetchResponse::default() }
}

fn failed(handler: &Handler, error: KafkaError) -> FetchedPartition {
    let error = if is_by_id(handler) { error.of_topic_id() } else { error };
    FetchedPartition { error: handler.code(error), ..FetchedPartition::default() }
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

    let identified = identify(handler, topic.id).await?;
    let reader = handler.reader(Permission::READ, &identified.name, number).await?;
    if identified.id != reader.topic_id {
        return Err(ApiError::TopicDeleted { name: reader.topic }.into());
    }
    Ok(reader)
}

/// Where a cursor is after a read.
enum Progress {
    AtEnd,
    /// A limit or a redirect has left records unread.
    RecordsLeft,
}

impl Cursor {
    async fn open(
        handler: &Handler,
        topic: &FetchTopic<FetchPartition>,
        asked: &FetchPartition,
        is_confirmed: &mut bool,
    ) -> Result<Cursor, KafkaError> {
        if *is_confirmed {
            match Cursor::open_locally(handler, topic, asked).await {
                // This node may lag: try again below.
                Err(error) if error.code == ErrorCode::OFFSET_OUT_OF_RANGE => {}
                opened => return opened,
            }
        }

        handler.confirm().await?;
        *is_confirmed = true;
        Cursor::open_locally(handler, topic, asked).await
    }

    /// Checks the offset against the records that this node has applied.
    async fn open_locally(
        handler: &Handler,
        topic: &FetchTopic<FetchPartition>,
        asked: &FetchPartition,
    ) -> Result<Cursor, KafkaError> {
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
        Ok(Cursor { reader, next, bytes_left, batches: Batches::default(), redirect: None })
    }

    fn with_isolation(self, isolation: Isolation) -> Cursor {
        Cursor { reader: self.reader.with_isolation(isolation), ..self }
    }

    /// Adds the next batches to the response, as far as the limits allow.
    async fn read(&mut self, handler: &mut Handler, size: &mut ResponseSize) -> Result<Progress, KafkaError> {
        let end = self.reader.offsets()?.end;
        if self.next >= end {
            return Ok(Progress::AtEnd);
        }
        let bytes_max = self.bytes_left.min(size.bytes_left());
        // A read for the last bytes of a large response often finds only a batch that does not fit.
        let is_nearly_full = size.bytes >= LARGE_BYTES && bytes_max < self.bytes_left.min(size.bytes / 4);
        let is_full = is_nearly_full || (bytes_max == 0 && !size.is_empty());
        if is_full || self.redirect.is_some() {
            return Ok(Progress::RecordsLeft);
        }

        // The encoded response can be a second copy of a batch, and setting its append time makes a third one.
        let shows_append_time = self.reader.partition.shows_append_time();
        let copies = if shows_append_time { 3 } else { 2 };
        let memory_of = |length| copies * (length + BATCH_BYTES);
        let limits = ReadLimits::for_response(READ_RECORDS_MAX, bytes_max.max(1));
        let began = clock::now();
        let mut read = handler.batches(&self.reader, self.next, limits, memory_of).await?;
        while read.batches.is_empty() && read.next_offset < end && began.elapsed() < READING_MAX {
            read = handler.batches(&self.reader, read.next_offset, limits, memory_of).await?;
        }
        // Only a batch moves a client past a gap. Kafka Streams, Connect and Flink wait until they reach the end.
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
                return Ok(Progress::RecordsLeft);
            }
            size.bytes += length;
            self.add(stored, shows_append_time);
        }
        self.next = read.next_offset;
        Ok(if self.next < end { Progress::RecordsLeft } else { Progress::AtEnd })
    }

    fn add(&mut self, stored: StoredBatch, shows_append_time: bool) {
        let length = stored.batch.bytes().len();
        let record_count = records_from(&stored, self.next);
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

    fn is_unserved(&self) -> bool {
        self.batches.0.is_empty() && self.redirect.is_none()
    }
}
