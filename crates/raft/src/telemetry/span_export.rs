//! Makes the spans of calls that are over. A majority is enough for a response, so peers and the leader's own disk may
//! still write the entry.
//!
//! The spans of a call wait until all of them have the entry, or for [`PEER_WAIT_MAX`]. A peer that has been silent for
//! longer is not waited for. Then each peer without a response, and a disk that has not finished, gets a span that says
//! so.

use super::ended_calls::{EndedCall, Message};
use super::spans::spans_of;
use crate::node::Node;
use crate::types;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_runtime::{clock, select};
use std::time::Duration;
use tokio::sync::mpsc;

/// How long after its response a call waits for the slowest node.
const PEER_WAIT_MAX: Duration = Duration::from_secs(1);

/// Exports the spans of the calls in turn, until the node has stopped.
pub async fn run(node: Node, mut calls: mpsc::Receiver<Message>) {
    loop {
        let next = select! {
            next = calls.recv() => next,
            _ = node.stopped() => calls.try_recv().ok(),
        };
        match next {
            None => return,
            Some(Message::Flush { .. }) => {}
            Some(Message::Call(mut call)) => {
                let silent = wait_for_peers(&node, &call).await;
                for step in node.journal().steps_of(call.entry, call.kept.call.began()) {
                    if call.steps.iter().all(|known| known.action != step.action) {
                        call.steps.push(step);
                    }
                }
                node.monitor().tracer().export(spans_of(&node, &call, &silent));
            }
        }
    }
}

/// Returns the peers that do not have the call's entry. Waits for this node's own disk, too.
async fn wait_for_peers(node: &Node, call: &EndedCall) -> Vec<u64> {
    let me = node.config().node_id;
    let deadline = call.kept.ended + PEER_WAIT_MAX;
    let is_silent = |peer: &u64| node.peers().contact().is_silent(*peer, node.config().patience());
    let mut metrics = node.raft().metrics();
    loop {
        let lacking: Vec<u64> = {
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
