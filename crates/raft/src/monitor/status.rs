//! [`Status`]: what a node reports about itself and the members of its cluster.

use crate::node::Node;
use crate::types::TypeConfig;
use openraft::{RaftMetrics, ServerState};
use seedlog_runtime::ids::NodeId;
use seedlog_state::FeatureLevel;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Learner,
    Follower,
    Candidate,
    Leader,
    Stopped,
}

/// A node's view of the cluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub node_id: NodeId,
    pub role: Role,
    pub leader_id: Option<NodeId>,
    pub term: u64,
    pub last_index: Option<u64>,
    pub committed_index: Option<u64>,
    pub applied_index: Option<u64>,
    /// A learner of this leader has caught up when its log reaches this index.
    pub caught_up_index: u64,
    /// The records that all topics have now.
    pub kept_records: u64,
    /// All records that were ever appended.
    pub appended_records: u64,
    /// The cluster's feature level.
    pub level: FeatureLevel,
    pub members: Vec<Member>,
    /// The target voters of a half-finished change of voters. Until it is finished, decisions need two majorities: one
    /// of the old voters and one of the new ones. The leader that began the change finishes it, or the next leader
    /// does.
    pub joint_target_voters: Option<BTreeSet<NodeId>>,
}

/// A voter or learner in the newest membership that this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub node_id: NodeId,
    pub name: String,
    /// The latest address that this node knows.
    pub rpc_addr: String,
    pub voter: bool,
    /// The member is a voter only in the target of a half-finished change of voters. So its vote does not make up for
    /// the loss of an old voter yet.
    pub is_being_promoted: bool,
    /// The newest feature level that the member supports, as it last reported.
    pub level: FeatureLevel,
    /// The last index at which this member's log matches the leader's. Only the leader knows it, and not for itself.
    pub matched_index: Option<u64>,
}

/// The id of a node for Kafka clients: the low 31 bits. The leader adds no member whose broker id is taken.
pub fn broker_id(node_id: NodeId) -> i32 {
    (node_id.0 & i32::MAX as u64) as i32
}

impl Member {
    pub(crate) fn description(&self) -> String {
        format!("{} ({}, level {})", self.name, self.node_id, self.level)
    }
}

/// Combines openraft's metrics with the node's applied state.
pub fn status(metrics: &RaftMetrics<TypeConfig>, node: &Node) -> Status {
    let applied = node.progress().now();
    let addresses = node.addresses();
    let stopped = node.stop_reason().is_some();
    let membership = metrics.membership_config.membership();
    let matched = |id: &NodeId| metrics.replication.as_ref()?.get(id)?.as_ref().map(|matched| matched.index);
    let is_being_promoted = |id: &NodeId| match &membership.get_joint_config()[..] {
        [from, to] => !from.contains(id) && to.contains(id),
        _ => false,
    };

    let members = membership.nodes().map(|(id, peer)| Member {
        node_id: *id,
        name: peer.name.clone(),
        rpc_addr: addresses.latest_or(*id, &peer.rpc_addr),
        voter: membership.voter_ids().any(|voter| voter == *id),
        is_being_promoted: is_being_promoted(id),
        level: peer.level,
        matched_index: matched(id),
    });
    Status {
        node_id: metrics.id,
        role: match metrics.state {
            _ if stopped => Role::Stopped,
            ServerState::Learner => Role::Learner,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Leader => Role::Leader,
            ServerState::Shutdown => Role::Stopped,
        },
        // A node that has just started may have led before, and so may a node that the cluster has removed.
        leader_id: metrics
            .current_leader
            .filter(|leader| !stopped && (*leader != metrics.id || metrics.state == ServerState::Leader)),
        term: metrics.current_term,
        last_index: metrics.last_log_index,
        committed_index: metrics.local_committed.map(|id| id.index),
        applied_index: applied.last.map(|last| last.index),
        caught_up_index: node.group.membership.catch_up.index(metrics.last_log_index),
        kept_records: applied.kept_records,
        appended_records: applied.appended_records,
        level: applied.level,
        members: members.collect(),
        joint_target_voters: joint_target_voters(metrics),
    }
}

/// The new voters of a committed joint membership. `None` for any other membership.
fn joint_target_voters(metrics: &RaftMetrics<TypeConfig>) -> Option<BTreeSet<NodeId>> {
    let membership = &metrics.membership_config;
    let [_, to] = &membership.membership().get_joint_config()[..] else { return None };
    (*membership.log_id() <= metrics.local_committed).then(|| to.clone())
}
