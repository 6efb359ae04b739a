//! Raft's guarantees, checked on what the nodes report during the run:
//!
//! - A term has one leader.
//! - A vote never goes back, not even after a restart.
//! - All nodes have the same entry at a committed index.
//! - A new leader has all entries that were committed before.
//! - A node applies only committed entries, and a committed entry is on the disks of a majority.
//! - A node that has applied a membership change uses the new membership.
//!
//! This file does not depend on the simulation: [`RaftCheck::observe`] gets the observed states and returns
//! what is wrong.

use seedlog_raft::{Observation, ObservedVote};
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct RaftCheck {
    /// By term: the leader's node id.
    leaders: BTreeMap<u64, NodeId>,
    /// By index: the term of the entry. Has only entries that were the last committed or applied one on some node.
    terms: BTreeMap<u64, u64>,
    /// By term: the highest index that has it in `terms`.
    term_ends: BTreeMap<u64, u64>,
    nodes: BTreeMap<NodeId, LastReport>,
    /// By the entry that set them: the voters and learners of each committed membership.
    memberships: BTreeMap<EntryId, (Vec<Vec<NodeId>>, Vec<NodeId>)>,
    /// The last entry that a node reported as committed.
    committed: Option<EntryId>,
    /// Rare states since the last [`RaftCheck::take_rare_states`], each with its node id.
    rare_states: Vec<(&'static str, NodeId)>,
}

/// The last report of one node id.
#[derive(Debug, Clone)]
struct LastReport {
    vote: Option<ObservedVote>,
    durable_end: u64,
    last: Option<EntryId>,
    committed: Option<EntryId>,
    cuts: u64,
    memory_cuts: u64,
    leads: Option<u64>,
    learner: bool,
}

impl RaftCheck {
    /// Checks the reports of all running nodes, which must have been taken at the same moment.
    ///
    /// # Errors
    /// A description of what is wrong.
    pub fn observe(&mut self, nodes: &[Observation]) -> Result<(), String> {
        for node in nodes {
            self.check_vote(node)?;
            self.find_rare_states(node);
            self.check_entries(node)?;
            self.check_membership(node)?;
            self.remember(node);
        }

        // In the order of terms: an older leader's entries were committed before.
        let mut leading: Vec<(u64, &Observation)> = nodes.iter().filter_map(|node| Some((node.leads?, node))).collect();
        leading.sort_by_key(|(term, _)| *term);
        for (term, node) in leading {
            self.check_leader(term, node)?;
        }
        nodes.iter().try_for_each(|node| self.check_commit(node))
    }

    fn remember(&mut self, node: &Observation) {
        let learner = node.learners.contains(&node.node_id);
        // If the tail is lost, the node's earlier acknowledgement still counts: the node votes for no candidate
        // that has less.
        let acknowledged_end = match self.nodes.get(&node.node_id) {
            Some(report) if node.tail_lost => report.durable_end,
            _ => 0,
        };

        let report = LastReport {
            vote: node.vote,
            durable_end: node.durable_end.max(acknowledged_end),
            last: node.last,
            committed: node.committed,
            cuts: node.cuts,
            memory_cuts: node.memory_cuts,
            leads: node.leads,
            learner,
        };
        self.nodes.insert(node.node_id, report);
    }

    /// The process ended: state that was only in memory is gone.
    pub fn note_process_end(&mut self, node_id: NodeId) {
        if let Some(report) = self.nodes.get_mut(&node_id) {
            report.cuts = 0;
            report.leads = None;
            report.committed = None;
        }
    }

    /// Returns the rare states since the last call, each with its node id.
    pub fn take_rare_states(&mut self) -> Vec<(&'static str, NodeId)> {
        std::mem::take(&mut self.rare_states)
    }

    /// The newest term for which a leader was seen.
    pub fn term(&self) -> u64 {
        self.leaders.last_key_value().map_or(0, |(term, _)| *term)
    }

    fn check_vote(&mut self, node: &Observation) -> Result<(), String> {
        let before = self.nodes.get(&node.node_id).and_then(|report| report.vote);
        let name = node.node_id;
        match (before, node.vote) {
            (Some(before), None) => return Err(format!("node {name} has forgotten its vote {before:?}")),
            (Some(before), Some(now)) => {
                let lost_grant = before.granted && !now.granted;
                let changed_candidate = before.granted == now.granted && before.node_id != now.node_id;
                let changed_within_term = now.term == before.term && (lost_grant || changed_candidate);
                if now.term < before.term || changed_within_term {
                    return Err(format!("the vote of node {name} went back from {before:?} to {now:?}"));
                }
            }
            (None, _) => {}
        }

        match node.vote {
            Some(ObservedVote { term, granted: true, node_id }) => self.record_leader(term, node_id, name),
            _ => Ok(()),
        }
    }

    fn record_leader(&mut self, term: u64, leader: NodeId, reporter: NodeId) -> Result<(), String> {
        match self.leaders.insert(term, leader) {
            Some(other) if other != leader => {
                Err(format!("node {reporter} says that {leader} leads term {term}, which {other} led"))
            }
            None if self.leaders.len() > 1 => {
                self.rare_states.push(("leader_change", leader));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Finds rare states by comparing with the node's last report from the same process.
    fn find_rare_states(&mut self, node: &Observation) {
        let Some(report) = self.nodes.get(&node.node_id) else { return };
        if node.cuts > report.cuts {
            let installed = node.purged > report.last;
            self.rare_states.push((if installed { "snapshot_installed" } else { "truncation" }, node.node_id));
        }
        if node.memory_cuts > report.memory_cuts {
            self.rare_states.push(("truncated_in_memory", node.node_id));
        }
        if report.leads.is_some() && node.leads.is_none() {
            self.rare_states.push(("step_down", node.node_id));
        }
        if report.leads.is_none() && node.leads.is_some() && node.voters.len() > 1 {
            self.rare_states.push(("elected_in_joint_membership", node.node_id));
        }

        let votes = node.voters.iter().any(|voters| voters.contains(&node.node_id));
        if report.learner && votes && !node.learners.contains(&node.node_id) {
            self.rare_states.push(("learner_promoted", node.node_id));
        }
    }

    fn check_entries(&mut self, node: &Observation) -> Result<(), String> {
        let name = node.node_id;
        if node.applied > node.committed.max(node.purged) {
            let what = format!("node {name} has applied {:?}, committed is {:?}", node.applied, node.committed);
            return Err(what);
        }

        // Compares with the log, not with `committed`: before a node installs a snapshot, it knows that the snapshot's
        // last entry is committed.
        if node.applied > node.last.max(node.purged) {
            return Err(format!("node {name} has applied {:?}, its log ends at {:?}", node.applied, node.last));
        }

        let before = self.nodes.get(&name).and_then(|report| report.committed);
        if node.committed < before {
            return Err(format!(
                "the last committed entry of node {name} went back from {before:?} to {:?}",
                node.committed
            ));
        }

        for EntryId { term, index } in [node.committed, node.applied].into_iter().flatten() {
            if let Some(other) = self.terms.insert(index, term)
                && other != term
            {
                return Err(format!("entry {index} is committed with term {other} and, on node {name}, with {term}"));
            }
            let end = self.term_ends.entry(term).or_default();
            *end = index.max(*end);
        }
        Ok(())
    }

    fn check_membership(&mut self, node: &Observation) -> Result<(), String> {
        let name = node.node_id;
        if let Some(since) = node.voters_since
            && Some(since) <= node.committed
        {
            let now = (&node.voters, &node.learners);
            let known = self.memberships.entry(since).or_insert_with(|| (node.voters.clone(), node.learners.clone()));
            if (&known.0, &known.1) != now {
                return Err(format!(
                    "since {since} node {name} has the voters and learners {now:?}, others have {known:?}"
                ));
            }
        }

        let applied = node.members_at.and_then(|applied| self.memberships.range(..=applied).next_back());
        if let Some((since, (voters, _))) = applied
            && node.voters_since < Some(*since)
        {
            return Err(format!(
                "node {name} has applied {:?}, and its voters are still {:?} by {:?}, not {voters:?} by {since}",
                node.members_at, node.voters, node.voters_since
            ));
        }
        Ok(())
    }

    fn check_leader(&mut self, term: u64, node: &Observation) -> Result<(), String> {
        self.record_leader(term, node.node_id, node.node_id)?;
        // An old leader that does not know about the newer term yet need not have its entries.
        if term < self.term() {
            return Ok(());
        }

        let earlier = self.term_ends.range(..term).max_by_key(|(_, index)| **index);
        if let Some((committed, index)) = earlier {
            let committed = EntryId { term: *committed, index: *index };
            if node.last < Some(committed) {
                let what = format!(
                    "node {} leads term {term} with a log up to {:?}, although {committed} was committed before",
                    node.node_id, node.last
                );
                return Err(what);
            }
        }
        Ok(())
    }

    /// A newly committed entry must be on the disks of a majority; during a change of voters, of both majorities.
    fn check_commit(&mut self, node: &Observation) -> Result<(), String> {
        if node.committed <= self.committed {
            return Ok(());
        }
        self.committed = node.committed;
        let Some(committed) = node.committed else { return Ok(()) };
        // Only the leader knows which voters it counted. For entries from before the newest membership, it counted the
        // voters of an earlier one.
        if node.leads.is_none() || node.committed < node.voters_since {
            return Ok(());
        }

        for voters in &node.voters {
            let has_it =
                |voter: &&NodeId| self.nodes.get(*voter).is_some_and(|report| report.durable_end > committed.index);
            let count = voters.iter().filter(has_it).count();
            if count * 2 <= voters.len() {
                let ends: Vec<_> =
                    voters.iter().map(|voter| self.nodes.get(voter).map(|report| report.durable_end)).collect();
                let what = format!(
                    "{committed} is committed on node {}; of the {} voters {count} have it on their disks, which end at {ends:?}",
                    node.node_id,
                    voters.len(),
                );
                return Err(what);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> Option<EntryId> {
        Some(EntryId { term, index })
    }

    /// One of three voters, with a durable log up to `last`, of which all up to `committed` is committed and applied.
    pub fn node(node_id: u64, last: (u64, u64), committed: (u64, u64)) -> Observation {
        Observation {
            node_id: NodeId(node_id),
            vote: Some(ObservedVote { term: last.0, granted: false, node_id: NodeId(1) }),
            term: 0,
            leads: None,
            last: id(last.0, last.1),
            purged: None,
            durable_end: last.1 + 1,
            durable: None,
            unsynced_bytes: 0,
            tail_lost: false,
            cuts: 0,
            memory_cuts: 0,
            committed: id(committed.0, committed.1),
            applied: id(committed.0, committed.1),
            voters: vec![[1, 2, 3].map(NodeId).to_vec()],
            voters_since: id(1, 1),
            is_transferring: false,
            learners: vec![],
            members_at: id(committed.0, committed.1),
            matched: BTreeMap::new(),
        }
    }

    pub fn leads(node: Observation, term: u64) -> Observation {
        let vote = Some(ObservedVote { term, granted: true, node_id: node.node_id });
        Observation { leads: Some(term), vote, ..node }
    }

    fn sees(steps: &[&[Observation]]) -> Result<(), String> {
        let mut raft = RaftCheck::default();
        steps.iter().try_for_each(|nodes| raft.observe(nodes))
    }

    #[test]
    fn a_leader_that_replicates_and_one_that_follows_it_pass() {
        let first = [leads(node(1, (1, 5), (1, 4)), 1), node(2, (1, 5), (1, 3)), node(3, (1, 4), (1, 3))];
        let then = [node(1, (1, 5), (1, 4)), leads(node(2, (2, 6), (1, 5)), 2), node(3, (2, 6), (1, 4))];
        let mut first_leads = first.clone();
        first_leads[0].vote = Some(ObservedVote { term: 1, granted: true, node_id: NodeId(1) });
        let mut then = then;
        then[0].vote = first_leads[0].vote;
        assert_eq!(sees(&[&first_leads, &then]), Ok(()));
    }

    #[test]
    fn canary_two_leaders_of_one_term() {
        assert!(sees(&[&[leads(node(1, (1, 5), (1, 4)), 2)], &[leads(node(2, (1, 5), (1, 4)), 2)]]).is_err());
    }

    #[test]
    fn canary_two_nodes_that_were_told_of_two_leaders_of_one_term() {
        let said = |node_id, leader| Observation {
            vote: Some(ObservedVote { term: 2, granted: true, node_id: leader }),
            ..node(node_id, (1, 5), (1, 4))
        };
        assert!(sees(&[&[said(2, NodeId(1)), said(3, NodeId(1))]]).is_ok());
        assert!(sees(&[&[said(2, NodeId(1)), said(3, NodeId(4))]]).is_err());
    }

    #[test]
    fn canaries_a_vote_that_goes_back_is_given_twice_or_is_forgotten() {
        let voted = |term, node_id, granted| Observation {
            vote: Some(ObservedVote { term, granted, node_id }),
            ..node(2, (1, 5), (1, 4))
        };
        assert!(
            sees(&[&[voted(2, NodeId(1), false)], &[voted(2, NodeId(3), true)], &[voted(3, NodeId(1), false)]]).is_ok()
        );
        assert!(sees(&[&[voted(2, NodeId(1), false)], &[voted(1, NodeId(1), true)]]).is_err());
        assert!(sees(&[&[voted(2, NodeId(1), false)], &[voted(2, NodeId(3), false)]]).is_err());
        assert!(sees(&[&[voted(2, NodeId(1), true)], &[voted(2, NodeId(1), false)]]).is_err());
        assert!(
            sees(&[&[voted(2, NodeId(1), true)], &[Observation { vote: None, ..voted(2, NodeId(1), true) }]]).is_err()
        );
    }

    #[test]
    fn canary_another_entry_at_a_committed_index() {
        assert!(sees(&[&[node(1, (3, 5), (2, 4))], &[node(2, (3, 5), (1, 4))]]).is_err());
    }

    #[test]
    fn canary_a_leader_without_committed_entries() {
        let before = [node(1, (1, 5), (1, 4)), node(2, (1, 5), (1, 4))];
        assert!(sees(&[&before, &[leads(node(3, (1, 4), (1, 3)), 2)]]).is_ok());
        assert!(sees(&[&before, &[leads(node(3, (1, 3), (1, 3)), 2)]]).is_err());
    }

    #[test]
    fn canaries_applied_beyond_committed_and_applied_beyond_the_log() {
        let applied = Observation { applied: id(1, 5), ..node(1, (1, 5), (1, 4)) };
        assert!(sees(&[&[applied]]).is_err());
        assert!(sees(&[&[node(1, (1, 5), (1, 6))]]).is_err());
        let installing = Observation { applied: id(1, 4), ..node(1, (1, 5), (1, 6)) };
        assert_eq!(sees(&[&[installing]]), Ok(()));
    }

    #[test]
    fn canary_the_committed_index_decreases_without_a_restart() {
        let later = node(1, (1, 9), (1, 8));
        let earlier = node(1, (1, 9), (1, 7));
        assert!(sees(&[std::slice::from_ref(&later), std::slice::from_ref(&earlier)]).is_err());
        let mut raft = RaftCheck::default();
        raft.observe(&[later]).unwrap();
        raft.note_process_end(NodeId(1));
        assert_eq!(raft.observe(&[earlier]), Ok(()));
    }

    #[test]
    fn canary_committed_and_only_one_of_three_has_it_on_its_disk() {
        let leader = || leads(node(1, (1, 5), (1, 5)), 1);
        let behind = |node_id, end| Observation { durable_end: end, ..node(node_id, (1, 5), (1, 4)) };
        assert_eq!(sees(&[&[behind(2, 6), behind(3, 5), leader()]]), Ok(()));
        assert!(sees(&[&[behind(2, 5), behind(3, 5), leader()]]).is_err());
    }

    /// Seed 80000052: counting such a node is safe, because it votes for no candidate that has less.
    #[test]
    fn a_node_that_knows_that_its_tail_is_lost_counts_with_its_acknowledged_entries() {
        let before = || [node(2, (1, 5), (1, 4)), node(3, (1, 4), (1, 4)), leads(node(1, (1, 5), (1, 4)), 1)];
        let leader = || leads(node(1, (1, 5), (1, 5)), 1);
        let lost = |tail_lost| Observation { durable_end: 3, tail_lost, ..node(2, (1, 2), (1, 2)) };
        let now = |tail_lost| {
            let mut raft = RaftCheck::default();
            raft.observe(&before()).unwrap();
            raft.note_process_end(NodeId(2));
            raft.observe(&[lost(tail_lost), node(3, (1, 4), (1, 4)), leader()])
        };
        assert_eq!(now(true), Ok(()));
        assert!(now(false).is_err());
    }

    #[test]
    fn canary_committed_by_the_new_voters_alone() {
        let change = vec![[1, 2, 3].map(NodeId).to_vec(), [1, 4, 5].map(NodeId).to_vec()];
        let leader = || Observation { voters: change.clone(), ..leads(node(1, (1, 5), (1, 5)), 1) };
        let voters = || change.clone();
        let behind = |node_id, end| Observation { durable_end: end, voters: voters(), ..node(node_id, (1, 5), (1, 4)) };
        assert_eq!(sees(&[&[behind(2, 6), behind(4, 6), leader()]]), Ok(()));
        assert!(sees(&[&[behind(4, 6), behind(5, 6), leader()]]).is_err());
        let later = Observation { voters_since: id(1, 6), ..leader() };
        assert_eq!(sees(&[&[behind(4, 6), behind(5, 6), later]]), Ok(()));
    }

    #[test]
    fn canaries_a_membership_that_is_stale_or_another_one() {
        let changed = |node_id, voters: &[u64]| Observation {
            voters: vec![voters.iter().copied().map(NodeId).collect()],
            voters_since: id(1, 3),
            ..node(node_id, (1, 5), (1, 4))
        };
        assert_eq!(sees(&[&[changed(1, &[1, 2]), changed(2, &[1, 2])]]), Ok(()));
        assert!(sees(&[&[changed(1, &[1, 2]), changed(2, &[1, 2, 3])]]).is_err());
        assert!(sees(&[&[changed(1, &[1, 2]), node(2, (1, 5), (1, 4))]]).is_err());
        assert_eq!(sees(&[&[changed(1, &[1, 2]), node(2, (1, 2), (1, 2))]]), Ok(()));
    }

    #[test]
    fn rare_states_are_reported_once() {
        let mut raft = RaftCheck::default();
        raft.observe(&[leads(node(1, (1, 5), (1, 4)), 1), node(2, (1, 9), (1, 4))]).unwrap();
        raft.observe(&[leads(node(3, (1, 5), (1, 4)), 2), Observation { cuts: 1, ..node(2, (1, 5), (1, 4)) }]).unwrap();
        assert_eq!(raft.take_rare_states(), [("leader_change", NodeId(3)), ("truncation", NodeId(2))]);
        assert!(raft.take_rare_states().is_empty());
    }
}
