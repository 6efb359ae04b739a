//! `Fault::Wipe` and `Fault::Leave`: a node gets an empty disk, or leaves its cluster. Only one such fault runs at a
//! time, because the loss of a second copy could lose acknowledged records.

use super::{Action, Supervisor};
use crate::spawn::SpawnBoxed as _;
use crate::world::now_ns;
use madsim::runtime::Handle;
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;

/// A leaving node transfers leadership, asks for its removal, waits for the response, and stops.
const LEAVE_MAX_MS: u64 = 45_000;
/// How often the supervisor checks whether the removal is certain.
const POLL_DEPARTURE_MS: u64 = 300;

/// A removed node that reaches another node learns of its removal within this time.
const LEARN_OF_REMOVAL_MAX_MS: u64 = 8_000;

/// A node that was asked to leave.
#[derive(Debug, Clone, Copy)]
pub(super) struct Departure {
    node_id: NodeId,
    /// The entry that made the node a voter.
    since: EntryId,
    /// When the removal became certain.
    removed_at_ns: Option<u64>,
}

impl Supervisor {
    /// The entry since which all machines are the voters; `None` while a membership change, a replaced disk or
    /// damage is being dealt with.
    pub(super) fn intact_since(&self) -> Option<EntryId> {
        let changes = self.replaced_node.is_some() || self.nodes.iter().any(|node| node.departure.is_some());
        let touched = changes || self.is_misled_running || self.damaged_node.is_some();
        if touched { None } else { self.world.full_membership_since() }
    }

    pub(super) fn wipe(&mut self, node_index: usize, down_ms: u64) {
        if self.intact_since().is_none() {
            return;
        }
        self.world.count("wipe");
        self.replace_disk(node_index);
        self.schedule_after_ms(down_ms, Action::Restart { node_index });
    }

    pub(super) fn replace_disk(&mut self, node_index: usize) {
        self.crash(node_index, None);
        let node = &mut self.nodes[node_index];
        node.armed = None;
        node.full = false;
        node.failing_operations = 0;
        node.departure = None;
        node.disarm_response_crash();
        node.machine.disk.wipe();
        let number = node.machine.number;
        self.world.event(format!("node {number} has a new disk"));
        self.world.forget_node_id(number);
        self.replaced_node = Some(node_index);
    }

    pub(super) fn leave(&mut self, node_index: usize, down_ms: u64) {
        let Some(since) = self.intact_since() else { return };
        let node = &mut self.nodes[node_index];
        if node.stopping.is_some() {
            return;
        }
        let Some(agent) = self.world.agent(node.machine.number) else { return };
        let Some(handle) = Handle::current().get_node(node.machine.id) else { return };

        self.world.count("leave");
        node.stopping = Some(down_ms);
        node.departure = Some(Departure { node_id: agent.identity().node_id, since, removed_at_ns: None });
        let life = node.machine.life();
        // The agent reports that it stopped. Whether the node was removed is checked separately.
        drop(handle.spawn_boxed(async move { agent.leave().await }));
        self.schedule_at(now_ns() + LEAVE_MAX_MS * 1_000_000, Action::ShutdownDeadline { node_index, life });
        self.schedule_after_ms(POLL_DEPARTURE_MS, Action::PollDeparture { node_index });
    }

    /// Replaces the disk once the removal is certain and the restarted node knows of it. Until the removal is certain,
    /// the request may still be in progress, so the node restarts as usual.
    pub(super) fn poll_departure(&mut self, node_index: usize) {
        let node = &mut self.nodes[node_index];
        let Some(departure) = &mut node.departure else { return };
        let node_id = departure.node_id;
        let since = departure.since;
        let number = node.machine.number;
        if departure.removed_at_ns.is_none() && node.stopping.is_none() && self.world.is_removed(node_id, since) {
            departure.removed_at_ns = Some(now_ns());
            self.world.count("taken_out");
        }

        let removed_at_ns = departure.removed_at_ns;
        let knows = self.world.reports_removal(number);
        match removed_at_ns {
            Some(_) if knows => {
                self.world.count("knew_that_it_was_out");
                self.replace_disk(node_index);
                self.schedule_after_ms(POLL_DEPARTURE_MS, Action::Restart { node_index });
            }
            Some(removed_at_ns) if self.had_time_to_learn(number, removed_at_ns) => {
                let what =
                    format!("node {number} does not know after {LEARN_OF_REMOVAL_MAX_MS} ms that it was removed");
                self.world.fail("readiness", what);
            }
            _ => self.schedule_after_ms(POLL_DEPARTURE_MS, Action::PollDeparture { node_index }),
        }
    }

    /// Whether the removed node and another node have reached each other undisturbed for [`LEARN_OF_REMOVAL_MAX_MS`].
    fn had_time_to_learn(&self, number: u32, removed_at_ns: u64) -> bool {
        let health = &self.world.lock().health;
        let others = self.machines().map(|machine| machine.number).filter(|other| *other != number);
        let since = |other: u32| {
            let both = health.undisturbed_since(number)?.max(health.undisturbed_since(other)?);
            Some(both.max(health.linked_since(number, other)?).max(removed_at_ns))
        };
        others.filter_map(since).any(|since_ns| since_ns + LEARN_OF_REMOVAL_MAX_MS * 1_000_000 <= now_ns())
    }

    /// Notices that all machines vote again.
    pub(super) fn poll_disk_replacement(&mut self) {
        if self.replaced_node.is_some() && self.world.full_membership_since().is_some() {
            self.replaced_node = None;
            self.world.count("all_vote_again");
        }
    }
}
