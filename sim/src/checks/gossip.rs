//! After heal, every node sees every other node within a bound. From then on no node is declared dead, although single
//! messages are lost. At all times, no two encrypted datagrams have the same nonce, which would reveal their contents.

use std::collections::{BTreeMap, BTreeSet};

/// After heal, every node sees every other node within this simulated time. Gossip needs at most ten probe intervals to
/// notice a death, and about as long to notice a return.
pub const CONVERGENCE_MS_MAX: u64 = 20_000;
/// For this long afterwards no node may be declared dead. Every node probes every other node a few times in this time.
pub const STEADY_MS: u64 = 6_000;
/// The share of messages that are lost meanwhile: some direct probes and some indirect ones. With a share of 0.1, one
/// run in some thousands (seed 795919090) lost every objection of a suspected node.
pub const STEADY_LOSS: f64 = 0.05;

/// By node id: the node ids that this node sees alive.
pub type GossipViews = BTreeMap<u64, Vec<u64>>;

/// The first node that does not see a running node, and that running node.
pub fn find_unseen_node(views: &GossipViews) -> Option<(u64, u64)> {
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
        of.iter().map(|(observer, alive)| (*observer, alive.to_vec())).collect()
    }

    #[test]
    fn nodes_that_all_see_each_other_pass() {
        assert_eq!(find_unseen_node(&views(&[(1, &[1, 2]), (2, &[1, 2, 9])])), None);
    }

    #[test]
    fn canary_a_repeated_nonce() {
        let mut nonces = Nonces::default();
        assert!(!nonces.repeats([1; 24]) && !nonces.repeats([2; 24]) && nonces.repeats([1; 24]));
    }

    #[test]
    fn canary_one_that_is_not_seen() {
        assert_eq!(find_unseen_node(&views(&[(1, &[1, 2]), (2, &[2])])), Some((2, 1)));
    }
}
