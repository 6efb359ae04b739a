//! Notices another process that uses a copy of this node's data directory, and so this node's id.
//!
//! Other nodes then see one node that moves between two addresses, and each process keeps raising its incarnation above
//! the other's. The same happens briefly after a node has really moved, or after its clock was set back. To tell these
//! cases apart, this node sends a `Hello` to the other addresses known for its id. A response proves that a copy is
//! running, because this node's previous process had to exit before the current one could lock the data directory.

use crate::task::{CopyResponses, GossipTask};
use crate::tuning;
use crate::wire::Packet;
use seedlog_runtime::clock::Instant;
use std::collections::BTreeSet;
use std::net::SocketAddr;

impl GossipTask {
    /// Sends a `Hello` to every other address that foca lists for this node's id.
    pub(crate) fn detect_copies(&mut self) {
        let me = self.members.me.clone();
        let known = self.foca.iter_membership_state().map(|seen| &seen.id().member);
        let elsewhere = known.filter(|member| member.node_id == me.node_id && member.gossip_addr != me.gossip_addr);
        let addrs: BTreeSet<SocketAddr> = elsewhere.map(|member| member.gossip_addr).collect();
        for addr in addrs {
            let nonce = self.contacts.register_hello(None, addr);
            self.send(addr, &Packet::Hello { nonce });
        }
    }

    /// Handles a response from another process with this node's id. Reporting the copy makes this node stop. A recently
    /// started process reports it at once, whereas an older one gives the copy a grace period to stop first, so that
    /// starting a copy does not take down a healthy node.
    pub(crate) fn handle_copy_response(&mut self, addr: SocketAddr, now: Instant) {
        let grace_period = tuning::copy_grace_period(self.probe_interval);
        let earlier = self.copy_responses.filter(|copy| now - copy.last < grace_period);
        let since = earlier.map_or(now, |copy| copy.since);
        self.copy_responses = Some(CopyResponses { since, last: now });

        let started_recently = now - self.members.started < grace_period;
        if (started_recently || now - since >= grace_period) && self.members.copy != Some(addr) {
            self.members.copy = Some(addr);
            self.publish();
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::receive::tests::task;
    use std::time::Duration;

    /// Whether a node reports a copy that responds so many seconds after the node's start.
    async fn reported(seconds: &[u64]) -> Vec<bool> {
        let mut task = task().await;
        let started = task.members.started;
        let addr = "10.0.0.9:8401".parse().unwrap();
        let report = |second: &u64| {
            task.handle_copy_response(addr, started + Duration::from_secs(*second));
            task.members.copy == Some(addr)
        };
        seconds.iter().map(report).collect()
    }

    #[tokio::test]
    async fn a_new_process_reports_a_copy_at_once_and_an_old_one_only_if_the_copy_stays() {
        assert_eq!(reported(&[1]).await, [true]);
        assert_eq!(reported(&[100, 105, 109, 110]).await, [false, false, false, true]);
        assert_eq!(reported(&[100, 105, 200, 205]).await, [false; 4], "another one that stops");
    }
}
