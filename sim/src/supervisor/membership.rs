//! Replaced disks and nodes that leave, one at a time.

use super::{Action, Supervisor};
use crate::spawn::SpawnBoxed as _;
use crate::world::now_ns;
use madsim::runtime::Handle;
use seedlog_state::entry::EntryId;

/// A leaving node transfers leadership, asks for its removal, waits for the response, and stops.
const LEAVE_MAX_MS: u64 = 45_000;
/// How often the supervisor checks whether the removal is certain.
const SEE_DEPARTED_MS: u64 = 300;

/// A removed node that reaches another node learns of its removal within this time.
const KNOWS_MAX_MS: u64 = 8_000;

/// A node that was asked to leave.
#[derive(Debug, Clone, Copy)]
pub(super) struct Departed {
    node_id: u64,
    /// The entry that made the node a voter.
    since: EntryId,
    /// When the removal became certain.
    out_ns: Option<u64>,
}

impl Supervisor {
    /// The entry since which all machines are the voters; `None` while a membership change, a replaced disk or
    /// damage is being dealt with.
    pub(super) fn untouched(&self) -> Option<EntryId> {
        let changes = self.disk_replaced || self.nodes.iter().any(|node| node.departed.is_some());
        let touched = changes || self.misleading || self.damaged.is_some();
        if touched { None } else { self.world.whole_since() }
    }

    pub(super) fn wipe(&mut self, at: usize, down_ms: u64) {
        if self.untouched().is_none() {
            return;
        }
        self.world.fired("wipe");
        self.new_disk(at);
        self.after_ms(down_ms, Action::Restart { at });
    }

    pub(super) fn new_disk(&mut self, at: usize) {
        self.crash(at, None);
        let node = &mut self.nodes[at];
        node.armed = None;
        node.full = false;
        node.failing = 0;
        node.departed = None;
        node.forget_answer();
        node.machine.disk.wipe();
        let number = node.machine.number;
        self.world.event(format!("node {number} has a new disk"));
        self.world.forget(number);
        self.disk_replaced = true;
    }

    pub(super) fn leave(&mut self, at: usize, down_ms: u64) {
        let Some(since) = self.untouched() else { return };
        let node = &mut self.nodes[at];
        if node.stopping.is_some() {
            return;
        }
        let Some(agent) = self.world.agent(node.machine.number) else { return };
        let Some(handle) = Handle::current().get_node(node.machine.id) else { return };

        self.world.fired("leave");
        node.stopping = Some(down_ms);
        node.departed = Some(Departed { node_id: agent.identity().node_id, since, out_ns: None });
        let life = node.machine.life();
        // The agent reports that it stopped. Whether the node was removed is checked separately.
        drop(handle.spawn_boxed(async move { agent.leave().await }));
        self.at(now_ns() + LEAVE_MAX_MS * 1_000_000, Action::ShutdownMustBeOver { at, life });
        self.after_ms(SEE_DEPARTED_MS, Action::SeeDeparted { at });
    }

    /// Replaces the disk once the removal is certain and the restarted node knows of it. Until the removal is certain,
    /// the request may still be in progress, so the node restarts as usual.
    pub(super) fn see_departed(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(departed) = &mut node.departed else { return };
        let node_id = departed.node_id;
        let since = departed.since;
        let number = node.machine.number;
        if departed.out_ns.is_none() && node.stopping.is_none() && self.world.is_out(node_id, since) {
            departed.out_ns = Some(now_ns());
            self.world.fired("taken_out");
        }

        let out_ns = departed.out_ns;
        let knows = self.world.knows_that_it_is_out(number);
        match out_ns {
            // A node of the last release does not tell the others that they were removed, and is not told.
            Some(_) if knows || self.world.lock().has_old_release() => {
                if knows {
                    self.world.fired("knew_that_it_was_out");
                }
                self.new_disk(at);
                self.after_ms(SEE_DEPARTED_MS, Action::Restart { at });
            }
            Some(out_ns) if self.could_know(number, out_ns) => {
                let what = format!("node {number} does not know after {KNOWS_MAX_MS} ms that it was removed");
                self.world.complain("readiness", what);
            }
            _ => self.after_ms(SEE_DEPARTED_MS, Action::SeeDeparted { at }),
        }
    }

    /// Whether the removed node and another node have reached each other undisturbed for [`KNOWS_MAX_MS`].
    fn could_know(&self, number: u32, out_ns: u64) -> bool {
        let health = &self.world.lock().health;
        let others = self.machines().map(|machine| machine.number).filter(|other| *other != number);
        let since = |other: u32| {
            let both = health.undisturbed(number)?.max(health.undisturbed(other)?);
            Some(both.max(health.linked(number, other)?).max(out_ns))
        };
        others.filter_map(since).any(|since_ns| since_ns + KNOWS_MAX_MS * 1_000_000 <= now_ns())
    }

    /// Notices that all machines vote again.
    pub(super) fn see_whole(&mut self) {
        if self.disk_replaced && self.world.whole_since().is_some() {
            self.disk_replaced = false;
            self.world.fired("all_vote_again");
        }
    }
}
