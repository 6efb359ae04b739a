//! Every change of the voters goes through a joint membership (Ongaro's dissertation, section 4.3).
//!
//! openraft would add or remove a single voter in one entry, which only the new voters must store. That is safe for
//! Raft, but a node's log would no longer show which voters can commit: one of two voters could be removed without its
//! knowledge. Recovery from a single surviving node relies on that knowledge to report what may be lost.

use crate::error::ChangeError;
use crate::types::{Membership, Peer};
use seedlog_runtime::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The first of the two memberships of a change. `None` if the change leaves the newest voters as they are.
///
/// # Errors
/// [`ChangeError::Refused`] if a node in `add` is not a member.
pub fn joint_membership(
    current: &Membership,
    add: &BTreeSet<NodeId>,
    remove: &BTreeSet<NodeId>,
) -> Result<Option<Membership>, ChangeError> {
    let old_voters = current.get_joint_config().last().cloned().unwrap_or_default();
    let new_voters = &(&old_voters | add) - remove;
    if new_voters == old_voters {
        return Ok(None);
    }

    // If `current` is itself joint, the result completes that change, so the voters that it removes leave now.
    let mut remaining = &old_voters | &new_voters;
    remaining.extend(current.non_write_voter_ids());
    let nodes = current.nodes().filter(|(node_id, _)| remaining.contains(node_id));
    let nodes: BTreeMap<NodeId, Peer> = nodes.map(|(node_id, peer)| (*node_id, peer.clone())).collect();
    match Membership::new(vec![old_voters, new_voters], nodes) {
        Ok(joint) => Ok(Some(joint)),
        Err(invalid) => Err(ChangeError::Refused { reason: invalid.to_string() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership(voter_sets: &[&[u64]], node_ids: &[u64]) -> Membership {
        let voter_sets = voter_sets.iter().map(|voters| voters.iter().copied().map(NodeId).collect()).collect();
        let nodes: BTreeMap<NodeId, Peer> =
            node_ids.iter().map(|node_id| (NodeId(*node_id), Peer::default())).collect();
        Membership::new(voter_sets, nodes).unwrap()
    }

    #[test]
    fn a_new_change_completes_an_abandoned_one_and_keeps_the_learners() {
        let abandoned = membership(&[&[1, 2, 3], &[1, 2]], &[1, 2, 3, 4, 5]);
        let joint = joint_membership(&abandoned, &[NodeId(4)].into(), &[].into());
        assert_eq!(joint, Ok(Some(membership(&[&[1, 2], &[1, 2, 4]], &[1, 2, 4, 5]))));
        assert_eq!(joint_membership(&abandoned, &[].into(), &[NodeId(3)].into()), Ok(None));
    }

    #[test]
    fn a_non_member_does_not_become_a_voter() {
        let current = membership(&[&[1]], &[1]);
        assert!(joint_membership(&current, &[NodeId(2)].into(), &[].into()).is_err());
    }
}
