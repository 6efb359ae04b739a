//! Logs changes of the cluster, each once: which node leads, and which members do not respond to the leader. Gossip
//! logs which nodes are reachable.

use seedlog_gossip::Members;
use seedlog_raft::{Node, Status};
use seedlog_runtime::clock::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// After this time, gossip has long noticed a dead node, and the leader has long reached a node that is back.
const SILENT: Duration = Duration::from_secs(15);

/// What was logged last.
#[derive(Default)]
pub struct Reports {
    /// The leader and its term.
    leader: Option<(u64, u64)>,
    /// The members that respond to gossip but not to the leader's calls.
    silent: BTreeMap<u64, SilentMember>,
}

struct SilentMember {
    since: Instant,
    is_logged: bool,
}

impl Reports {
    pub fn update(&mut self, node: &Node, status: &Status, seen: &Members, now: Instant) {
        self.log_leader_change(status);
        self.log_silent_members(node, status, seen, now);
    }

    fn log_leader_change(&mut self, status: &Status) {
        // A new node hears of the leader before it gets the membership with the leader's name.
        let leader = status.members.iter().find(|member| Some(member.node_id) == status.leader_id);
        if let Some(leader) = leader.map(|member| member.node_id)
            && self.leader != Some((leader, status.term))
        {
            self.leader = Some((leader, status.term));
            let who = shown(status, leader);
            let term = status.term;
            let who = if leader == status.node_id { "this node" } else { &who };
            tracing::info!("{who} is the leader in term {term}");
        }
    }

    fn log_silent_members(&mut self, node: &Node, status: &Status, seen: &Members, now: Instant) {
        let is_alive = |node_id| seen.get(node_id).is_some_and(|known| known.is_alive());
        let silent = node.membership().silent_members(SILENT);
        let is_leader = status.leader_id == Some(status.node_id);

        self.silent.retain(|node_id, member| {
            if !is_alive(*node_id) {
                return false;
            }
            let is_silent = silent.contains(node_id);
            if !is_silent && member.is_logged && is_leader {
                tracing::info!("{} is responding to RPCs again", shown(status, *node_id));
            }
            is_silent
        });

        for node_id in silent.into_iter().filter(|node_id| is_alive(*node_id)) {
            let member = self.silent.entry(node_id).or_insert(SilentMember { since: now, is_logged: false });
            if !member.is_logged && now - member.since >= SILENT {
                member.is_logged = true;
                tracing::warn!(
                    "{} responds to gossip, but not to RPCs: can this node reach its gRPC port?",
                    shown(status, node_id)
                );
            }
        }
    }
}

/// The name and the id of a member, as `seedlog status` shows them.
fn shown(status: &Status, node_id: u64) -> String {
    let member = status.members.iter().find(|member| member.node_id == node_id);
    member.map_or_else(|| format!("{node_id:016x}"), |member| format!("{} ({node_id:016x})", member.name))
}
