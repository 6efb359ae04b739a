//! Decides when the leader's periodic work must be on time. It needs an undisturbed leader whose entries a healthy
//! majority commits promptly. Faults of the other nodes and of the clients excuse nothing.

use crate::health::{Health, RECOVERY_NS};
use seedlog_raft::Observation;
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;

/// A round trip and a few disk steps. A bare majority can take longer, because it waits whenever one follower catches
/// up or the leader backs off.
const PROMPT_COMMIT_NS: u64 = 150_000_000;

#[derive(Debug, Default)]
pub struct WorkingLeader {
    since_ns: Option<u64>,
    /// An entry that the leader has not applied yet, and when it was first seen.
    pending: Option<(Option<EntryId>, u64)>,
}

impl WorkingLeader {
    /// Returns since when nothing has hindered the leader.
    pub fn observe(&mut self, now_ns: u64, health: &Health, nodes: &BTreeMap<u32, Observation>) -> Option<u64> {
        let Some(leader) = leader_with_healthy_majority(now_ns, health, nodes) else {
            *self = WorkingLeader::default();
            return None;
        };

        if self.pending.is_none_or(|(entry, _)| entry <= leader.applied) {
            self.pending = Some((leader.last, now_ns));
        }
        let is_slow = self.pending.is_some_and(|(_, seen_ns)| now_ns - seen_ns > PROMPT_COMMIT_NS);
        self.since_ns = if is_slow { None } else { self.since_ns.or(Some(now_ns)) };
        self.since_ns
    }
}

fn leader_with_healthy_majority<'a>(
    now_ns: u64,
    health: &Health,
    nodes: &'a BTreeMap<u32, Observation>,
) -> Option<&'a Observation> {
    let (&leader_number, leader) = nodes.iter().find(|(_, node)| node.leads.is_some() && !node.is_transferring)?;
    let has_recovered = |since_ns: Option<u64>| since_ns.is_some_and(|since_ns| since_ns + RECOVERY_NS <= now_ns);
    let is_healthy = |number| {
        has_recovered(health.undisturbed_since(number))
            && has_recovered(health.disk_sound_since(number))
            && has_recovered(health.linked_since(leader_number, number))
    };
    let has_majority = leader.voters.iter().all(|voters| {
        let healthy = nodes.iter().filter(|(number, node)| voters.contains(&node.node_id) && is_healthy(**number));
        healthy.count() * 2 > voters.len()
    });
    let is_stable = has_recovered(health.same_leader_since());
    (is_stable && is_healthy(leader_number) && has_majority).then_some(leader)
}

#[cfg(test)]
mod tests {
    use super::super::raft::tests::{leads, node};
    use super::*;

    /// Node 1 leads, has the entries up to 5, and has applied those up to `applied`.
    fn cluster(applied: u64) -> BTreeMap<u32, Observation> {
        let node = |node_id| node(node_id, (1, 5), (1, applied));
        [(1, leads(node(1), 1)), (2, node(2)), (3, node(3))].into()
    }

    fn healthy(numbers: &[u32]) -> Health {
        let mut health = Health::default();
        health.set_leader_term(Some(1), 0);
        for &number in numbers {
            health.set_node_healthy(number, true, 0);
        }
        health
    }

    #[test]
    fn a_faulty_minority_is_no_excuse_unless_it_includes_the_leader() {
        let since = |numbers: &[u32]| WorkingLeader::default().observe(RECOVERY_NS, &healthy(numbers), &cluster(5));
        assert_eq!(since(&[1, 3]), Some(RECOVERY_NS));
        assert_eq!(since(&[1]), None);
        assert_eq!(since(&[2, 3]), None);
    }

    #[test]
    fn damage_on_one_follower_is_no_excuse() {
        for (damaged, expected) in [(1, None), (2, Some(RECOVERY_NS))] {
            let mut health = healthy(&[1, 2, 3]);
            health.set_disk_sound(damaged, false, 0);
            assert_eq!(WorkingLeader::default().observe(RECOVERY_NS, &health, &cluster(5)), expected);
        }
    }

    #[test]
    fn a_slow_commit_restarts_the_deadlines() {
        let health = healthy(&[1, 2, 3]);
        let mut leader = WorkingLeader::default();
        let limit_ns = RECOVERY_NS + PROMPT_COMMIT_NS;
        leader.observe(RECOVERY_NS, &health, &cluster(4));

        assert_eq!(leader.observe(limit_ns, &health, &cluster(4)), Some(RECOVERY_NS));
        assert_eq!(leader.observe(limit_ns + 1, &health, &cluster(4)), None);
        assert_eq!(leader.observe(limit_ns + 2, &health, &cluster(5)), Some(limit_ns + 2));
    }
}
