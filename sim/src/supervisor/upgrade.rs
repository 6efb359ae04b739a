//! The version of each node: the older or the newer one of the plan. An upgrade sets the version for the next start,
//! and stops the node.

use super::{Action, Supervisor};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    Older,
    Newer,
}

impl Supervisor {
    /// Sets the versions before the first start.
    pub(super) fn set_initial_versions(&mut self) {
        for number in self.plan.previous_version.clone() {
            if number as usize <= self.nodes.len() {
                self.set_version(number, Version::Older);
            }
        }
    }

    pub(super) fn upgrade(&mut self, node_index: usize, down_ms: u64, graceful: bool, back: bool) {
        let pending_version = if back { Version::Older } else { Version::Newer };
        if self.version(node_index) == pending_version {
            return;
        }
        self.nodes[node_index].pending_version = Some(pending_version);
        if graceful && (self.nodes[node_index].stopping.is_some() || self.ask_to_stop(node_index, down_ms)) {
            return;
        }

        // If the node is already down, another fault will restart it.
        if self.nodes[node_index].machine.is_up() {
            self.crash(node_index, None);
            self.schedule_after_ms(down_ms, Action::Restart { node_index });
        }
    }

    /// Whether the node has rightly stopped with this reason, because the level was raised before it had joined.
    pub(super) fn is_too_old_to_join(&self, node_index: usize, reason: &str) -> bool {
        reason.contains("start a newer version")
            && self.version(node_index) == Version::Older
            && !self.world.older_members().contains(&self.nodes[node_index].machine.number)
    }

    /// Upgrades the node at heal: the phases after it need the newer version.
    pub(super) fn upgrade_at_heal(&mut self, node_index: usize) {
        self.nodes[node_index].pending_version = None;
        if self.version(node_index) == Version::Newer {
            return;
        }
        self.nodes[node_index].pending_version = Some(Version::Newer);
        if self.nodes[node_index].machine.is_up() {
            self.crash(node_index, None);
        }
    }

    /// Sets the version of a node that is about to start.
    pub(super) fn apply_pending_version(&mut self, node_index: usize) {
        let Some(pending_version) = self.nodes[node_index].pending_version.take() else { return };
        let number = self.nodes[node_index].machine.number;
        self.set_version(number, pending_version);
        let what = if pending_version == Version::Newer { "upgrade" } else { "rolled_back" };
        self.world.lock().count_on(what, Some(number));
    }

    pub(super) fn version(&self, node_index: usize) -> Version {
        if self.world.lock().older_nodes.contains(&self.nodes[node_index].machine.number) {
            Version::Older
        } else {
            Version::Newer
        }
    }

    fn set_version(&self, number: u32, version: Version) {
        let is_changed = match version {
            Version::Older => self.world.lock().older_nodes.insert(number),
            Version::Newer => self.world.lock().older_nodes.remove(&number),
        };
        if is_changed {
            self.world.event(match (version, self.plan.to_next_version) {
                (Version::Older, false) => format!("node {number} is of version 0.3"),
                (Version::Newer, false) | (Version::Older, true) => format!("node {number} is of today"),
                (Version::Newer, true) => format!("node {number} is of the next version"),
            });
        }
    }
}
