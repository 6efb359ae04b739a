//! Notices that a follower's calls do not reach a leader whose own calls arrive, as behind a firewall. Such a follower
//! replicates, but it can neither forward a write nor confirm a read.
//!
//! The follower tells the leader, which transfers the leadership if a majority cannot call it.
//!
//! A gap: the simulation cannot cut only the connections that one side opens, so only real processes test the failure.

use crate::leader::Leading;
use crate::node::Node;
use seedlog_runtime::clock;
use std::convert::Infallible;

/// The leader counts as unreachable after this many failed pings in a row. A busy leader may miss one or two.
const FAILURES_MAX: u32 = 3;

/// Calls the leader every few seconds, and notes in the node's contact whether it is unreachable.
pub async fn run(node: &Node) -> Infallible {
    let contact = node.peers().contact();
    let patience = node.config().patience();
    let heard = || contact.leader(patience).map(|last| last.leader);
    let mut failures = 0;
    loop {
        let leader = heard();
        let has_failed = match leader.and_then(|it| node.known_addresses().remove_entry(&it.leader_id.voted_for)) {
            Some((node_id, address)) => {
                let response = node.peers().ping(node_id, &address).await;
                response.inspect(|()| contact.note_response(node_id)).is_err()
            }
            // The node is not ready before its first successful call.
            None if !contact.has_reached_a_peer() && node.leader_now() != Leading::ThisNode => {
                clock::sleep(node.config().heartbeat / 4).await;
                continue;
            }
            None => false,
        };

        if !has_failed {
            contact.set_unreachable(None);
        }
        clock::sleep(if has_failed { patience } else { 2 * patience }).await;
        // A leader that has crashed is not heard any more.
        failures = if has_failed && heard() == leader { failures + 1 } else { 0 };
        contact.set_unreachable(leader.filter(|_| failures >= FAILURES_MAX));
    }
}
