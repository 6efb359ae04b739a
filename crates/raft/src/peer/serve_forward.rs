//! The leader's side of `forward.rs`: proposes the calls of a follower in order, and responds to each when it is
//! applied.

use super::forward_response;
use crate::error::ProposeError;
use crate::node::Node;
use crate::propose::admission::EntryDraft;
use crate::propose::pending::PendingProposal;
use crate::telemetry::from_wire;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::rpc::node_wire as as_encoded;
use seedlog_runtime::{ResourceOwner, clock, select};
use seedlog_state::entry::{self, CheckedBytes};
use seedlog_trace::{Call, SpanKind, Tracer};
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::Status;

/// A forwarded call that this node has proposed or refused.
struct ProposedCall {
    id: u64,
    call: Option<Arc<Call>>,
    pending: Result<PendingProposal, ProposeError>,
}

/// Returns the responses to the calls of the follower `from`.
pub fn serve(
    node: Node,
    from: NodeId,
    requests: impl Stream<Item = Result<v1::ForwardRequest, Status>> + Send + 'static,
) -> mpsc::Receiver<Result<v1::ForwardResponse, Status>> {
    /// How many responses wait for the transport.
    const RESPONSES_AHEAD: Threshold = Threshold::new(64, "small_windows", 1);
    let (sender, responses) = mpsc::channel(RESPONSES_AHEAD.get());
    drop(seedlog_runtime::spawn(serve_stream(node, from, requests, sender)));
    responses
}

async fn serve_stream(
    node: Node,
    from: NodeId,
    requests: impl Stream<Item = Result<v1::ForwardRequest, Status>> + Send + 'static,
    responses: mpsc::Sender<Result<v1::ForwardResponse, Status>>,
) {
    let node = node.on_behalf_of(ResourceOwner::Follower { node_id: from });
    let mut requests = Box::pin(requests.fuse());
    let mut awaiting_outcome: FuturesUnordered<BoxFuture<'static, v1::ForwardResponse>> = FuturesUnordered::new();
    // The proposal that waits for memory. Responses must continue meanwhile, because they release memory.
    let mut proposing: Option<BoxFuture<'static, ProposedCall>> = None;
    let mut is_accepting = true;
    let mut streams_end = Box::pin(node.clone().peer_streams_ended());
    while is_accepting || proposing.is_some() || !awaiting_outcome.is_empty() {
        select! {
            () = responses.closed() => return,
            () = &mut streams_end, if is_accepting => is_accepting = false,
            response = awaiting_outcome.next(), if !awaiting_outcome.is_empty() => {
                if let Some(response) = response
                    && responses.send(as_encoded(response)).await.is_err()
                {
                    return;
                }
            }
            proposed = async { proposing.as_mut().expect("checked").await }, if proposing.is_some() => {
                proposing = None;
                let tracer = node.monitor().tracer().clone();
                awaiting_outcome.push(respond(tracer, proposed).boxed());
            }
            request = requests.next(), if is_accepting && proposing.is_none() => match request {
                Some(Ok(v1::ForwardRequest { id, command, payload, payload_crc, trace, .. })) => {
                    let node = node.for_request(clock::now());
                    let payload = CheckedBytes::received(payload, payload_crc);
                    let call = begin_trace(&node, trace);
                    proposing = Some(async move {
                        let pending = propose(&node, from, call.as_ref(), command, payload).await;
                        ProposedCall { id, call, pending }
                    }.boxed());
                }
                // The follower has closed the stream. Its open proposals stay in the log.
                Some(Err(_)) | None => is_accepting = false,
            },
        }
    }
}

/// Waits for the outcome of a call, and ends the leader's part of its trace.
async fn respond(tracer: Tracer, proposed: ProposedCall) -> v1::ForwardResponse {
    let ProposedCall { id, call, pending } = proposed;
    let applied = match pending {
        Ok(pending) => pending.applied().await,
        Err(refused) => Err(refused),
    };

    if let Some(kept) = call.and_then(|call| tracer.end(&call, clock::now())) {
        let error = applied.as_ref().err().map(ToString::to_string);
        tracer.export(vec![kept.span("Forward", SpanKind::Server, vec![], error)]);
    }
    forward_response::encode(id, applied)
}

/// Begins the leader's part of a call's trace. `None` if this node does not trace.
fn begin_trace(node: &Node, trace: Option<v1::Trace>) -> Option<Arc<Call>> {
    let (context, age) = from_wire(trace).unzip();
    let call = node.monitor().tracer().begin(context, clock::now())?;
    Some(Arc::new(call.with_age(age.unwrap_or_default())))
}

/// Proposes a forwarded entry. `payload` is `None` if its checksum did not match.
async fn propose(
    node: &Node,
    from: NodeId,
    call: Option<&Arc<Call>>,
    command: bool,
    payload: Option<CheckedBytes>,
) -> Result<PendingProposal, ProposeError> {
    let Some(payload) = payload else {
        tracing::warn!(from = node.name_of(from), "a call from this node arrived damaged and has no effect");
        // `NotLeader` makes the follower wait for a heartbeat and send the call again.
        return Err(ProposeError::NotLeader { leader: None });
    };
    let draft =
        EntryDraft::decode(if command { entry::EntryKind::Command } else { entry::EntryKind::Records }, payload)?;
    // If a former leader said only that it no longer leads, the follower would send a stale command to the next one.
    node.check_fresh(&draft)?;
    node.propose_here(call, &draft).await
}
