//! Fetch: reads the records that this node has applied, and waits for further ones.
//!
//! After OFFSET_OUT_OF_RANGE a client jumps to the start or the end, so the leader confirms this error. The leader also
//! confirms the first fetch of a connection: this node may lag, and a reader may stop at the end that it sees first.

use super::error::KafkaError;
use super::handler::Handler;
use super::redirects::{REDIRECT_FROM_VERSION, Redirects, bytes_behind};
use super::succession::Succession;
use super::topic_id::identify;
use super::versions::Software;
use crate::limits::READ_RECORDS_MAX;
use crate::open::Target;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use seedlog_api::ApiError;
use seedlog_auth::Action;
use seedlog_kafka::messages::{
    FETCH_BY_ID_FROM_VERSION, FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchedPartition, READ_COMMITTED,
};
use seedlog_kafka::{Batches, ErrorCode};
use seedlog_log::{PartitionId, StoredBatch};
use seedlog_raft::Partition;
use seedlog_records::HEADER_BYTES;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::{buggify, clock, select};
use std::pin::pin;
use std::time::Duration;

/// The memory of a batch beside its bytes.
const BATCH_BYTES: usize = 128;
/// The memory of the cursor of one partition, and of its wait.
const WAIT_BYTES: usize = 768;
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
    name: String,
    partition: Partition,
    next: u64,
    /// How many bytes the client still takes from this partition.
    room: usize,
    batches: Batches,
    /// The broker that the client should ask instead. Clients drop the records that come with a redirect.
    redirect: Option<i32>,
}

/// The bytes of all batches in the response, and their limit.
struct Size {
    bytes: usize,
    max: usize,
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
        let error = KafkaError::new(ErrorCode::FETCH_SESSION_ID_NOT_FOUND, "seedlog has no fetch sessions");
        return FetchResponse { error: handler.code(error), ..FetchResponse::default() };
    }
    let wait_ms = u32::try_from(request.max_wait_ms).unwrap_or(0).min(handler.service.limits().wait_ms_max);
    let deadline = clock::now() + Duration::from_millis(wait_ms.into());
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    handler.charge_memory(count * WAIT_BYTES).await;
    let mut cursors = Vec::with_capacity(count);
    let leadership = succession.check(&handler.service);
    for topic in &request.topics {
        for asked in &topic.partitions {
            cursors.push(match leadership.clone() {
                Ok(()) => Cursor::open(handler, topic, asked, &mut fetches.is_confirmed).await,
                Err(moved) => Err(moved),
            });
        }
    }
    redirect(handler, software, &mut cursors, &mut fetches.redirects);

    let mut size = Size { bytes: 0, max: bytes(request.max_bytes).min(Budget::current().fetch_bytes()) };
    let mut interruption = pin!(interruption);
    loop {
        let is_complete = read_all(handler, &mut cursors, &mut size, &mut fetches.unserved).await;
        if is_complete || size.bytes >= bytes(request.min_bytes) {
            break;
        }
        handler.call.waits();
        let mut grown: FuturesUnordered<_> =
            cursors.iter().flatten().map(|it| it.partition.wait_for(it.next)).collect();
        select! {
            () = clock::sleep_until(deadline) => break,
            () = &mut interruption => break,
            () = handler.service.stopping().wait() => break,
            _ = handler.service.monitor().out_of_service() => break,
            Some(()) = grown.next() => if handler.service.monitor().stop_reason().is_some() {
                break;
            },
        }
    }
    let mut results = cursors.into_iter().map(|cursor| cursor?.finish(handler));
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut results).map(|(asked, result)| FetchedPartition {
            partition: asked.partition,
            aborted_transactions: (request.isolation_level == READ_COMMITTED).then(Vec::new),
            ..result.unwrap_or_else(|error| failed(handler, error))
        });
        FetchTopic { name: topic.name.clone(), id: topic.id, partitions: partitions.collect() }
    });
    FetchResponse { topics: topics.collect(), ..FetchResponse::default() }
}

fn is_by_id(handler: &Handler) -> bool {
    handler.version >= FETCH_BY_ID_FROM_VERSION
}

fn failed(handler: &Handler, error: KafkaError) -> FetchedPartition {
    let error = if is_by_id(handler) { error.of_topic_id() } else { error };
    FetchedPartition { error: handler.code(error), ..FetchedPartition::default() }
}

fn bytes(limit: i32) -> usize {
    limit.try_into().unwrap_or(0)
}

/// Sends the partitions with unread records to a follower, if the client has a backlog.
fn redirect(
    handler: &Handler,
    software: &Software,
    cursors: &mut [Result<Cursor, KafkaError>],
    redirects: &mut Redirects,
) {
    if handler.version < REDIRECT_FROM_VERSION || handler.service.monitor().leads().is_none() {
        return;
    }
    let behind = |cursor: &Cursor| cursor.partition.state().map_or(0, |state| bytes_behind(&state, cursor.next));
    let behind_bytes = cursors.iter().flatten().map(behind).fold(0, u64::saturating_add);
    let Some(follower) = redirects.follower(&handler.service, software, behind_bytes) else { return };
    for cursor in cursors.iter_mut().flatten() {
        if behind(cursor) > 0 && redirects.add(cursor.partition.id(), cursor.next) {
            cursor.redirect = Some(follower);
        }
    }
}

/// Reads what each partition has. Returns true if the client should not wait: after an error, or at a limit.
async fn read_all(
    handler: &mut Handler,
    cursors: &mut [Result<Cursor, KafkaError>],
    size: &mut Size,
    unserved: &mut Option<PartitionId>,
) -> bool {
    let mut in_turn: Vec<_> = cursors.iter_mut().collect();
    if let Some(first) = unserved.take() {
        // Clients change the order of their partitions, so the turns follow the ids.
        in_turn.sort_by_key(|slot| slot.as_ref().ok().map(|cursor| cursor.partition.id().wrapping_sub(first)));
    }
    let began = clock::now();
    let mut is_complete = false;
    for slot in in_turn {
        if size.bytes > 0 && began.elapsed() > READING_MAX {
            size.max = 0;
        }
        if let Ok(cursor) = slot {
            match cursor.read(handler, size).await {
                Ok(has_more) => {
                    is_complete |= has_more;
                    if has_more && cursor.batches.0.is_empty() && cursor.redirect.is_none() {
                        unserved.get_or_insert(cursor.partition.id());
                    }
                }
                Err(error) => *slot = Err(error),
            }
        }
        is_complete |= slot.is_err();
    }
    is_complete
}

impl Cursor {
    async fn open(
        handler: &Handler,
        topic: &FetchTopic<FetchPartition>,
        asked: &FetchPartition,
        is_confirmed: &mut bool,
    ) -> Result<Cursor, KafkaError> {
        if *is_confirmed {
            match Cursor::local(handler, topic, asked).await {
                Err(error) if error.code == ErrorCode::OFFSET_OUT_OF_RANGE => {}
                opened => return opened,
            }
        }
        handler.confirm().await?;
        *is_confirmed = true;
        Cursor::local(handler, topic, asked).await
    }

    async fn local(
        handler: &Handler,
        topic: &FetchTopic<FetchPartition>,
        asked: &FetchPartition,
    ) -> Result<Cursor, KafkaError> {
        let identified = if is_by_id(handler) { Some(identify(handler, topic.id).await?) } else { None };
        let name = identified.as_ref().map_or(&*topic.name, |identified| &identified.name);
        let Target { partition, topic_id, .. } =
            handler.partition(Some(Action::Consume), name, asked.partition).await?;
        if identified.as_ref().is_some_and(|identified| identified.id != topic_id) {
            return Err(ApiError::TopicDeleted { name: name.to_owned() }.into());
        }

        let next = asked.offset.cast_unsigned();
        let room = bytes(asked.max_bytes);
        let cursor =
            Cursor { name: name.to_owned(), partition, next, room, batches: Batches::default(), redirect: None };
        match cursor.range(handler)? {
            (first, end) if (first..=end).contains(&next) => Ok(cursor),
            (first, end) => Err(ApiError::OffsetOutOfRange { asked: next, first, next: end }.into()),
        }
    }

    fn range(&self, handler: &Handler) -> Result<(u64, u64), ApiError> {
        self.partition.local_range().map_err(|error| handler.service.read_error(error, &self.name))
    }

    /// Adds the next batches. Returns whether a limit has left records unread. The first batch of a response is
    /// complete even beyond the limits, so that each reader makes progress.
    async fn read(&mut self, handler: &mut Handler, size: &mut Size) -> Result<bool, KafkaError> {
        let end = self.range(handler)?.1;
        let room = self.room.min(size.max.saturating_sub(size.bytes));
        if self.next >= end || self.redirect.is_some() || (room == 0 && size.bytes > 0) {
            return Ok(self.next < end);
        }
        // The access control list may have changed during the wait.
        handler.open(Some(Action::Consume), &self.name).await?;
        let records_max = if buggify!("few_records") { 1 } else { READ_RECORDS_MAX };
        handler.charge_memory(0).await;
        let read = self.partition.read(self.next, records_max, room.max(1)).await;
        let read = read.map_err(|error| handler.service.read_error(error, &self.name))?;
        // The encoded response is a second copy, and a batch with its append time a third one.
        let shows_append_time = self.partition.shows_append_time();
        let memory: usize = read.iter().map(|stored| stored.batch.bytes().len() + BATCH_BYTES).sum();
        handler.charge_memory(memory * (2 + usize::from(shows_append_time))).await;
        for stored in read {
            let length = stored.batch.bytes().len();
            let next = stored.next_offset();
            if size.bytes > 0 && size.bytes + length > size.max {
                // Further partitions would probably be read for nothing.
                size.max = 0;
                break;
            }
            handler.service.traffic().consumed.add(next - self.next, (length - HEADER_BYTES) as u64);
            self.next = next;
            self.room = self.room.saturating_sub(length);
            size.bytes += length;
            let StoredBatch { first_offset, append_time_ms, batch, .. } = stored;
            let batch = if shows_append_time { batch.with_append_time(append_time_ms.cast_signed()) } else { batch };
            self.batches.0.push((first_offset.cast_signed(), batch));
        }
        Ok(self.next < end)
    }

    fn finish(self, handler: &Handler) -> Result<FetchedPartition, KafkaError> {
        let (first, end) = self.range(handler)?;
        Ok(FetchedPartition {
            high_watermark: end.cast_signed(),
            last_stable_offset: end.cast_signed(),
            log_start_offset: first.cast_signed(),
            preferred_read_replica: self.redirect.unwrap_or(-1),
            batches: self.batches,
            ..FetchedPartition::default()
        })
    }
}
