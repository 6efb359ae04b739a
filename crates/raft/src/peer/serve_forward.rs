//! The leader's side of `forward.rs`: proposes the calls of a follower in order, and responds to each when it is
//! applied.

use super::forward::response_of;
use crate::error::ProduceError;
use crate::node::Node;
use crate::propose::Pending;
use crate::propose::admission::Draft;
use crate::telemetry::from_wire;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::rpc::node_wire as as_encoded;
use seedlog_runtime::{clock, select};
use seedlog_state::entry::{self, CheckedBytes};
use seedlog_trace::{Call, Kind, Tracer};
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::Status;

/// A forwarded call that this node has proposed or refused.
struct Proposed {
    id: u64,
    call: Option<Arc<Call>>,
    pending: Result<Pending, ProduceError>,
}

/// Returns the responses to the calls of the follower `from`.
pub fn serve(
    node: Node,
    from: u64,
    requests: impl Stream<Item = Result<v1::ForwardRequest, Status>> + Send + 'static,
) -> mpsc::Receiver<Result<v1::ForwardResponse, Status>> {
    /// How many responses wait for the transport.
    const RESPONSES_AHEAD: usize = 64;
    let (sender, responses) = mpsc::channel(RESPONSES_AHEAD);
    drop(seedlog_runtime::spawn(pump(node, from, requests, sender)));
    responses
}

async fn pump(
    node: Node,
    from: u64,
    requests: impl Stream<Item = Result<v1::ForwardRequest, Status>> + Send + 'static,
    responses: mpsc::Sender<Result<v1::ForwardResponse, Status>>,
) {
    let mut requests = Box::pin(requests.fuse());
    let mut under_way: FuturesUnordered<BoxFuture<'static, v1::ForwardResponse>> = FuturesUnordered::new();
    // The proposal that waits for memory. Responses must continue meanwhile, because they release memory.
    let mut proposing: Option<BoxFuture<'static, Proposed>> = None;
    let mut taking = true;
    let mut streams_end = Box::pin(node.clone().peer_streams_ended());
    while taking || proposing.is_some() || !under_way.is_empty() {
        select! {
            () = responses.closed() => return,
            () = &mut streams_end, if taking => taking = false,
            response = under_way.next(), if !under_way.is_empty() => {
                if let Some(response) = response
                    && responses.send(as_encoded(response)).await.is_err()
                {
                    return;
                }
            }
            proposed = async { proposing.as_mut().expect("checked").await }, if proposing.is_some() => {
                proposing = None;
                let tracer = node.monitor().tracer().clone();
                under_way.push(respond(tracer, proposed).boxed());
            }
            request = requests.next(), if taking && proposing.is_none() => match request {
                Some(Ok(v1::ForwardRequest { id, command, payload, payload_crc, trace, .. })) => {
                    let node = node.for_request(clock::now());
                    let payload = CheckedBytes::received(payload, payload_crc);
                    let call = begin(&node, trace);
                    proposing = Some(async move {
                        let pending = propose(&node, from, call.as_ref(), command, payload).await;
                        Proposed { id, call, pending }
                    }.boxed());
                }
                // The follower has closed the stream. Its open proposals stay in the log.
                Some(Err(_)) | None => taking = false,
            },
        }
    }
}

/// Waits for the outcome of a call, and ends the leader's part of its trace.
async fn respond(tracer: Tracer, proposed: Proposed) -> v1::ForwardResponse {
    let Proposed { id, call, pending } = proposed;
    let applied = match pending {
        Ok(pending) => pending.applied().await,
        Err(refused) => Err(refused),
    };

    if let Some(kept) = call.and_then(|call| tracer.end(&call, clock::now())) {
        let error = applied.as_ref().err().map(ToString::to_string);
        tracer.export(vec![kept.span("Forward", Kind::Server, vec![], error)]);
    }
    response_of(id, applied)
}

/// Begins the leader's part of a call's trace. `None` if this node does not trace.
fn begin(node: &Node, trace: Option<v1::Trace>) -> Option<Arc<Call>> {
    let (context, age) = from_wire(trace).unzip();
    let call = node.monitor().tracer().begin(context, clock::now())?;
    Some(Arc::new(call.aged(age.unwrap_or_default())))
}

/// `payload` is `None` if it was damaged on the way.
async fn propose(
    node: &Node,
    from: u64,
    call: Option<&Arc<Call>>,
    command: bool,
    payload: Option<CheckedBytes>,
) -> Result<Pending, ProduceError> {
    let Some(payload) = payload else {
        tracing::warn!(from = node.name_of(from), "a call from this node arrived damaged and has no effect");
        // The follower knows this response from a node that does not lead: it waits for a heartbeat and sends the call
        // again.
        return Err(ProduceError::NotLeader { leader: None });
    };
    let draft = Draft::decode(if command { entry::Kind::Command } else { entry::Kind::Records }, payload)?;
    // If a former leader said only that it no longer leads, the follower would send a stale command to the next one.
    node.check_fresh(&draft)?;
    node.propose_here(call, &draft).await
}
