//! Fetch: reads the records that this node has applied, and waits for further ones.
//!
//! This node may lag, so it catches up with the leader in two cases: before it reports OFFSET_OUT_OF_RANGE, which makes
//! a client reset its position, and at the first fetch of a connection, because a consumer may stop at the first end
//! offset that it sees.
//!
//! The node itself leaves out the batches of aborted transactions, so the list of aborted transactions is always empty.
//!
//! `cursors.rs` opens the partitions of a request, and `read.rs` fills the response.

mod cursors;
mod read;

use super::error::KafkaError;
use super::handler::Handler;
use super::leader_change::LeaderChangeNotice;
use super::redirects::{ReadRoute, Redirects, RequestedRead};
use super::replicas::declared_factor;
use super::throttle::Throttle;
use super::versions::ClientSoftware;
use crate::read::while_running;
use cursors::{CursorOrError, FetchCursor, FetchCursors};
pub(super) use read::batch_memory;
use read::{ResponseSize, read_partitions};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    FETCH_BY_ID_FROM_VERSION, FetchRequest, FetchResponse, FetchTopic, FetchedPartition, READ_COMMITTED,
};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::memory::Budget;
use seedlog_runtime::select;
use seedlog_state::quotas::QuotaKind;
use seedlog_state::topics::{Isolation, PartitionId};
use std::future::pending;
use std::pin::pin;
use std::time::Duration;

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

    let bytes_max =
        byte_limit(request.max_bytes).min(Budget::current().fetch_bytes()).min(quota_bytes.unwrap_or(usize::MAX));
    let mut size = ResponseSize::new(byte_limit(request.min_bytes), bytes_max);
    let mut route = None;
    let mut interruption = pin!(interruption);

    let mut cursors = FetchCursors::open(handler, &request, leader_change, &mut fetches.is_confirmed).await;
    if cursors.parts.is_empty() && !size.has_enough() {
        wait_for_change(handler, pending(), deadline, &mut interruption).await;
    }
    while let Some(view) = cursors.take_view(handler).await {
        route.get_or_insert_with(|| {
            redirect(handler, client.software, &request.rack_id, &mut cursors, &mut fetches.redirects)
        });
        let evicted = read_partitions(handler, &view, &mut cursors, &mut size, &mut fetches.first_unserved).await;
        // The loads continue while the response is on its way.
        let loaded = view.start_loads(&evicted);
        if size.has_enough() || !cursors.can_wait(size.is_empty()) {
            break;
        }

        let change = async {
            select! {
                () = view.changed() => {}
                () = loaded => {}
            }
        };
        let has_changed = wait_for_change(handler, change, deadline, &mut interruption).await;
        if !has_changed {
            break;
        }
    }

    let at_end = cursors.parts.iter().flatten().filter(|cursor| !cursor.has_unread_records());
    let route = route.unwrap_or(ReadRoute::Stay);
    fetches.redirects.note_response(&handler.service, &route, at_end.map(|cursor| cursor.partition.id));

    let throttle_time_ms = client.throttle.charge(&handler.service, QuotaKind::Consumer, client.id, size.bytes());
    FetchResponse { throttle_time_ms, ..build_response(handler, &request, cursors.parts) }
}

/// Names another broker for the partitions that this node should not serve.
fn redirect(
    handler: &Handler,
    software: &ClientSoftware,
    rack: &str,
    cursors: &mut FetchCursors,
    redirects: &mut Redirects,
) -> ReadRoute {
    let backlog_bytes = cursors.parts.iter().flatten().map(FetchCursor::backlog_bytes).fold(0, u64::saturating_add);
    let route = ReadRoute::of(&handler.service, handler.version, software, rack, backlog_bytes);
    if matches!(route, ReadRoute::Stay) {
        return route;
    }

    let factors: Vec<_> = cursors.topics.iter().map(|topic| declared_factor(&topic.handle)).collect();
    for cursor in cursors.parts.iter_mut().flatten() {
        let read = RequestedRead {
            id: cursor.partition.id,
            number: cursor.number,
            declared_factor: factors[cursor.topic],
            offset: cursor.next,
            backlog_bytes: cursor.backlog_bytes(),
        };
        cursor.redirect = redirects.target(handler, &route, read);
    }
    route
}

/// Returns true after `change`, and false if the wait has ended for another reason.
async fn wait_for_change(
    handler: &mut Handler,
    change: impl Future<Output = ()>,
    deadline: Instant,
    interruption: impl Future<Output = ()>,
) -> bool {
    handler.call.mark_as_waiting();
    select! {
        () = clock::sleep_until(deadline) => false,
        () = interruption => false,
        waited = while_running(&handler.service, change) => waited.is_ok(),
    }
}

fn build_response(handler: &Handler, request: &FetchRequest, parts: Vec<CursorOrError>) -> FetchResponse {
    let mut parts = parts.into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (asked, part) in topic.partitions.iter().zip(&mut parts) {
            let mut fetched = match part {
                Ok(cursor) => cursor.into_response(),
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
