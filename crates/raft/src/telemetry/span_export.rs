//! The task that exports the spans of ended calls. A call ends when a majority has its entry, so some peers, or the
//! leader's own disk, may still be writing it.
//!
//! The task waits up to [`PEER_WAIT_MAX`] for them, except for peers that are known to be unresponsive. Each node that
//! has not finished by then gets a span with an error.

use super::ended_calls::{EndedCall, ExportMessage};
use super::spans::spans_of;
use crate::node::Node;
use crate::types;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{clock, select};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};

/// How long after its response a call waits for the slowest node.
const PEER_WAIT_MAX: Duration = Duration::from_secs(1);

/// Exports the spans of the calls in turn, until the node has stopped.
pub async fn run(node: Node, calls: Arc<Mutex<mpsc::Receiver<ExportMessage>>>) {
    let mut calls = calls.lock().await;
    loop {
        let next = select! {
            next = calls.recv() => next,
            _ = node.stopped() => calls.try_recv().ok(),
        };
        match next {
            None => return,
            Some(ExportMessage::Flush { .. }) => {}
            Some(ExportMessage::Call(mut call)) => {
                let silent = wait_for_peers(&node, &call).await;
                for event in node.trace_events().events_of(call.entry, call.kept.call.began()) {
                    if call.events.iter().all(|known| known.action != event.action) {
                        call.events.push(event);
                    }
                }
                node.monitor().tracer().export(spans_of(&node, &call, &silent));
            }
        }
    }
}

/// Waits for the peers and this node's disk to store the call's entry. Returns the peers that still lack it.
async fn wait_for_peers(node: &Node, call: &EndedCall) -> Vec<NodeId> {
    let me = node.config().node_id;
    let deadline = call.kept.ended + PEER_WAIT_MAX;
    let is_silent = |peer: &NodeId| node.peers().contact().is_silent(*peer, node.config().peer_timeout());
    let mut metrics = node.raft().metrics();
    loop {
        let lacking: Vec<NodeId> = {
            let seen = metrics.borrow_watched();
            // Empty if this node no longer leads.
            let nodes = seen.replication.iter().flatten();
            let lacks = nodes.filter(|(_, last)| last.as_ref().map(types::entry_id) < Some(call.entry));
            lacks.map(|(node_id, _)| *node_id).collect()
        };

        let peers = || lacking.iter().copied().filter(|node_id| *node_id != me);
        if lacking.iter().all(|node_id| *node_id != me && is_silent(node_id)) || clock::now() >= deadline {
            return peers().collect();
        }

        select! {
            changed = metrics.changed() => if changed.is_err() {
                return peers().collect();
            },
            () = clock::sleep_until(deadline) => {}
        }
    }
}
