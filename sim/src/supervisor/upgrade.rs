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
    pub(super) fn start_as_they_are(&mut self) {
        for number in self.plan.previous_version.clone() {
            if number as usize <= self.nodes.len() {
                self.set(number, Version::Older);
            }
        }
    }

    pub(super) fn upgrade(&mut self, at: usize, down_ms: u64, graceful: bool, back: bool) {
        let becomes = if back { Version::Older } else { Version::Newer };
        if self.version(at) == becomes {
            return;
        }
        self.nodes[at].becomes = Some(becomes);
        if graceful && (self.nodes[at].stopping.is_some() || self.ask_to_stop(at, down_ms)) {
            return;
        }

        // If the node is already down, another fault will restart it.
        if self.nodes[at].machine.is_up() {
            self.crash(at, None);
            self.after_ms(down_ms, Action::Restart { at });
        }
    }

    /// Upgrades the node at heal: the phases after it need the newer version.
    pub(super) fn upgrade_in_the_end(&mut self, at: usize) {
        self.nodes[at].becomes = None;
        if self.version(at) == Version::Newer {
            return;
        }
        self.nodes[at].becomes = Some(Version::Newer);
        if self.nodes[at].machine.is_up() {
            self.crash(at, None);
        }
    }

    /// Sets the version of a node that is about to start.
    pub(super) fn exchange(&mut self, at: usize) {
        let Some(becomes) = self.nodes[at].becomes.take() else { return };
        let number = self.nodes[at].machine.number;
        self.set(number, becomes);
        let what = if becomes == Version::Newer { "upgrade" } else { "rolled_back" };
        self.world.lock().count_on(what, Some(number));
    }

    pub(super) fn version(&self, at: usize) -> Version {
        if self.world.lock().previous.contains(&self.nodes[at].machine.number) {
            Version::Older
        } else {
            Version::Newer
        }
    }

    fn set(&self, number: u32, version: Version) {
        let is_changed = match version {
            Version::Older => self.world.lock().previous.insert(number),
            Version::Newer => self.world.lock().previous.remove(&number),
        };
        if is_changed {
            self.world.event(match (version, self.plan.to_next_version) {
                (Version::Older, false) => format!("node {number} is of the last release"),
                (Version::Newer, false) | (Version::Older, true) => format!("node {number} is of today"),
                (Version::Newer, true) => format!("node {number} is of the next version"),
            });
        }
    }
}
