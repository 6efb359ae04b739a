//! Determines the committed Raft membership from the states of the running nodes. Some of them may lag or have an
//! uncommitted change, so these methods report only what is certain.

use super::World;
use seedlog_raft::Observation;
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;
use std::collections::BTreeSet;

impl World {
    /// The entry since which exactly the current machines are the voters. `None` if that is not certain, or if a node
    /// knows a later change that might still be committed.
    pub fn full_membership_since(&self) -> Option<EntryId> {
        let ids: BTreeSet<NodeId> = self.lock().ids.values().copied().collect();
        let all = self.lock().nodes as usize;
        let is_whole = |node: &Observation| {
            ids.len() == all && node.voters.len() == 1 && node.voters[0].iter().copied().collect::<BTreeSet<_>>() == ids
        };

        let newest =
            self.agents().into_iter().map(|(_, agent)| agent.node().monitor().observe().voters_since).max().flatten();
        self.nodes_with_committed_membership().find(|node| is_whole(node) && node.voters_since >= newest)?.voters_since
    }

    /// Whether this node, which was a voter at `since`, has certainly been removed. A removed node id never comes back.
    pub fn is_removed(&self, node_id: NodeId, since: EntryId) -> bool {
        self.nodes_with_committed_membership().filter(|node| node.voters_since > Some(since)).any(|node| {
            node.voters.len() == 1 && !node.voters[0].contains(&node_id) && !node.learners.contains(&node_id)
        })
    }

    /// The reports of the nodes whose newest membership is committed.
    fn nodes_with_committed_membership(&self) -> impl Iterator<Item = Observation> {
        let seen = self.agents().into_iter().map(|(_, agent)| agent.node().monitor().observe());
        seen.filter(|node| node.voters_since.is_some() && node.voters_since <= node.committed)
    }
}
