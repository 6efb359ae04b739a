//! Detects one-way connectivity: the leader can call this follower, but the follower cannot call the leader, for
//! example because of a firewall. Such a follower replicates, but it can neither forward a write nor confirm a read.
//!
//! The follower tells the leader, which transfers the leadership if a majority cannot call it.
//!
//! The simulation cannot block connections in one direction only, so only tests with real processes cover this.

use crate::leader::KnownLeader;
use crate::node::Node;
use seedlog_runtime::clock;

/// The leader counts as unreachable after this many failed pings in a row. A busy leader may miss one or two.
const FAILURES_MAX: u32 = 3;

/// Pings the leader every few seconds, and records in the node's `ContactTracker` whether it is unreachable.
pub async fn run(node: &Node) -> ! {
    let contact = node.peers().contact();
    let peer_timeout = node.config().peer_timeout();
    let heard = || contact.recent_leader_request(peer_timeout).map(|last| last.leader);
    let mut failures = 0;
    loop {
        let leader = heard();
        let has_failed = match leader.and_then(|it| node.known_addresses().remove_entry(&it.leader_id.voted_for)) {
            Some((node_id, address)) => {
                let response = node.peers().ping(node_id, &address).await;
                response.inspect(|()| contact.note_response(node_id)).is_err()
            }
            // The node is not ready before its first successful call.
            None if !contact.has_reached_a_peer() && node.known_leader() != KnownLeader::ThisNode => {
                clock::sleep(node.config().heartbeat / 4).await;
                continue;
            }
            None => false,
        };

        if !has_failed {
            contact.set_unreachable(None);
        }
        clock::sleep(if has_failed { peer_timeout } else { 2 * peer_timeout }).await;
        // A failure counts only if the same leader's requests still arrive. Otherwise it may simply have crashed.
        failures = if has_failed && heard() == leader { failures + 1 } else { 0 };
        contact.set_unreachable(leader.filter(|_| failures >= FAILURES_MAX));
    }
}
