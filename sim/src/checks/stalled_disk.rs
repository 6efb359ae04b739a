//! A leader whose disk finishes no write has a bounded number of records in memory, and transfers leadership.
//!
//! This file does not depend on the simulation: [`StalledDiskCheck::observe`] gets the observed states and
//! returns what is wrong.

use crate::health::Health;
use seedlog_raft::Observation;
use std::collections::{BTreeMap, BTreeSet};

/// Another node must lead within this time, if the other nodes are undisturbed. The leader needs up to 4 s to notice
/// the stall, and perhaps a second attempt to transfer leadership.
const TRANSFER_NS_MAX: u64 = 12_000_000_000;

#[derive(Debug, Default)]
pub struct StalledDiskCheck {
    /// By node: since when it leads with entries that wait for the disk.
    waiting: BTreeMap<u32, u64>,
    /// The number of leadership transfers since the last call of [`StalledDiskCheck::take_transfer_count`].
    transfer_count: u64,
    counted: BTreeSet<(u32, u64)>,
}

impl StalledDiskCheck {
    /// `nodes` has all running nodes by number; `size` is the number of machines in the cluster.
    ///
    /// # Errors
    /// A description of what is wrong.
    pub fn observe(
        &mut self,
        now_ns: u64,
        health: &Health,
        nodes: &BTreeMap<u32, Observation>,
        size: usize,
        in_flight_bytes_max: usize,
    ) -> Result<(), String> {
        let newest = nodes.values().filter_map(|node| node.leads).max();
        let before = std::mem::take(&mut self.waiting);
        for (number, node) in nodes {
            let Some(term) = node.leads else { continue };
            let bytes = node.unsynced_bytes;
            if bytes > in_flight_bytes_max {
                return Err(format!(
                    "leader {number} has {bytes} bytes of records in memory that are not on its disk, and the limit is {in_flight_bytes_max}"
                ));
            }

            let waits = node.last.is_some_and(|last| last.index >= node.durable_end);
            let Some(stalled_ns) = health.disk_stalled_since(*number) else { continue };
            if !waits {
                continue;
            }
            if newest > Some(term) {
                if node.is_transferring && self.counted.insert((*number, term)) {
                    self.transfer_count += 1;
                }
                continue;
            }

            let since_ns = before.get(number).copied().unwrap_or(now_ns).max(stalled_ns);
            self.waiting.insert(*number, since_ns);
            let others = nodes.keys().filter(|other| *other != number && nodes[*other].voters == node.voters);
            let linked =
                |one: u32, other: u32| one == other || has_lasted_long_enough(health.linked_since(one, other), now_ns);
            let others: Vec<u32> = others
                .copied()
                .filter(|other| has_lasted_long_enough(health.undisturbed_since(*other), now_ns))
                .collect();
            let all_linked =
                others.iter().all(|one| linked(*number, *one) && others.iter().all(|it| linked(*one, *it)));
            if others.len() * 2 > size && all_linked && has_lasted_long_enough(Some(since_ns), now_ns) {
                let ms = (now_ns - since_ns) / 1_000_000;
                return Err(format!("node {number} still leads, although its disk has finished no write for {ms} ms"));
            }
        }
        Ok(())
    }

    /// How many leaders with a stalled disk have transferred leadership, since the last call.
    pub fn take_transfer_count(&mut self) -> u64 {
        std::mem::take(&mut self.transfer_count)
    }
}

fn has_lasted_long_enough(since: Option<u64>, now_ns: u64) -> bool {
    since.is_some_and(|since| since + TRANSFER_NS_MAX <= now_ns)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::ids::NodeId;
    use seedlog_state::entry::EntryId;

    fn node(node_id: u64, leads: Option<u64>, unsynced_bytes: usize) -> Observation {
        Observation {
            node_id: NodeId(node_id),
            vote: None,
            term: 0,
            leads,
            is_transferring: true,
            last: Some(EntryId { term: 1, index: 9 }),
            purged: None,
            durable_end: 5,
            durable: None,
            unsynced_bytes,
            tail_lost: false,
            cuts: 0,
            memory_cuts: 0,
            committed: None,
            applied: None,
            voters: vec![[1, 2, 3].map(NodeId).to_vec()],
            voters_since: None,
            learners: vec![],
            members_at: None,
            matched: BTreeMap::new(),
        }
    }

    /// Node 1 leads with a stalled disk for `TRANSFER_NS_MAX`. Returns what the check says at the end, and whether the
    /// leadership left node 1.
    fn after(successor: Option<u64>, is_calm: bool, unsynced_bytes: usize) -> (Result<(), String>, u64) {
        let nodes = [node(1, Some(1), unsynced_bytes), node(2, successor, 0), node(3, None, 0)];
        let nodes: BTreeMap<u32, Observation> = (1..).zip(nodes).collect();
        let mut check = StalledDiskCheck::default();
        let mut health = Health::default();
        health.set_disk_stalled(1, true, 0);
        for number in 2..4 {
            health.set_node_healthy(number, is_calm, 0);
        }
        let first = check.observe(0, &health, &nodes, 3, 100);
        (first.and_then(|()| check.observe(TRANSFER_NS_MAX, &health, &nodes, 3, 100)), check.take_transfer_count())
    }

    #[test]
    fn canary_a_leader_with_a_stalled_disk_stays() {
        assert!(after(None, true, 0).0.is_err());
    }

    #[test]
    fn canary_a_leader_takes_more_records_than_fit() {
        assert!(after(Some(2), true, 101).0.is_err());
    }

    #[test]
    fn a_leader_may_leave_and_stays_while_the_others_are_disturbed() {
        assert_eq!(after(Some(2), true, 100), (Ok(()), 1));
        assert_eq!(after(None, false, 100), (Ok(()), 0));
    }
}
