//! `Fault::Replace`: an operator replaces a member by hand while the autopilot may do the same.

use super::{Action, Supervisor};
use crate::spawn::SpawnBoxed as _;
use crate::world::now_ns;
use madsim::runtime::Handle;
use seedlog_raft::{ChangeError, Peer};
use seedlog_runtime::ids::NodeId;

/// How often the operator repeats the request until it succeeds.
const ASK_EVERY_MS: u64 = 150;

#[derive(Debug, Clone, Copy)]
pub(super) struct ReplaceFault {
    node_index: usize,
    old: NodeId,
    until_ns: u64,
}

impl Supervisor {
    /// Replaces the machine's disk, and asks for the new node to become a voter in place of the old one.
    pub(super) fn begin_replace(&mut self, node_index: usize, down_ms: u64, for_ms: u64) {
        let number = self.nodes[node_index].machine.number;
        if self.intact_since().is_none() {
            return;
        }
        let Some(old) = self.world.agent(number) else { return };

        self.world.count("replace");
        self.replace_disk(node_index);
        self.schedule_after_ms(down_ms, Action::Restart { node_index });
        let old = old.identity().node_id;
        self.request_replacement(ReplaceFault { node_index, old, until_ns: now_ns() + (down_ms + for_ms) * 1_000_000 });
    }

    pub(super) fn request_replacement(&mut self, fault: ReplaceFault) {
        let ReplaceFault { node_index, old, until_ns } = fault;
        if now_ns() >= until_ns || self.replaced_node.is_none() {
            return;
        }
        self.schedule_after_ms(ASK_EVERY_MS, Action::ReplaceFault(fault));

        let machine = &self.nodes[node_index].machine;
        let Some(new) = self.world.agent(machine.number).map(|agent| agent.identity().node_id) else { return };
        let level = self.world.lock().level_of(machine.number);
        let peer = Peer { name: machine.name(), rpc_addr: machine.address(), level };

        // Any node forwards the request to the leader.
        let asked = self.nodes.iter().find(|node| node.ready && node.machine.number != machine.number);
        let Some(asked) = asked else { return };
        let Some(agent) = self.world.agent(asked.machine.number) else { return };
        let Some(handle) = Handle::current().get_node(asked.machine.id) else { return };

        let world = self.world.clone();
        // The request may be refused, or come after the autopilot's; the checks must hold in all cases.
        drop(handle.spawn_boxed(async move {
            let called_ns = now_ns();
            let replaced = agent.node().membership().replace_member(old, new, Some(peer)).await;
            let was_connected = world.lock().health.connected_since().is_some_and(|since_ns| since_ns < called_ns);
            match replaced {
                Ok(()) => world.count("replaced_by_an_operator"),
                Err(error @ ChangeError::NoLiveMajority { .. }) if was_connected => {
                    world
                        .fail("liveness", format!("all nodes run and are connected, but a replacement fails: {error}"));
                }
                Err(_) => {}
            }
        }));
    }
}
