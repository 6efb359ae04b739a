//! Notices another process that uses a copy of this node's data directory, and so this node's id.
//!
//! Other nodes then see one node that moves between two addresses, and the two processes outbid each other's
//! incarnation. For a while, the same happens after a node has moved, or when its clock was set back. So this node asks
//! at the other addresses of its id who is there. Only a process that runs now can respond. The earlier process of this
//! node cannot, because it had to give up the data directory first.

use crate::task::{CopyResponses, Task};
use crate::tuning;
use crate::wire::Packet;
use seedlog_runtime::clock::Instant;
use std::collections::BTreeSet;
use std::net::SocketAddr;

impl Task {
    /// Asks at all other addresses at which gossip knows this node.
    pub(crate) fn detect_copies(&mut self) {
        let me = self.members.me.clone();
        let known = self.foca.iter_membership_state().map(|seen| &seen.id().member);
        let elsewhere = known.filter(|member| member.node_id == me.node_id && member.gossip_addr != me.gossip_addr);
        let addrs: BTreeSet<SocketAddr> = elsewhere.map(|member| member.gossip_addr).collect();
        for addr in addrs {
            let nonce = self.contacts.ask(None, addr);
            self.send(addr, &Packet::Hello { nonce });
        }
    }

    /// A process at another address has responded with this node's id. A recently started process reports this at once.
    /// An older one first waits for the copy to stop, so that a copy does not stop a healthy node.
    pub(crate) fn copy_responded(&mut self, addr: SocketAddr, now: Instant) {
        let grace_period = tuning::copy_grace_period(self.probe_interval);
        let earlier = self.copy.filter(|copy| now - copy.last < grace_period);
        let since = earlier.map_or(now, |copy| copy.since);
        self.copy = Some(CopyResponses { since, last: now });

        let is_new = now - self.members.started < grace_period;
        if (is_new || now - since >= grace_period) && self.members.copy != Some(addr) {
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
            task.copy_responded(addr, started + Duration::from_secs(*second));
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
