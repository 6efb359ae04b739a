//! Delays the first writes of a new cluster until enough of its founders, the nodes named in `--bootstrap-expect`,
//! vote.
//!
//! The first founder creates the cluster as its only voter, and would acknowledge records that only its own disk has.
//! So no leader accepts writes before the cluster has enough voters.

use crate::node::Node;
use openraft::async_runtime::WatchReceiver as _;
use std::sync::atomic::Ordering;

impl Node {
    /// The names of the founders that do not vote yet. `None` once the cluster has had a record, or as many voters as a
    /// majority of the founders.
    pub(crate) fn awaited_founders(&self) -> Option<Vec<String>> {
        let founders = &self.config().founders;
        if founders.len() <= 1 || self.group.readiness.has_formed.load(Ordering::Relaxed) {
            return None;
        }

        let committed = self.server_metrics().borrow_watched().committed_membership_config.clone();
        let membership = committed.membership();
        // While a node is being promoted, the first set has the earlier voters.
        let voters = membership.get_joint_config().first().cloned().unwrap_or_default();
        if voters.len() > founders.len() / 2 || self.progress().now().appended_records > 0 {
            self.group.readiness.has_formed.store(true, Ordering::Relaxed);
            return None;
        }

        let votes = |name: &String| membership.nodes().any(|(id, peer)| voters.contains(id) && peer.name == *name);
        Some(founders.iter().filter(|name| !votes(name)).cloned().collect())
    }
}
