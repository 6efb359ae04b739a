//! Reports the state of the cluster: whether all nodes serve, and which nodes and links are free of faults. The
//! checks use the latter to decide when they may expect progress.

use super::{SupervisedNode, Supervisor};
use crate::world::now_ns;
use madsim::task::NodeId;
use seedlog_runtime::ids;
use std::sync::Arc;

impl Supervisor {
    /// Whether all nodes serve, and in a cluster all vote.
    pub(super) fn all_ready(&self) -> bool {
        let whole =
            || self.nodes.len() == 1 || self.bit_rot_node.is_some() || self.world.full_membership_since().is_some();
        self.all_serve() && whole() && self.damaged_node.is_none()
    }

    fn all_serve(&self) -> bool {
        self.nodes.iter().all(|node| {
            // A node that is about to stop does not count.
            node.ready && node.stopping.is_none() && self.world.is_ready(node.machine.number)
        })
    }

    /// The state of each node, for the message of a failed check.
    pub fn describe_nodes(&self) -> Vec<String> {
        self.nodes.iter().map(|node| self.describe(node)).collect()
    }

    fn describe(&self, node: &SupervisedNode) -> String {
        let number = node.machine.number;
        let Some(agent) = self.world.agent(number) else { return format!("node {number} is down") };
        let node_id = agent.identity().node_id;
        let observation = agent.node().monitor().observe();
        let serves = if self.world.is_ready(number) { "serves" } else { "does not serve" };
        let stopping = if node.stopping.is_some() { ", stops" } else { "" };
        let short =
            |ids: &[ids::NodeId]| ids.iter().map(|id| format!("{:04x}", id.0 >> 48)).collect::<Vec<_>>().join(" ");
        let voters: Vec<String> = observation.voters.iter().map(|voters| short(voters)).collect();
        format!(
            "node {number} ({:04x}) {serves}{stopping}, voters {} by {:?}, learners {}, log {:?} to {:?}, durable to {}, committed {:?}, applied {:?}, vote {:?}",
            node_id.0 >> 48,
            voters.join(" and "),
            observation.voters_since,
            short(&observation.learners),
            observation.purged,
            observation.last,
            observation.durable_end,
            observation.committed,
            observation.applied,
            observation.vote.map(|vote| (vote.term, vote.granted, format!("{:04x}", vote.node_id.0 >> 48))),
        )
    }

    /// Tells the world which nodes and links are undisturbed.
    pub(super) fn update_health(&self) {
        let now_ns = now_ns();
        let mut world = self.world.lock();
        if let Some(recording) = &mut world.recording {
            recording.set_conditions("supervisor", now_ns, self.conditions());
        }

        let unsound_nodes = [self.damaged_node, self.bit_rot_node, self.replaced_node];
        for (node_index, node) in self.nodes.iter().enumerate() {
            world.health.set_disk_sound(node.machine.number, !unsound_nodes.contains(&Some(node_index)), now_ns);
            world.health.set_node_healthy(node.machine.number, node.is_healthy(), now_ns);
            world.health.set_disk_stalled(node.machine.number, node.stalled, now_ns);
            let id = node.machine.id;
            let reached = |client: &NodeId| !self.links.is_cut((*client, id)) && !self.links.is_cut((id, *client));
            world.health.set_reachable(node.machine.number, self.clients.iter().all(reached), now_ns);

            for other in self.machines().filter(|other| other.number < node.machine.number) {
                let this = node.machine.id;
                let there = other.id;
                let hampered = |link| self.links.is_cut(link) || self.is_slow(link);
                let whole = !hampered((this, there)) && !hampered((there, this));
                world.health.set_link_intact(node.machine.number, other.number, whole, now_ns);
                let is_cut = self.links.is_cut((this, there)) && self.links.is_cut((there, this));
                world.health.set_cut(node.machine.number, other.number, is_cut);
            }
        }

        world.health.has_pause = self.nodes.iter().any(|node| node.paused);
        let calm = self.storms == 0 && Arc::strong_count(&self.transfers) == 1;
        world.health.set_network_calm(calm, now_ns);
    }
}
