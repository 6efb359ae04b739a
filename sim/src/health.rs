//! Tracks which nodes, disks and links are free of faults, and since when. The liveness checks expect progress only
//! from the parts of the cluster that have been undisturbed for long enough.

use std::collections::{BTreeMap, BTreeSet};

/// After the last fault, the nodes get this time to reconnect before a check expects them to be fast.
pub const RECOVERY_NS: u64 = 1_000_000_000;

/// When a condition began, in simulated nanoseconds; `None` if it does not hold now.
type SinceNs = Option<u64>;

#[derive(Debug, Clone)]
pub struct Health {
    nodes: BTreeMap<u32, SinceNs>,
    /// By pair of nodes, the smaller number first. A link that was never cut is not in the map.
    links: BTreeMap<(u32, u32), SinceNs>,
    /// The pairs of nodes between which nothing passes, in either direction.
    cut: BTreeSet<(u32, u32)>,
    /// By node: whether all clients reach it, in both directions.
    client_links: BTreeMap<u32, SinceNs>,
    network: SinceNs,
    /// By node: since when its disk has had no damage and has returned no error.
    sound_disks: BTreeMap<u32, SinceNs>,
    /// Since when the same node is the only leader, and its term.
    same_leader_since: SinceNs,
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
            client_links: BTreeMap::new(),
            network: Some(0),
            sound_disks: BTreeMap::new(),
            same_leader_since: None,
            term: None,
            has_pause: false,
            stalled_disks: BTreeMap::new(),
        }
    }
}

impl Health {
    /// Sets whether the node is up and undisturbed.
    pub fn set_node_healthy(&mut self, number: u32, is_healthy: bool, now_ns: u64) {
        update_since(self.nodes.entry(number).or_default(), is_healthy, now_ns);
    }

    /// Sets whether two nodes reach each other in both directions.
    pub fn set_link_intact(&mut self, one: u32, other: u32, is_intact: bool, now_ns: u64) {
        update_since(self.links.entry(pair(one, other)).or_insert(Some(0)), is_intact, now_ns);
    }

    /// Sets whether nothing passes between two nodes, in either direction.
    pub fn set_cut(&mut self, one: u32, other: u32, is_cut: bool) {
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
    pub fn set_reachable(&mut self, number: u32, is_intact: bool, now_ns: u64) {
        update_since(self.client_links.entry(number).or_insert(Some(0)), is_intact, now_ns);
    }

    /// Sets whether the network is as the plan configures it, and no leadership transfer is in progress.
    pub fn set_network_calm(&mut self, calm: bool, now_ns: u64) {
        update_since(&mut self.network, calm, now_ns);
    }

    /// Sets whether the node's disk finishes no write.
    pub fn set_disk_stalled(&mut self, number: u32, is_stalled: bool, now_ns: u64) {
        if is_stalled {
            self.stalled_disks.entry(number).or_insert(now_ns);
        } else {
            self.stalled_disks.remove(&number);
        }
    }

    /// Since when the node's disk finishes no write. `None` if it works.
    pub fn disk_stalled_since(&self, number: u32) -> SinceNs {
        self.stalled_disks.get(&number).copied()
    }

    /// Sets whether the node's disk has the bytes that were written, and returns them.
    pub fn set_disk_sound(&mut self, number: u32, is_sound: bool, now_ns: u64) {
        update_since(self.sound_disks.entry(number).or_insert(Some(0)), is_sound, now_ns);
    }

    pub fn disk_sound_since(&self, number: u32) -> SinceNs {
        self.sound_disks.get(&number).copied().unwrap_or(Some(0))
    }

    /// Since when the disks of all nodes are sound.
    pub fn disks_sound_since(&self) -> SinceNs {
        self.sound_disks.values().try_fold(0, |all, disk| Some(all.max((*disk)?)))
    }

    /// Whether a read of this node may report damage now. A slow or paused node reports it late.
    pub fn may_find_damage(&self, number: u32, now_ns: u64) -> bool {
        let is_recent = |since: SinceNs| since.is_none_or(|since_ns| now_ns < since_ns + RECOVERY_NS);
        let sound_since = self.disk_sound_since(number);
        let had_fault = sound_since != Some(0);
        had_fault && (is_recent(sound_since) || is_recent(self.undisturbed_since(number)))
    }

    /// Records that a disk operation has failed, which restarts the period in which that disk counts as sound.
    pub fn record_disk_error(&mut self, number: u32, now_ns: u64) {
        self.sound_disks.insert(number, self.disk_sound_since(number).and(Some(now_ns)));
    }

    /// Sets the term of the leader, if exactly one node leads and is ready.
    pub fn set_leader_term(&mut self, term: Option<u64>, now_ns: u64) {
        if self.term != term {
            self.term = term;
            self.same_leader_since = term.and(Some(now_ns));
        }
    }

    /// Since when there was no leader change.
    pub fn same_leader_since(&self) -> SinceNs {
        self.same_leader_since
    }

    /// Since when the whole cluster is healthy: it has the same leader, and no node, disk or link has a fault.
    pub fn healthy_since(&self) -> SinceNs {
        Some(self.connected_since()?.max(self.disks_sound_since()?))
    }

    /// As [`Health::healthy_since`], but a disk may be damaged or new.
    pub fn connected_since(&self) -> SinceNs {
        let parts = self.nodes.values().chain(self.links.values()).chain(self.client_links.values());
        parts.chain([&self.network, &self.same_leader_since]).try_fold(0, |all, part| Some(all.max((*part)?)))
    }

    /// Since when the node is undisturbed.
    pub fn undisturbed_since(&self, number: u32) -> SinceNs {
        self.nodes.get(&number).copied().flatten()
    }

    /// Since when all clients reach the node.
    pub fn reachable_since(&self, number: u32) -> SinceNs {
        Some(self.client_links.get(&number).copied().unwrap_or(Some(0))?.max(self.network?))
    }

    /// Since when the two nodes reach each other.
    pub fn linked_since(&self, one: u32, other: u32) -> SinceNs {
        let link = self.links.get(&pair(one, other)).copied().unwrap_or(Some(0));
        Some(link?.max(self.network?))
    }
}

fn pair(one: u32, other: u32) -> (u32, u32) {
    (one.min(other), one.max(other))
}

fn update_since(since: &mut SinceNs, is_healthy: bool, now_ns: u64) {
    *since = if is_healthy { since.or(Some(now_ns)) } else { None };
}

#[cfg(test)]
mod tests {
    use super::{Health, RECOVERY_NS};

    #[test]
    fn a_disk_error_briefly_excuses_reports_of_damage_on_its_own_node() {
        let mut health = Health::default();
        health.set_node_healthy(1, true, 0);
        health.record_disk_error(1, 5);
        assert!(health.may_find_damage(1, 6));
        assert!(!health.may_find_damage(2, 6));
        assert!(!health.may_find_damage(1, 5 + RECOVERY_NS));
    }

    #[test]
    fn peace_begins_when_the_last_trouble_ends() {
        let mut health = Health::default();
        assert_eq!((health.undisturbed_since(1), health.linked_since(1, 2)), (None, Some(0)));
        health.set_node_healthy(1, true, 5);
        health.set_node_healthy(1, true, 7);
        assert_eq!(health.undisturbed_since(1), Some(5));
        health.set_link_intact(2, 1, false, 8);
        assert_eq!(health.linked_since(1, 2), None);
        health.set_link_intact(1, 2, true, 9);
        assert_eq!((health.linked_since(2, 1), health.linked_since(1, 3)), (Some(9), Some(0)));
        health.set_network_calm(false, 10);
        health.set_network_calm(true, 11);
        assert_eq!((health.linked_since(1, 2), health.linked_since(1, 3)), (Some(11), Some(11)));
        health.set_reachable(1, false, 11);
        assert_eq!((health.reachable_since(1), health.reachable_since(2)), (None, Some(11)));
        health.set_reachable(1, true, 12);
        assert_eq!(health.reachable_since(1), Some(12));
        health.set_node_healthy(1, false, 12);
        assert_eq!(health.undisturbed_since(1), None);
    }
}
