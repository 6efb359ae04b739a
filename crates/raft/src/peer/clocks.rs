//! Tracks the wall clocks of the other nodes, which they report in their responses. The leader uses them to keep one
//! wrong clock from affecting append times; see `propose/append_time.rs`.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Clone, Default)]
pub struct PeerClocks {
    /// By node: what its clock showed, and when this node heard it.
    heard: Arc<Mutex<BTreeMap<NodeId, (u64, Instant)>>>,
}

impl PeerClocks {
    /// Records a node's wall clock.
    pub fn note(&self, node_id: NodeId, clock_ms: u64) {
        self.heard.lock().insert(node_id, (clock_ms, clock::now()));
    }

    /// The time that the clocks of a majority of `voters` have reached. `own` is this node's id and the time of its
    /// clock. `None` if fewer than a majority of the clocks are known.
    pub fn majority_time_ms(&self, own: (NodeId, u64), voters: &BTreeSet<NodeId>) -> Option<u64> {
        let heard = self.heard.lock();
        let clock_of = |voter: &NodeId| match heard.get(voter) {
            _ if *voter == own.0 => Some(own.1),
            // Extrapolate from the last report, so that a voter that no longer responds still counts.
            Some((clock_ms, at)) => Some(clock_ms.saturating_add(at.elapsed().as_millis() as u64)),
            None => None,
        };
        let mut clocks: Vec<u64> = voters.iter().filter_map(clock_of).collect();
        clocks.sort_unstable_by_key(|clock| Reverse(*clock));
        clocks.get(voters.len() / 2).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_700_000_000_000;
    const MONTH: u64 = 30 * 86_400_000;

    /// The majority's time, as a difference from `NOW`. Node 1 is the leader. `None` is a voter that has told no time.
    fn majority_time_ms(clocks: &[Option<u64>]) -> Option<i64> {
        let peers = PeerClocks::default();
        for (node_id, clock) in (1..).zip(clocks).skip(1) {
            if let Some(clock_ms) = *clock {
                peers.note(NodeId(node_id), clock_ms);
            }
        }
        let voters = (1..=clocks.len() as u64).map(NodeId).collect();
        let majority = peers.majority_time_ms((NodeId(1), clocks[0].unwrap()), &voters)? as i64 - NOW as i64;
        // The clocks advance during the test.
        Some(if (0..10_000).contains(&majority) { 0 } else { majority })
    }

    #[tokio::test]
    async fn one_wrong_clock_of_three_changes_nothing() {
        let right = Some(NOW);
        let ahead = Some(NOW + MONTH);
        let behind = Some(NOW - MONTH);
        for clocks in [[right, right, right], [ahead, right, right], [right, ahead, right], [right, right, behind]] {
            assert_eq!(majority_time_ms(&clocks), Some(0), "{clocks:?}");
        }
        assert_eq!(majority_time_ms(&[ahead, right, None]), Some(0));
    }

    #[tokio::test]
    async fn the_clocks_of_a_minority_say_nothing() {
        assert_eq!(majority_time_ms(&[Some(NOW)]), Some(0));
        assert_eq!(majority_time_ms(&[Some(NOW), None, None]), None);
        assert_eq!(majority_time_ms(&[Some(NOW), Some(NOW), None, None, None]), None);
        assert_eq!(majority_time_ms(&[Some(NOW + MONTH), Some(NOW)]), Some(0));
    }
}
