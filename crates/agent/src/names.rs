//! Detects conflicts between node names. Two running nodes must never share a name, because a new node replaces the
//! dead voter with the same name.
//!
//! A new node neither bootstraps nor joins a cluster while gossip reports another node of its name, and the leader does
//! not add it. The other node may just have died, so the new node waits before it gives up.

use crate::error::StartError;
use seedlog_gossip::{Member, Members};
use seedlog_raft::Status;
use seedlog_runtime::ids::ClusterId;
use seedlog_runtime::{clock, watch};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How long a conflict must last before the new node gives up. Gossip detects a dead node in less time.
const CONFLICT_SECONDS: u32 = 15;

/// The other nodes that gossip reports as alive.
pub fn live_nodes(gossip: &Members) -> impl Iterator<Item = &Member> {
    gossip.others.values().filter(|known| known.is_alive()).map(|known| &known.member)
}

/// The other live nodes with this node's name. A node at this node's own address must have exited.
pub fn namesakes(gossip: &Members) -> impl Iterator<Item = &Member> {
    live_nodes(gossip).filter(|other| other.name == gossip.me.name && other.gossip_addr != gossip.me.gossip_addr)
}

/// The ids of the clusters to which the other live nodes belong.
pub fn clusters(gossip: &Members) -> BTreeSet<ClusterId> {
    live_nodes(gossip).map(|node| node.cluster_id).filter(|id| *id != ClusterId::NONE).collect()
}

/// Returns an error if another node has a better claim to this node's name, and `Ok` once this node is a member.
pub async fn watch_for_conflict(member_updates: watch::Receiver<Arc<Members>>) -> Result<(), StartError> {
    // The lowest rank keeps the name: members come first, then nodes that have chosen their cluster.
    let rank = |node: &Member| (node.joining, node.cluster_id == ClusterId::NONE, node.node_id);
    // Count iterations instead of reading the clock: a paused process receives no gossip, so that time must not count.
    let mut seconds = 0;
    loop {
        let members = member_updates.borrow().clone();
        if !members.me.joining {
            return Ok(());
        }

        // With several clusters in reach, the namesake may belong to an unrelated one. Report no conflict then, because
        // the error tells the operator how to replace that node.
        let is_ambiguous = members.me.cluster_id == ClusterId::NONE && clusters(&members).len() > 1;
        match namesakes(&members).find(|other| !is_ambiguous && rank(other) < rank(&members.me)) {
            Some(other) if seconds == CONFLICT_SECONDS => {
                return Err(StartError::NameTaken { name: other.name.clone(), gossip_addr: other.gossip_addr });
            }
            Some(_) => seconds += 1,
            None => seconds = 0,
        }
        clock::sleep(Duration::from_secs(1)).await;
    }
}

/// Fails if this node, a member, was restarted under a new name that belongs to another member.
pub fn check_new_name(status: &Status, name: &str) -> Result<(), String> {
    let renamed = status.members.iter().find(|member| member.node_id == status.node_id && member.name != name);
    let owner = status.members.iter().find(|member| member.name == name);
    match (renamed, owner) {
        (Some(own), Some(other)) => Err(format!(
            "the member {} has the name {name:?}: start this node as {:?} again, or with an unused name",
            other.node_id, own.name
        )),
        _ => Ok(()),
    }
}
