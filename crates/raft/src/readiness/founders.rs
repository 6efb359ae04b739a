//! Delays the first writes of a new cluster until enough of its founders, the nodes named in `--bootstrap-expect`,
//! vote.
//!
//! The first founder creates the cluster as its only voter, and would acknowledge records that only its own disk has.
//! So no leader accepts writes before the cluster has enough voters. A record in the log proves that it once had them,
//! so the wait does not return if the cluster shrinks.
//!
//! The records of a restore or a recovery prove nothing, and only the restored node knows which they are. So it must
//! remain the only voter until one change completes the majority. Its settings may name fewer founders than the old
//! cluster had voters, so it waits for a majority of those, too.

use super::NotReadyReason;
use super::restored::RestoredFile;
use crate::membership::Membership;
use crate::node::Node;
use seedlog_runtime::blocking;
use std::sync::atomic::Ordering;

impl Node {
    /// The number of voters that a new cluster needs for its first write.
    pub(crate) fn founding_voters_min(&self) -> usize {
        let old_voters = self.group.readiness.restored.map_or(0, |restored| restored.voters as usize);
        self.config().founders.len().max(old_voters) / 2 + 1
    }

    /// `None` once the cluster has accepted a record, or has had enough voters.
    pub(crate) fn awaited_founders(&self) -> Option<NotReadyReason> {
        let readiness = &self.group.readiness;
        let voters_min = self.founding_voters_min();
        if voters_min == 1 || readiness.has_formed.load(Ordering::Relaxed) {
            return None;
        }

        let committed = self.server_metrics().borrow_watched().committed_membership_config.clone();
        let membership = committed.membership();
        // A restored log also has the memberships of the old cluster.
        let is_old = readiness.restored.is_some() && membership.get_node(&self.config().node_id).is_none();
        // While a node is being promoted, the first set has the earlier voters.
        let voters = membership.get_joint_config().first().filter(|_| !is_old).cloned().unwrap_or_default();
        let has_own_records = self.progress().now().appended_records > readiness.restored.map_or(0, |it| it.records);
        if voters.len() >= voters_min || has_own_records {
            readiness.has_formed.store(true, Ordering::Relaxed);
            return None;
        }

        let founders = &self.config().founders;
        if founders.len() / 2 + 1 < voters_min {
            return Some(NotReadyReason::AwaitingVoters { voters_min });
        }
        let votes = |name: &String| membership.nodes().any(|(id, peer)| voters.contains(id) && peer.name == *name);
        Some(NotReadyReason::AwaitingFounders {
            missing: founders.iter().filter(|name| !votes(name)).cloned().collect(),
        })
    }
}

impl Membership {
    /// How many learners the next promotion must include.
    pub fn promoted_learners_min(&self) -> usize {
        let node = &self.node;
        if node.group.readiness.restored.is_none() || node.awaited_founders().is_none() {
            return 1;
        }
        let voters = node.server_metrics().borrow_watched().membership_config.membership().voter_ids().count();
        node.founding_voters_min().saturating_sub(voters).max(1)
    }
}

/// Removes the file once the wait is over, so that it stays over after a restart.
pub(crate) async fn remove_when_formed(node: Node, file: RestoredFile) {
    let mut changes = node.membership().changes();
    while node.awaited_founders().is_some() {
        changes.anything_changed().await;
    }
    if let Err(error) = blocking(move || file.remove()).await {
        tracing::warn!(%error, "cannot note that the restored cluster has enough voters; the next start tries again");
    }
}
