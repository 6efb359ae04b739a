//! A node does not say that it is ready while it reaches no majority of the machines.
//!
//! This file does not depend on the simulation: [`ReadinessCheck`] gets the observed states and returns what is wrong.

use crate::health::Health;
use std::collections::{BTreeMap, BTreeSet};

/// A node that reaches no other node must stop reporting ready within this many heartbeat intervals. It waits for 16 on
/// its own clock, which may be slow.
const ALONE_HEARTBEATS: u64 = 20;
/// The same for a node that still reaches a minority. The leader may be there, and is silent for a while before it says
/// that it has no majority.
const IN_A_MINORITY_HEARTBEATS: u64 = 40;
/// A second copy of a leader's request may arrive 2 s late (seed 720188), and a slow link adds to that.
const SLACK_NS: u64 = 2_500_000_000;

#[derive(Debug, Default)]
pub struct ReadinessCheck {
    /// The nodes that reach no majority.
    cut_off: BTreeMap<u32, Isolation>,
    /// How many nodes reported in time that they are not ready, since [`ReadinessCheck::take_noticed_count`].
    noticed_count: u64,
    counted: BTreeSet<u32>,
}

#[derive(Debug)]
struct Isolation {
    since_ns: u64,
    /// How many nodes it reaches at most, itself included.
    reached: usize,
    /// The nodes to which its link is cut. When a link works again, responses arrive that were sent before the cut or
    /// during it, and the node may rely on them (seed 740501).
    cut_links: BTreeSet<u32>,
}

impl ReadinessCheck {
    /// Updates which of `checked_nodes` reach no majority. These are the nodes in `running` whose log names as many
    /// voters as there are machines (`size`).
    pub fn observe(
        &mut self,
        now_ns: u64,
        health: &Health,
        checked_nodes: &BTreeSet<u32>,
        running: &BTreeSet<u32>,
        size: usize,
    ) {
        let mut before = std::mem::take(&mut self.cut_off);
        // A paused node reads the responses from before the cut only when it continues (seed 3250124).
        if health.has_pause {
            before.clear();
        }

        for number in checked_nodes {
            let count = count_reachable(*number, health, running);
            if count * 2 <= size {
                let cut_links = (1..=size as u32).filter(|other| health.is_cut(*number, *other)).collect();
                let earlier = before.remove(number).filter(|earlier| earlier.cut_links.is_subset(&cut_links));
                let (since_ns, most) = earlier.map_or((now_ns, count), |earlier| (earlier.since_ns, earlier.reached));
                self.cut_off.insert(*number, Isolation { since_ns, reached: most.max(count), cut_links });
            }
        }
        self.counted.retain(|number| self.cut_off.contains_key(number));
    }

    /// Checks the readiness that a node reports.
    ///
    /// # Errors
    /// A description of what is wrong.
    pub fn check_report(&mut self, now_ns: u64, number: u32, ready: bool, heartbeat_ms: u64) -> Result<(), String> {
        let Some(since_ns) = self.known_cut_off_since_ns(now_ns, number, heartbeat_ms) else {
            return Ok(());
        };
        if ready {
            let ms = (now_ns - since_ns) / 1_000_000;
            return Err(format!(
                "node {number} says that it is ready, although it has reached no majority for {ms} ms"
            ));
        }
        if self.counted.insert(number) {
            self.noticed_count += 1;
        }
        Ok(())
    }

    /// Since when the node reaches no majority, if it must have noticed this by `at_ns`.
    pub fn known_cut_off_since_ns(&self, at_ns: u64, number: u32, heartbeat_ms: u64) -> Option<u64> {
        let &Isolation { since_ns, reached, .. } = self.cut_off.get(&number)?;
        let heartbeats = if reached == 1 { ALONE_HEARTBEATS } else { IN_A_MINORITY_HEARTBEATS };
        (at_ns >= since_ns + heartbeats * heartbeat_ms * 1_000_000 + SLACK_NS).then_some(since_ns)
    }

    /// How many nodes have noticed in time that they reach no majority, since the last call.
    pub fn take_noticed_count(&mut self) -> u64 {
        std::mem::take(&mut self.noticed_count)
    }
}

/// How many running nodes `from` reaches, directly or through other nodes, itself included.
fn count_reachable(from: u32, health: &Health, running: &BTreeSet<u32>) -> usize {
    if !health.has_cuts() {
        return running.len();
    }

    let mut reached = BTreeSet::from([from]);
    let mut to_visit = vec![from];
    while let Some(one) = to_visit.pop() {
        for &other in running {
            if !health.is_cut(one, other) && reached.insert(other) {
                to_visit.push(other);
            }
        }
    }
    reached.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Node 1 of three says after `ms` whether it is ready. The nodes in `running` run, and the links in `cut` are cut.
    fn after(ms: u64, running: &[u32], cut: &[(u32, u32)], ready: bool) -> (Result<(), String>, u64) {
        let mut readiness = ReadinessCheck::default();
        let mut health = Health::default();
        for (one, other) in cut {
            health.set_cut(*one, *other, true);
        }
        let running: BTreeSet<u32> = running.iter().copied().collect();
        readiness.observe(0, &health, &running, &running, 3);
        readiness.observe(ms * MS, &health, &running, &running, 3);
        (readiness.check_report(ms * MS, 1, ready, 100), readiness.take_noticed_count())
    }

    #[test]
    fn canary_a_node_stays_ready_alone() {
        assert!(after(4_500, &[1], &[], true).0.is_err());
        assert!(after(4_500, &[1, 2, 3], &[(1, 2), (3, 1)], true).0.is_err());
    }

    #[test]
    fn a_link_that_works_again_may_bring_old_answers() {
        let mut readiness = ReadinessCheck::default();
        let mut health = Health::default();
        let running = BTreeSet::from([1]);
        health.set_cut(1, 2, true);
        readiness.observe(0, &health, &running, &running, 3);
        health.set_cut(1, 2, false);
        readiness.observe(4_000 * MS, &health, &running, &running, 3);
        assert_eq!(readiness.check_report(4_500 * MS, 1, true, 100), Ok(()));
        assert!(readiness.check_report(8_500 * MS, 1, true, 100).is_err());
    }

    #[test]
    fn a_node_has_time_to_notice_and_needs_only_a_majority() {
        assert_eq!(after(4_499, &[1], &[], true), (Ok(()), 0));
        assert_eq!(after(4_500, &[1], &[], false), (Ok(()), 1));
        assert_eq!(after(9_000, &[1, 3], &[], true), (Ok(()), 0));
        // Node 1 reaches node 3 through node 2, which may lead.
        assert_eq!(after(9_000, &[1, 2, 3], &[(1, 3)], true), (Ok(()), 0));
    }

    #[test]
    fn a_paused_node_may_read_old_answers_when_it_continues() {
        const LATER: u64 = 60_000_000_000;
        for has_pause in [false, true] {
            let mut readiness = ReadinessCheck::default();
            let mut health = Health::default();
            let alone = BTreeSet::from([1]);
            health.has_pause = has_pause;
            for now_ns in [0, LATER] {
                readiness.observe(now_ns, &health, &alone, &alone, 3);
            }
            assert_eq!(readiness.check_report(LATER, 1, true, 100).is_ok(), has_pause);
        }
    }
}
