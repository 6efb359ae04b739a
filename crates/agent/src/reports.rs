//! Logs leader changes, and members that respond to gossip but not to the leader. The autopilot passes in the current
//! status at each iteration, and each event is logged once.

use seedlog_gossip::Members;
use seedlog_raft::{Node, Status};
use seedlog_runtime::clock::Instant;
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a member must ignore the leader before this is reported. It is ample time for gossip to detect a dead node,
/// and for the leader to reconnect to a restarted one.
const SILENCE_THRESHOLD: Duration = Duration::from_secs(15);

/// Remembers what was logged, so that only changes are logged.
#[derive(Default)]
pub struct ClusterEventLogger {
    /// The leader and its term.
    leader: Option<(NodeId, u64)>,
    /// The members that respond to gossip but not to the leader's calls.
    silent: BTreeMap<NodeId, SilentMember>,
}

struct SilentMember {
    since: Instant,
    is_logged: bool,
}

impl ClusterEventLogger {
    pub fn update(&mut self, node: &Node, status: &Status, gossip: &Members, now: Instant) {
        self.log_leader_change(status);
        self.log_silent_members(node, status, gossip, now);
    }

    fn log_leader_change(&mut self, status: &Status) {
        // A new node hears of the leader before it gets the membership with the leader's name.
        let leader = status.members.iter().find(|member| Some(member.node_id) == status.leader_id);
        if let Some(leader) = leader.map(|member| member.node_id)
            && self.leader != Some((leader, status.term))
        {
            self.leader = Some((leader, status.term));
            let who = format_member(status, leader);
            let term = status.term;
            let who = if leader == status.node_id { "this node" } else { &who };
            tracing::info!("{who} is the leader in term {term}");
        }
    }

    fn log_silent_members(&mut self, node: &Node, status: &Status, gossip: &Members, now: Instant) {
        let is_alive = |node_id| gossip.get(node_id).is_some_and(|known| known.is_alive());
        let silent = node.membership().silent_members(SILENCE_THRESHOLD);
        let is_leader = status.leader_id == Some(status.node_id);

        self.silent.retain(|node_id, member| {
            if !is_alive(*node_id) {
                return false;
            }
            let is_silent = silent.contains(node_id);
            if !is_silent && member.is_logged && is_leader {
                tracing::info!("{} is responding to RPCs again", format_member(status, *node_id));
            }
            is_silent
        });

        for node_id in silent.into_iter().filter(|node_id| is_alive(*node_id)) {
            let member = self.silent.entry(node_id).or_insert(SilentMember { since: now, is_logged: false });
            if !member.is_logged && now - member.since >= SILENCE_THRESHOLD {
                member.is_logged = true;
                tracing::warn!(
                    "{} responds to gossip, but not to RPCs: can this node reach its gRPC port?",
                    format_member(status, node_id)
                );
            }
        }
    }
}

/// The name and the id of a member, as `seedlog status` shows them.
fn format_member(status: &Status, node_id: NodeId) -> String {
    let member = status.members.iter().find(|member| member.node_id == node_id);
    member.map_or_else(|| node_id.to_string(), |member| format!("{} ({node_id})", member.name))
}
