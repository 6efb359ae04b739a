//! After heal, every node sees every other node within a bound. While messages are lost, SWIM can declare a running
//! node dead. This must be rare, be refuted within ten probe intervals, and not remove the node from the cluster.
//!
//! At all times, no two encrypted datagrams have the same nonce, which would reveal their contents.

use seedlog_runtime::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// After heal, every node sees every other node within this simulated time. Gossip needs at most ten probe intervals to
/// notice a death, and about as long to notice a return.
pub const CONVERGENCE_MS_MAX: u64 = 20_000;
/// For this long afterwards, messages are lost. Every node probes every other node a few times in this time.
const STEADY_MS: u64 = 6_000;
/// The share of messages that are lost. One run in some thousands loses every objection of a suspected node.
pub const STEADY_LOSS: f64 = 0.1;
/// After a false death, the loss lasts this long instead, to tell bad luck from a failure detector that is too hasty.
const EXTENDED_MS: u64 = 180_000;
/// Correct nodes exceed this number in less than one run in a million.
const FALSE_DEATHS_MAX: usize = 2;
/// Ten probe intervals, in which the nodes ask a dead node twice whether it is back.
const REFUTED_WITHIN_MS: u64 = 10_000;

/// The occasions on which a running node was declared dead.
#[derive(Debug, Default)]
pub struct FalseDeaths {
    began_ms: Vec<u64>,
    unrefuted_since_ms: Option<u64>,
}

impl FalseDeaths {
    /// For how long the nodes must be observed in total.
    pub fn observation_ms(&self) -> u64 {
        if self.began_ms.is_empty() { STEADY_MS } else { EXTENDED_MS }
    }

    /// # Errors
    /// If false deaths are too frequent, or one lasts too long.
    pub fn observe(&mut self, now_ms: u64, has_false_death: bool) -> Result<(), String> {
        if !has_false_death {
            self.unrefuted_since_ms = None;
            return Ok(());
        }

        let since_ms = *self.unrefuted_since_ms.get_or_insert(now_ms);
        if now_ms - since_ms > REFUTED_WITHIN_MS {
            return Err(format!("which is not refuted within {REFUTED_WITHIN_MS} ms"));
        }
        // The news of one death can reach a node after another node has seen it refuted.
        if self.began_ms.last().is_none_or(|last_ms| since_ms > last_ms + REFUTED_WITHIN_MS) {
            self.began_ms.push(since_ms);
        }
        if self.began_ms.len() > FALSE_DEATHS_MAX {
            return Err(format!("and false deaths began at {:?} ms", self.began_ms));
        }
        Ok(())
    }
}

/// By node id: the node ids that this node sees alive.
pub type GossipViews = BTreeMap<NodeId, Vec<NodeId>>;

/// The first node that does not see a running node, and that running node.
pub fn find_unseen_node(views: &GossipViews) -> Option<(NodeId, NodeId)> {
    views.iter().find_map(|(observer, alive)| {
        let missing = views.keys().find(|node_id| *node_id != observer && !alive.contains(node_id));
        missing.map(|missing| (*observer, *missing))
    })
}

/// The nonces of all encrypted datagrams.
#[derive(Debug, Default)]
pub struct Nonces(BTreeSet<[u8; 24]>);

impl Nonces {
    /// Records the nonce of one more datagram, and returns whether an earlier one had it.
    pub fn repeats(&mut self, nonce: [u8; 24]) -> bool {
        !self.0.insert(nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn views(of: &[(u64, &[u64])]) -> GossipViews {
        of.iter().map(|(observer, alive)| (NodeId(*observer), alive.iter().copied().map(NodeId).collect())).collect()
    }

    #[test]
    fn nodes_that_all_see_each_other_pass() {
        assert_eq!(find_unseen_node(&views(&[(1, &[1, 2]), (2, &[1, 2, 9])])), None);
    }

    #[test]
    fn canaries_false_deaths_that_last_or_recur() {
        let passes = |is_dead: fn(u64) -> bool| {
            let mut deaths = FalseDeaths::default();
            (0..60).all(|second| deaths.observe(second * 1_000, is_dead(second)).is_ok())
        };
        assert!(passes(|second| [1, 3, 5, 40].contains(&second)));
        assert!(!passes(|second| second < 12));
        assert!(!passes(|second| [1, 20, 40].contains(&second)));
    }

    #[test]
    fn canary_a_repeated_nonce() {
        let mut nonces = Nonces::default();
        assert!(!nonces.repeats([1; 24]) && !nonces.repeats([2; 24]) && nonces.repeats([1; 24]));
    }

    #[test]
    fn canary_one_that_is_not_seen() {
        assert_eq!(find_unseen_node(&views(&[(1, &[1, 2]), (2, &[2])])), Some((NodeId(2), NodeId(1))));
    }
}
