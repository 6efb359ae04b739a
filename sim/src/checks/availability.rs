//! A majority that no fault disturbs works, whatever happens to the other nodes: it has a leader within a bound, and no
//! other node replaces a leader that the majority hears. (Raft without pre-votes breaks the second rule: a node that
//! was cut off comes back with a newer term.)
//!
//! This file does not depend on the simulation: [`AvailabilityCheck::observe`] gets the observed states and
//! returns what is wrong.

use crate::health::Health;
use seedlog_raft::{Observation, ObservedVote};
use std::collections::BTreeMap;

/// After a leader and a majority are undisturbed for this long, no node may start another term. No earlier request is
/// still on its way by then.
pub const SETTLED_NS: u64 = 3_000_000_000;
/// A majority that is undisturbed for this long has a leader. The time covers three elections without a winner, and the
/// start of a node.
const LEADERLESS_NS_MAX: u64 = 10_000_000_000;
/// With slow heartbeats, those elections take longer: the lease of the old leader and four election timeouts, each of
/// up to eight heartbeats.
const LEADERLESS_HEARTBEATS_MAX: u64 = 40;
/// A leader that lacks a majority for this many heartbeats may lose its lease of eight, since replication backs off.
const LEASE_AT_RISK_HEARTBEATS: u64 = 4;
/// A leader without a lease stays silent for 24 heartbeats, so that the others elect a successor, even if its links work
/// again. A late response can postpone that silence by one more lease.
const STEP_DOWN_HEARTBEATS_MAX: u64 = 32;

#[derive(Debug)]
pub struct AvailabilityCheck {
    /// How long an undisturbed majority may be without a leader.
    leaderless_ns_max: u64,
    heartbeat_ns: u64,
    settled: Option<SettledMajority>,
    /// Since when faults have kept the newest leader from a majority.
    majority_lost_ns: Option<u64>,
    /// Until when the newest leader may be stepping down.
    step_down_end_ns: u64,
    /// The newest term that had a leader, and the time when it was first seen.
    newest_led_term: Option<(u64, u64)>,
    /// For each node: when it last heard a leader.
    leader_heard_ns: BTreeMap<u32, u64>,
}

/// A leader, and the voters that have heard it for [`SETTLED_NS`].
#[derive(Debug)]
struct SettledMajority {
    term: u64,
    leader: u32,
    followers: Vec<u32>,
}

impl AvailabilityCheck {
    /// The check for a cluster with this heartbeat interval.
    pub fn new(heartbeat_ms: u64) -> AvailabilityCheck {
        let heartbeat_ns = heartbeat_ms * 1_000_000;
        let leaderless_ns_max = LEADERLESS_NS_MAX.max(LEADERLESS_HEARTBEATS_MAX * heartbeat_ns);
        AvailabilityCheck {
            leaderless_ns_max,
            heartbeat_ns,
            settled: None,
            majority_lost_ns: None,
            step_down_end_ns: 0,
            newest_led_term: None,
            leader_heard_ns: BTreeMap::new(),
        }
    }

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
    ) -> Result<(), String> {
        let long_enough = |since: Option<u64>, long_ns| since.is_some_and(|since| since + long_ns <= now_ns);
        let is_undisturbed = |leader: u32, node: u32| {
            long_enough(health.undisturbed_since(node), SETTLED_NS)
                && !nodes.get(&leader).is_some_and(|leader| leader.is_transferring)
                && (leader == node || long_enough(health.linked_since(leader, node), SETTLED_NS))
        };

        if let Some(SettledMajority { term, leader, followers }) = self.settled.take() {
            let undisturbed_followers = followers.iter().filter(|follower| is_undisturbed(leader, **follower)).count();
            let newer = nodes.iter().find(|(_, node)| node.term > term);
            if let Some((number, node)) = newer
                && is_undisturbed(leader, leader)
                && (undisturbed_followers + 1) * 2 > size
            {
                let newer_term = node.term;
                return Err(format!(
                    "node {number} is at term {newer_term}, although node {leader} leads term {term}, and {} of {size} nodes heard it all the time",
                    undisturbed_followers + 1
                ));
            }
        }

        let leading = nodes.iter().filter_map(|(number, node)| Some((node.leads?, *number)));
        let Some((term, leader)) = leading.max() else { return self.check_has_leader(now_ns, health, nodes, size) };
        if self.newest_led_term.is_none_or(|(led, _)| led < term) {
            self.newest_led_term = Some((term, now_ns));
            self.majority_lost_ns = None;
            self.step_down_end_ns = 0;
        }
        let responds = |node: u32| health.linked_since(leader, node).and(health.undisturbed_since(node)).is_some();
        let reachable = nodes.keys().filter(|node| **node == leader || responds(**node));
        self.note_majority(now_ns, reachable.count() * 2 > size);

        let leads_since = self.newest_led_term.map(|(_, since)| since);
        let hears = |node: &Observation| {
            node.vote.is_some_and(|vote| vote.term == term && vote.granted && vote.node_id == nodes[&leader].node_id)
        };
        let followers = nodes.iter().filter(|(number, node)| **number != leader && hears(node));
        let followers = followers.map(|(number, _)| *number).filter(|number| is_undisturbed(leader, *number));
        let followers: Vec<u32> = followers.collect();

        // A majority counts as settled only while no change of the voters is in progress.
        let [voters] = &nodes[&leader].voters[..] else { return Ok(()) };
        let voting = followers.iter().chain([&leader]).filter(|number| voters.contains(&nodes[number].node_id)).count();
        let none_newer = nodes.values().all(|node| node.term <= term);
        let majority = (followers.len() + 1) * 2 > size && voting == followers.len() + 1 && voters.len() == size;
        let is_established = long_enough(leads_since, SETTLED_NS) && now_ns >= self.step_down_end_ns;
        if majority && none_newer && is_undisturbed(leader, leader) && is_established {
            self.settled = Some(SettledMajority { term, leader, followers });
        }
        self.check_has_leader(now_ns, health, nodes, size)
    }

    fn note_majority(&mut self, now_ns: u64, is_reachable: bool) {
        if is_reachable {
            self.majority_lost_ns = None;
            return;
        }
        let lost_ns = *self.majority_lost_ns.get_or_insert(now_ns);
        if now_ns - lost_ns >= LEASE_AT_RISK_HEARTBEATS * self.heartbeat_ns {
            self.step_down_end_ns = now_ns + STEP_DOWN_HEARTBEATS_MAX * self.heartbeat_ns;
        }
    }

    /// The term and the nodes of the settled majority, the leader first.
    pub fn settled_majority(&self) -> Option<(u64, impl Iterator<Item = u32>)> {
        let SettledMajority { term, leader, followers } = self.settled.as_ref()?;
        Some((*term, [*leader].into_iter().chain(followers.iter().copied())))
    }

    /// Checks that an undisturbed majority has a leader.
    fn check_has_leader(
        &mut self,
        now_ns: u64,
        health: &Health,
        nodes: &BTreeMap<u32, Observation>,
        size: usize,
    ) -> Result<(), String> {
        let follows = |leader: u32, number: u32| {
            let leads = nodes[&leader].leads;
            let leader_id = nodes[&leader].node_id;
            let granted = |vote: ObservedVote| vote.granted && vote.node_id == leader_id && Some(vote.term) == leads;
            let hears = leader == number || health.linked_since(leader, number).is_some();
            hears && nodes[&number].vote.is_some_and(granted)
        };
        for &number in nodes.keys() {
            if nodes.keys().any(|&leader| follows(leader, number)) {
                self.leader_heard_ns.insert(number, now_ns);
            }
        }

        let calm = undisturbed_and_connected(now_ns, self.leaderless_ns_max, health, nodes);
        // All of them agree that all machines are voters.
        let voters = |number: &u32| {
            let node = &nodes[number];
            node.voters.len() == 1 && node.voters[0].len() == size && node.voters[0].contains(&node.node_id)
        };
        let is_leaderless = calm.iter().all(|number| {
            self.leader_heard_ns
                .get(number)
                .is_none_or(|leader_heard_ns| leader_heard_ns + self.leaderless_ns_max <= now_ns)
        });
        if calm.len() * 2 <= size || !calm.iter().all(voters) || !is_leaderless {
            return Ok(());
        }
        let seconds = self.leaderless_ns_max / 1_000_000_000;
        Err(format!("no node leads, although no fault has disturbed the nodes {calm:?} of {size} for {seconds} s"))
    }
}

/// Returns nodes that have all been undisturbed and connected to each other for at least `for_ns`.
fn undisturbed_and_connected(
    now_ns: u64,
    for_ns: u64,
    health: &Health,
    nodes: &BTreeMap<u32, Observation>,
) -> Vec<u32> {
    let long_enough = |since: Option<u64>| since.is_some_and(|since| since + for_ns <= now_ns);
    let calm = nodes.keys().copied().filter(|number| long_enough(health.undisturbed_since(*number)));
    let mut calm: Vec<u32> = calm.collect();
    // Removes nodes that do not reach the others.
    loop {
        let cut = |one: &u32| {
            let unheard = |other: &&u32| *other != one && !long_enough(health.linked_since(*one, **other));
            calm.iter().filter(unheard).count()
        };
        match calm.iter().map(|one| (cut(one), *one)).max() {
            Some((cut, one)) if cut > 0 => calm.retain(|other| *other != one),
            _ => break,
        }
    }
    calm
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::ids::NodeId;

    const SECOND: u64 = 1_000_000_000;
    const HEARTBEAT_MS: u64 = 150;

    fn node(number: u32, vote: (u64, u64)) -> Observation {
        let node_id = u64::from(number);
        Observation {
            node_id: NodeId(node_id),
            vote: Some(ObservedVote { term: vote.0, granted: vote.1 != node_id, node_id: NodeId(vote.1) }),
            term: vote.0,
            leads: None,
            last: None,
            purged: None,
            durable_end: 0,
            durable: None,
            unsynced_bytes: 0,
            tail_lost: false,
            cuts: 0,
            memory_cuts: 0,
            committed: None,
            applied: None,
            voters: vec![[1, 2, 3].map(NodeId).to_vec()],
            voters_since: None,
            is_transferring: false,
            learners: vec![],
            members_at: None,
            matched: BTreeMap::new(),
        }
    }

    fn leads(number: u32, term: u64) -> Observation {
        let vote = Some(ObservedVote { term, granted: true, node_id: NodeId(u64::from(number)) });
        Observation { leads: Some(term), vote, ..node(number, (term, 0)) }
    }

    fn nodes(of: [Observation; 3]) -> BTreeMap<u32, Observation> {
        of.into_iter().map(|node| (node.node_id.0 as u32, node)).collect()
    }

    fn healthy() -> Health {
        let mut health = Health::default();
        for number in 1..=3 {
            health.set_node_healthy(number, true, 0);
        }
        health
    }

    /// Three nodes: node 1 leads, and node 3 does not hear it.
    fn led() -> BTreeMap<u32, Observation> {
        nodes([leads(1, 1), node(2, (1, 1)), node(3, (1, 1))])
    }

    fn cut_off(mut health: Health) -> Health {
        for other in [1, 2] {
            health.set_link_intact(3, other, false, 0);
        }
        health
    }

    #[test]
    fn canary_one_that_was_cut_off_begins_a_term() {
        let mut availability = AvailabilityCheck::new(HEARTBEAT_MS);
        let health = cut_off(healthy());
        assert_eq!(availability.observe(0, &health, &led(), 3), Ok(()));
        assert_eq!(availability.observe(4 * SECOND, &health, &led(), 3), Ok(()));
        let raised = nodes([leads(1, 1), node(2, (1, 1)), node(3, (2, 3))]);
        assert!(availability.observe(4 * SECOND + 1, &health, &raised, 3).is_err());
    }

    #[test]
    fn a_new_term_is_fine_when_the_leader_was_to_transfer_and_could_not() {
        // Seed 41000067: the node that was to take over leadership was cut off and came back much later.
        let mut availability = AvailabilityCheck::new(HEARTBEAT_MS);
        let health = cut_off(healthy());
        let handing = |mut nodes: BTreeMap<u32, Observation>| {
            nodes.entry(1).and_modify(|leader| leader.is_transferring = true);
            nodes
        };
        availability.observe(0, &health, &handing(led()), 3).unwrap();
        availability.observe(4 * SECOND, &health, &handing(led()), 3).unwrap();
        let raised = nodes([leads(1, 1), node(2, (1, 1)), node(3, (2, 3))]);
        assert_eq!(availability.observe(5 * SECOND, &health, &handing(raised), 3), Ok(()));
    }

    #[test]
    fn a_new_term_is_fine_when_the_leader_is_disturbed_or_has_just_begun() {
        let raised = nodes([leads(1, 1), node(2, (2, 2)), node(3, (1, 1))]);
        let mut availability = AvailabilityCheck::new(HEARTBEAT_MS);
        let mut health = cut_off(healthy());
        availability.observe(0, &health, &led(), 3).unwrap();
        availability.observe(4 * SECOND, &health, &led(), 3).unwrap();
        health.set_node_healthy(1, false, 4 * SECOND);
        assert_eq!(availability.observe(5 * SECOND, &health, &raised, 3), Ok(()));
        let mut availability = AvailabilityCheck::new(HEARTBEAT_MS);
        let health = cut_off(healthy());
        availability.observe(4 * SECOND, &health, &led(), 3).unwrap();
        assert_eq!(availability.observe(5 * SECOND, &health, &raised, 3), Ok(()));
    }

    /// Seed 44000742: a node won a pre-vote, and its disk stalled for ten seconds before the vote was written.
    #[test]
    fn a_term_that_began_before_the_leader_was_elected_may_reach_a_stalled_disk_much_later() {
        let mut availability = AvailabilityCheck::new(HEARTBEAT_MS);
        let stalled = nodes([leads(1, 2), node(2, (2, 1)), Observation { term: 3, ..node(3, (1, 3)) }]);
        availability.observe(0, &healthy(), &stalled, 3).unwrap();
        availability.observe(4 * SECOND, &healthy(), &stalled, 3).unwrap();
        let written = nodes([leads(1, 2), node(2, (2, 1)), node(3, (3, 3))]);
        assert_eq!(availability.observe(5 * SECOND, &healthy(), &written, 3), Ok(()));
    }

    /// Seed 7608196: a follower that was shutting down had closed its port, while the other one was cut off.
    #[test]
    fn a_disturbed_follower_does_not_keep_the_lease_of_its_leader() {
        let mut availability = AvailabilityCheck::new(HEARTBEAT_MS);
        let mut health = cut_off(healthy());
        health.set_node_healthy(2, false, 0);
        availability.observe(0, &health, &led(), 3).unwrap();
        availability.observe(SECOND, &health, &led(), 3).unwrap();
        availability.observe(5 * SECOND, &healthy(), &led(), 3).unwrap();
        let raised = nodes([leads(1, 1), node(2, (2, 2)), node(3, (1, 1))]);
        assert_eq!(availability.observe(5 * SECOND + 1, &healthy(), &raised, 3), Ok(()));
    }

    /// Seed 31001192: a leader without a majority goes silent, so that the others elect a successor. It stays silent
    /// when a link comes back.
    #[test]
    fn a_leader_that_has_lost_its_majority_may_be_replaced_although_its_links_work_again() {
        let raised = nodes([leads(1, 1), node(2, (2, 2)), node(3, (1, 1))]);
        for (settled_ms, may_be_replaced) in [(3_100, true), (4_900, false)] {
            let mut availability = AvailabilityCheck::new(HEARTBEAT_MS);
            let mut health = cut_off(healthy());
            health.set_link_intact(1, 2, false, 0);
            availability.observe(0, &health, &led(), 3).unwrap();
            availability.observe(SECOND, &health, &led(), 3).unwrap();
            health.set_link_intact(1, 2, true, SECOND);
            let now_ns = SECOND + settled_ms * 1_000_000;
            availability.observe(now_ns, &health, &led(), 3).unwrap();
            assert_eq!(availability.observe(now_ns + 1, &health, &raised, 3).is_ok(), may_be_replaced);
        }
    }

    #[test]
    fn canary_no_leader_although_two_nodes_hear_each_other() {
        let no_leader = nodes([node(1, (1, 3)), node(2, (1, 3)), node(3, (1, 3))]);
        let health = cut_off(healthy());
        assert_eq!(AvailabilityCheck::new(HEARTBEAT_MS).observe(9 * SECOND, &health, &no_leader, 3), Ok(()));
        assert!(AvailabilityCheck::new(HEARTBEAT_MS).observe(10 * SECOND, &health, &no_leader, 3).is_err());
        assert_eq!(AvailabilityCheck::new(HEARTBEAT_MS).observe(10 * SECOND, &health, &led(), 3), Ok(()));
        let mut alone = health;
        alone.set_link_intact(1, 2, false, 0);
        assert_eq!(AvailabilityCheck::new(HEARTBEAT_MS).observe(10 * SECOND, &alone, &no_leader, 3), Ok(()));
    }

    /// Seed 7600474: at a heartbeat of 450 ms, one lost vote request costs more than 10 s.
    #[test]
    fn slow_heartbeats_allow_a_longer_election() {
        let no_leader = nodes([node(1, (1, 3)), node(2, (1, 3)), node(3, (1, 3))]);
        let health = cut_off(healthy());
        assert_eq!(AvailabilityCheck::new(450).observe(17 * SECOND, &health, &no_leader, 3), Ok(()));
        assert!(AvailabilityCheck::new(450).observe(18 * SECOND, &health, &no_leader, 3).is_err());
    }
}
