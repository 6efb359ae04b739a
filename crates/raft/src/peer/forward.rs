//! Sends the produce calls of a follower to the leader. All calls share one stream, so the leader proposes them in the
//! order in which the follower received them.

use super::ack_timeout::InFlightRequests;
use super::budget::payload_bytes_max;
use super::forward_response::{self, ProposeResult};
use super::peers::Peers;
use super::stream_guard::{StreamGuard, cancellable};
use crate::error::{LeaderHint, ProposeError};
use crate::propose::admission::EntryDraft;
use crate::propose::backlog::BacklogPermit;
use crate::server_metrics::ServerMetrics;
use crate::storage::entry_reservation::EntryReservation;
use futures_util::stream::{self, Stream, StreamExt};
use prost::Message as _;
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::rpc::node_wire as as_encoded;
use seedlog_runtime::{Mutex, select};
use seedlog_state::entry::CheckedBytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

/// The tag and the length of the field `trace`.
const TRACE_FIELD_BYTES: usize = 4;

/// Forwards proposals to the leader.
#[derive(Clone)]
pub struct Forwarder {
    peers: Peers,
    server_metrics: ServerMetrics,
    response_timeout: Duration,
    stream: Arc<Mutex<Option<LeaderStream>>>,
}

struct LeaderStream {
    leader_id: NodeId,
    calls: mpsc::UnboundedSender<QueuedCall>,
}

struct QueuedCall {
    trace: Option<v1::Trace>,
    command: bool,
    payload: CheckedBytes,
    waiting: WaitingCaller,
    /// Kept until the call is sent, even if its caller waits no longer.
    reserved: EntryReservation,
}

/// The channel to the caller of a forwarded call, and the permit that the call holds in this node's backlog.
struct WaitingCaller {
    caller: oneshot::Sender<ProposeResult>,
    backlog_permit: Option<BacklogPermit>,
}

impl Forwarder {
    pub(crate) fn new(peers: Peers, server_metrics: ServerMetrics, response_timeout: Duration) -> Forwarder {
        Forwarder { peers, server_metrics, response_timeout, stream: Arc::default() }
    }

    /// Queues a proposal for the leader. If the sender of the response is dropped, the proposal was never sent.
    pub fn submit(
        &self,
        leader: &LeaderHint,
        trace: Option<v1::Trace>,
        draft: &EntryDraft,
        reserved: EntryReservation,
        backlog_permit: Option<BacklogPermit>,
    ) -> oneshot::Receiver<ProposeResult> {
        let (caller, response) = oneshot::channel();
        let mut call = QueuedCall {
            trace,
            command: draft.is_command(),
            payload: draft.payload.clone(),
            waiting: WaitingCaller { caller, backlog_permit },
            reserved,
        };

        let mut current_stream = self.stream.lock();
        if let Some(open) = &*current_stream
            && open.leader_id == leader.node_id
        {
            match open.calls.send(call) {
                Ok(()) => return response,
                // The stream has ended, so the call opens a new one.
                Err(returned) => call = returned.0,
            }
        }

        let (calls, queue) = mpsc::unbounded_channel();
        // This cannot fail, because `queue` still exists.
        let _ = calls.send(call);
        *current_stream = Some(LeaderStream { leader_id: leader.node_id, calls });
        let timeout = LeaderTimeout {
            leader_id: leader.node_id,
            server_metrics: self.server_metrics.clone(),
            while_leading: self.response_timeout,
            once_replaced: self.peers.peer_timeout,
        };
        drop(seedlog_runtime::spawn(run_stream(self.peers.clone(), leader.clone(), timeout, queue)));
        response
    }
}

/// The calls that were sent and have no response yet.
#[derive(Clone, Default)]
struct PendingCalls {
    inner: Arc<Mutex<CallTable>>,
}

#[derive(Default)]
struct CallTable {
    has_ended: bool,
    next_id: u64,
    by_id: BTreeMap<u64, WaitingCaller>,
}

impl PendingCalls {
    /// Returns the id for the call's response. `None` if the stream has ended.
    fn add(&self, waiting: WaitingCaller) -> Option<u64> {
        let mut inner = self.inner.lock();
        if inner.has_ended {
            return None;
        }

        let id = inner.next_id;
        inner.next_id += 1;
        inner.by_id.insert(id, waiting);
        Some(id)
    }

    fn complete(&self, id: u64, applied: ProposeResult) {
        if let Some(WaitingCaller { caller, backlog_permit }) = self.inner.lock().by_id.remove(&id) {
            if let Some(backlog_permit) = backlog_permit.filter(|_| applied.is_ok()) {
                backlog_permit.note_committed();
            }
            // The receiver may be gone.
            let _ = caller.send(applied);
        }
    }

    fn end(&self, reason: &str) {
        let mut inner = self.inner.lock();
        inner.has_ended = true;
        for WaitingCaller { caller, .. } in std::mem::take(&mut inner.by_id).into_values() {
            let _ = caller.send(Err(ProposeError::Unknown { reason: reason.to_owned() }));
        }
    }
}

/// How long a stream waits for the next response of the leader.
///
/// Unanswered calls hold this node's memory and backlog. If a leader is cut off, they would block the writes to its
/// successor for the whole response timeout. So a leader that was replaced gets much less time.
struct LeaderTimeout {
    leader_id: NodeId,
    server_metrics: ServerMetrics,
    while_leading: Duration,
    once_replaced: Duration,
}

impl LeaderTimeout {
    /// Returns the reason when the timeout has expired.
    async fn expired(mut self, in_flight: &InFlightRequests) -> String {
        let LeaderTimeout { while_leading, once_replaced, .. } = self;
        // The two timeouts alternate, because a replaced leader can be elected again.
        loop {
            select! {
                () = in_flight.wait_until_overdue(while_leading) => return format!("no response for {while_leading:?}"),
                () = self.wait_until_replaced_is(true) => {}
            }
            select! {
                () = in_flight.wait_until_silent(once_replaced) => {
                    return format!("no response for {once_replaced:?}, and another node leads");
                }
                () = self.wait_until_replaced_is(false) => {}
            }
        }
    }

    async fn wait_until_replaced_is(&mut self, wanted: bool) {
        loop {
            let current_leader = self.server_metrics.borrow_watched().current_leader;
            let is_replaced = current_leader.is_some_and(|node_id| node_id != self.leader_id);
            if is_replaced == wanted {
                return;
            }
            if self.server_metrics.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}

/// Runs one stream to the leader until it fails or times out. The outcome of all unanswered calls is then unknown.
async fn run_stream(
    peers: Peers,
    leader: LeaderHint,
    timeout: LeaderTimeout,
    queue: mpsc::UnboundedReceiver<QueuedCall>,
) {
    let pending = PendingCalls::default();
    let in_flight = InFlightRequests::default();
    let route = peers.route(leader.node_id);
    let requests = encode_requests(route, queue, pending.clone(), in_flight.clone());
    let (_guard, requests): (StreamGuard, _) = cancellable(requests);
    let ended = select! {
        ended = exchange(&peers, &leader, requests, &pending, &in_flight) => ended,
        reason = timeout.expired(&in_flight) => Status::deadline_exceeded(reason),
    };
    let reason = format!("the leader, node {} at {}, failed: {}", leader.node_id, leader.rpc_addr, ended.message());
    pending.end(&reason);
}

/// Turns the queued calls into requests, and registers each as pending. Only the first request carries the route.
fn encode_requests(
    route: Option<v1::Route>,
    queue: mpsc::UnboundedReceiver<QueuedCall>,
    pending: PendingCalls,
    in_flight: InFlightRequests,
) -> impl Stream<Item = v1::ForwardRequest> + Send + 'static {
    stream::unfold((route, queue), move |(route, mut queue)| {
        let pending = pending.clone();
        let in_flight = in_flight.clone();
        async move {
            let QueuedCall { trace, command, payload, waiting, reserved: _reserved } = queue.recv().await?;
            let id = pending.add(waiting)?;
            in_flight.note_sent(payload.len());
            // Omit the trace context if it would make the message too large.
            let trace =
                trace.filter(|trace| payload.len() + TRACE_FIELD_BYTES + trace.encoded_len() <= payload_bytes_max());
            let payload_crc = payload.crc();
            let payload = payload.into_bytes();
            Some((v1::ForwardRequest { route, id, command, payload, payload_crc, trace }, (None, queue)))
        }
    })
}

/// Sends the requests and passes each response to its caller. Returns the status with which the stream ended.
async fn exchange(
    peers: &Peers,
    leader: &LeaderHint,
    requests: impl Stream<Item = v1::ForwardRequest> + Send + 'static,
    pending: &PendingCalls,
    in_flight: &InFlightRequests,
) -> Status {
    let peer = match peers.connection(leader.node_id, &leader.rpc_addr) {
        Ok(peer) => peer,
        Err(status) => return status,
    };

    let mut responses = match peer.client().forward(requests).await.inspect_err(|_| peer.note_failure()) {
        Ok(responses) => responses.into_inner(),
        Err(status) => return status,
    };

    loop {
        match responses.next().await.map(|response| response.and_then(as_encoded)) {
            Some(Ok(response)) => {
                in_flight.note_response();
                pending.complete(response.id, forward_response::decode(response.result));
            }
            Some(Err(status)) => return status,
            None => return Status::unavailable("the leader ended the stream"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn when_a_stream_ends_sent_calls_have_an_unknown_outcome_and_others_are_dropped() {
        let pending = PendingCalls::default();
        let (caller, response) = oneshot::channel();
        assert_eq!(pending.add(WaitingCaller { caller, backlog_permit: None }), Some(0));
        pending.end("gone");
        assert_eq!(response.await.unwrap(), Err(ProposeError::Unknown { reason: "gone".into() }));
        let (caller, response) = oneshot::channel();
        assert_eq!(pending.add(WaitingCaller { caller, backlog_permit: None }), None);
        assert!(response.await.is_err());
    }
}
