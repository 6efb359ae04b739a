//! Reads from the files of a stopped node which role it had in its cluster. When a cluster is recovered from this node
//! alone, the role shows whether acknowledged records may be missing.

use crate::repair::tail_lost::TailLostFile;
use crate::storage::vote::VoteFile;
use crate::types::{Membership, Peer, decode_membership};
use seedlog_log::{DataDir, Identity, OpenError};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::ids::NodeId;
use std::path::Path;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoppedNode {
    /// This node in the newest membership that it knows. `None` if it is no member.
    pub me: Option<Peer>,
    /// The other voters.
    pub others: Vec<Peer>,
    /// Whether the other voters can acknowledge records without this node.
    pub others_suffice: bool,
    /// Whether this node led in the newest term that it knows, and has not begun its own removal.
    pub has_led: bool,
    /// Whether the node had lost the end of its log, and maybe records that it had acknowledged.
    pub is_tail_lost: bool,
}

impl StoppedNode {
    /// Reads the vote and the markers of the stopped node `me` in the data directory `root`. `membership` is the
    /// payload of the newest membership entry in its log.
    ///
    /// # Errors
    /// If a file cannot be read, is damaged, or belongs to another node.
    pub fn read(disk: &Arc<dyn Disk>, root: &Path, me: Identity, membership: &[u8]) -> Result<StoppedNode, OpenError> {
        let dir = DataDir::raft_dir_of(root);
        let vote = VoteFile::new(disk.clone(), &dir, me).read()?;
        let has_led = vote.is_some_and(|vote| vote.committed && vote.leader_id.voted_for == me.node_id);
        let is_tail_lost = TailLostFile::new(disk.clone(), &dir, me).exists()?;
        let membership = decode_membership(membership).unwrap_or_default();
        Ok(StoppedNode::of(&membership, me.node_id, has_led, is_tail_lost))
    }

    fn of(membership: &Membership, me: NodeId, has_led: bool, is_tail_lost: bool) -> StoppedNode {
        let others =
            membership.nodes().filter(|(id, _)| **id != me && membership.voter_ids().any(|voter| voter == **id));
        // During a change of the voters, there are two groups, and each needs a majority. But the others may
        // have finished or undone the change without this node.
        let suffice = |voters: &std::collections::BTreeSet<NodeId>| {
            voters.iter().filter(|voter| **voter != me).count() > voters.len() / 2
        };
        StoppedNode {
            me: membership.get_node(&me).cloned(),
            others: others.map(|(_, peer)| peer.clone()).collect(),
            others_suffice: membership.get_joint_config().iter().any(suffice),
            has_led: has_led && membership.get_joint_config().iter().all(|voters| voters.contains(&me)),
            is_tail_lost,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeMap, BTreeSet};

    #[test]
    fn a_node_whose_removal_has_begun_may_lack_records() {
        let nodes: BTreeMap<NodeId, Peer> = [1, 2].map(|id| (NodeId(id), Peer::default())).into();
        let membership = Membership::new(vec![[1, 2].map(NodeId).into(), [NodeId(2)].into()], nodes).unwrap();
        let stopped = StoppedNode::of(&membership, NodeId(1), true, false);
        assert!(stopped.others_suffice && !stopped.has_led);
    }

    #[test]
    fn two_others_can_acknowledge_records_alone_and_one_other_cannot() {
        let peer = |id: u64| (NodeId(id), Peer { name: format!("node-{id}"), ..Peer::default() });
        for (voters, suffice) in [(vec![1], false), (vec![1, 2], false), (vec![1, 2, 3], true), (vec![2, 3, 4], true)] {
            let nodes: BTreeMap<NodeId, Peer> = (1..=5).map(peer).collect();
            let membership =
                Membership::new(vec![BTreeSet::from_iter(voters.iter().copied().map(NodeId))], nodes).unwrap();
            let stopped = StoppedNode::of(&membership, NodeId(1), false, false);
            assert_eq!(stopped.others_suffice, suffice, "{voters:?}");
            assert_eq!(stopped.others.len(), voters.iter().filter(|voter| **voter != 1).count());
            assert_eq!(stopped.me.unwrap().name, "node-1");
        }
    }
}
