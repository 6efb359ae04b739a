//! Which nodes and links no fault disturbs, and since when. The liveness checks ask only undisturbed nodes for
//! anything.

use std::collections::{BTreeMap, BTreeSet};

/// Simulated nanoseconds since the start of the world; `None` while a fault lasts.
type Since = Option<u64>;

#[derive(Debug, Clone)]
pub struct Health {
    nodes: BTreeMap<u32, Since>,
    /// By pair of nodes, the smaller number first. A link that was never cut is not in the map.
    links: BTreeMap<(u32, u32), Since>,
    /// The pairs of nodes between which nothing passes, in either direction.
    cut: BTreeSet<(u32, u32)>,
    /// By node: whether all clients reach it, in both directions.
    reach: BTreeMap<u32, Since>,
    network: Since,
    /// Since when no disk has had damage or has returned an error.
    sound_disks: Since,
    /// Since when the same node is the only leader, and its term.
    led: Since,
    term: Option<u64>,
    /// Whether a process is paused.
    pub has_pause: bool,
    /// By node: since when its disk finishes no write.
    stalled_disks: BTreeMap<u32, u64>,
}

impl Default for Health {
    fn default() -> Health {
        Health {
            nodes: BTreeMap::new(),
            links: BTreeMap::new(),
            cut: BTreeSet::new(),
            reach: BTreeMap::new(),
            network: Some(0),
            sound_disks: Some(0),
            led: None,
            term: None,
            has_pause: false,
            stalled_disks: BTreeMap::new(),
        }
    }
}

impl Health {
    /// Sets whether the node is up and undisturbed.
    pub fn node(&mut self, number: u32, is_healthy: bool, now_ns: u64) {
        turn(self.nodes.entry(number).or_default(), is_healthy, now_ns);
    }

    /// Sets whether two nodes reach each other in both directions.
    pub fn link(&mut self, one: u32, other: u32, whole: bool, now_ns: u64) {
        turn(self.links.entry(pair(one, other)).or_insert(Some(0)), whole, now_ns);
    }

    /// Sets whether nothing passes between two nodes, in either direction.
    pub fn cut(&mut self, one: u32, other: u32, is_cut: bool) {
        if is_cut {
            self.cut.insert(pair(one, other));
        } else {
            self.cut.remove(&pair(one, other));
        }
    }

    pub fn is_cut(&self, one: u32, other: u32) -> bool {
        self.cut.contains(&pair(one, other))
    }

    pub fn has_cuts(&self) -> bool {
        !self.cut.is_empty()
    }

    /// Sets whether all clients reach the node.
    pub fn reach(&mut self, number: u32, whole: bool, now_ns: u64) {
        turn(self.reach.entry(number).or_insert(Some(0)), whole, now_ns);
    }

    /// Sets whether the network is as the plan configures it, and no leadership transfer is in progress.
    pub fn network(&mut self, calm: bool, now_ns: u64) {
        turn(&mut self.network, calm, now_ns);
    }

    /// Sets whether the node's disk finishes no write.
    pub fn stalled_disk(&mut self, number: u32, is_stalled: bool, now_ns: u64) {
        if is_stalled {
            self.stalled_disks.entry(number).or_insert(now_ns);
        } else {
            self.stalled_disks.remove(&number);
        }
    }

    /// Since when the node's disk finishes no write. `None` if it works.
    pub fn disk_stalled_since(&self, number: u32) -> Since {
        self.stalled_disks.get(&number).copied()
    }

    /// Sets whether the disks of all nodes have the bytes that were written, and return them.
    pub fn disks(&mut self, are_sound: bool, now_ns: u64) {
        turn(&mut self.sound_disks, are_sound, now_ns);
    }

    /// A single operation of a disk has failed.
    pub fn disk_error(&mut self, now_ns: u64) {
        self.sound_disks = self.sound_disks.and(Some(now_ns));
    }

    /// Sets the term of the leader, if exactly one node leads and is ready.
    pub fn leader(&mut self, term: Option<u64>, now_ns: u64) {
        if self.term != term {
            self.term = term;
            self.led = term.and(Some(now_ns));
        }
    }

    /// Since when there was no leader change.
    pub fn led(&self) -> Since {
        self.led
    }

    /// Since when the whole cluster is healthy: it has the same leader, and no node, disk or link has a fault.
    pub fn healthy(&self) -> Since {
        Some(self.connected()?.max(self.sound_disks?))
    }

    /// As [`Health::healthy`], but a disk may be damaged or new.
    pub fn connected(&self) -> Since {
        let parts = self.nodes.values().chain(self.links.values()).chain(self.reach.values());
        parts.chain([&self.network, &self.led]).try_fold(0, |all, part| Some(all.max((*part)?)))
    }

    /// Since when the node is undisturbed.
    pub fn undisturbed(&self, number: u32) -> Since {
        self.nodes.get(&number).copied().flatten()
    }

    /// Since when all clients reach the node.
    pub fn reached(&self, number: u32) -> Since {
        Some(self.reach.get(&number).copied().unwrap_or(Some(0))?.max(self.network?))
    }

    /// Since when the two nodes reach each other.
    pub fn linked(&self, one: u32, other: u32) -> Since {
        let link = self.links.get(&pair(one, other)).copied().unwrap_or(Some(0));
        Some(link?.max(self.network?))
    }
}

fn pair(one: u32, other: u32) -> (u32, u32) {
    (one.min(other), one.max(other))
}

fn turn(since: &mut Since, is_healthy: bool, now_ns: u64) {
    *since = if is_healthy { since.or(Some(now_ns)) } else { None };
}

#[cfg(test)]
mod tests {
    use super::Health;

    #[test]
    fn peace_begins_when_the_last_trouble_ends() {
        let mut health = Health::default();
        assert_eq!((health.undisturbed(1), health.linked(1, 2)), (None, Some(0)));
        health.node(1, true, 5);
        health.node(1, true, 7);
        assert_eq!(health.undisturbed(1), Some(5));
        health.link(2, 1, false, 8);
        assert_eq!(health.linked(1, 2), None);
        health.link(1, 2, true, 9);
        assert_eq!((health.linked(2, 1), health.linked(1, 3)), (Some(9), Some(0)));
        health.network(false, 10);
        health.network(true, 11);
        assert_eq!((health.linked(1, 2), health.linked(1, 3)), (Some(11), Some(11)));
        health.reach(1, false, 11);
        assert_eq!((health.reached(1), health.reached(2)), (None, Some(11)));
        health.reach(1, true, 12);
        assert_eq!(health.reached(1), Some(12));
        health.node(1, false, 12);
        assert_eq!(health.undisturbed(1), None);
    }
}
