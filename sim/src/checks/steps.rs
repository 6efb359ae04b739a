//! A leader applies an entry of its term only after it knows that a majority has made the entry durable: by its own
//! sync, or by the responses of its peers. The leader's journal has these steps in their order, however short the time
//! between them. The check [`raft`](super::raft) looks at the disks instead, and only now and then.
//!
//! A node considers an entry durable only if it has synced the entry, even after a truncation of its log.

use seedlog_raft::{Observation, TraceEvent, TraceEventKind};
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct JournalCheck {
    nodes: BTreeMap<NodeId, ProcessDurability>,
}

/// What a process knows to be durable.
#[derive(Debug, Default)]
struct ProcessDurability {
    /// The number of the next step in the journal.
    next: u64,
    /// By node: the last entry that it has made durable.
    durable: BTreeMap<NodeId, EntryId>,
    /// The journal forgot steps before this check saw them.
    has_gap: bool,
}

impl JournalCheck {
    /// The number of the first step that this check has not seen.
    pub fn next_step(&self, node_id: NodeId) -> u64 {
        self.nodes.get(&node_id).map_or(0, |process| process.next)
    }

    /// Checks the new `steps` in a node's journal, which end before number `end`. `node` is its state after them.
    ///
    /// # Errors
    /// A description of what is wrong.
    pub fn observe(&mut self, node: &Observation, steps: &[TraceEvent], end: u64) -> Result<(), String> {
        let me = node.node_id;
        let process = self.nodes.entry(me).or_default();
        process.has_gap |= end - process.next > steps.len() as u64;
        process.next = end;
        for TraceEvent { action, last, .. } in steps {
            match action {
                TraceEventKind::Sync => drop(process.durable.insert(me, *last)),
                // Heartbeats and entries have streams of their own, so an older response may come later.
                TraceEventKind::Replicate { peer } => {
                    let known = process.durable.entry(*peer).or_insert(*last);
                    *known = (*known).max(*last);
                }
                TraceEventKind::Apply if !process.has_gap => process.check_applied(node, *last)?,
                TraceEventKind::Apply | TraceEventKind::Write | TraceEventKind::Commit => {}
            }
        }
        process.check_durable(node)
    }

    /// The process ended, and its journal with it.
    pub fn note_process_end(&mut self, node_id: NodeId) {
        self.nodes.remove(&node_id);
    }
}

impl ProcessDurability {
    fn check_durable(&self, node: &Observation) -> Result<(), String> {
        let Observation { node_id, durable_end, durable, last, .. } = *node;
        let synced = self.durable.get(&node_id);
        let is_synced = |id: EntryId| synced.is_some_and(|synced| synced.index >= id.index && synced.term >= id.term);
        let is_beyond_log = durable_end > last.map_or(0, |last| last.index + 1);
        let is_beyond_sync = !self.has_gap && durable.is_some_and(|id| !is_synced(id));
        if is_beyond_log || is_beyond_sync {
            return Err(format!(
                "node {node_id} considers {durable_end} entries durable; it has {last:?}, and has synced {synced:?}"
            ));
        }
        Ok(())
    }

    fn check_applied(&self, node: &Observation, last: EntryId) -> Result<(), String> {
        // Only a leader knows what its peers have. An entry from before the newest membership was counted with the
        // voters of an earlier one.
        if node.leads != Some(last.term) || node.voters_since > Some(last) {
            return Ok(());
        }

        for voters in &node.voters {
            let count = voters.iter().filter(|voter| self.durable.get(voter) >= Some(&last)).count();
            if count * 2 <= voters.len() {
                return Err(format!(
                    "node {} has applied {last} as leader when it knew that {count} of {} voters had it: {:?}",
                    node.node_id,
                    voters.len(),
                    self.durable
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock::Instant;

    const SYNC: TraceEventKind = TraceEventKind::Sync;
    const APPLY: TraceEventKind = TraceEventKind::Apply;

    fn answer(peer: u64) -> TraceEventKind {
        TraceEventKind::Replicate { peer: NodeId(peer) }
    }

    /// Node 1 leads term 2, with three voters since entry 1-1.
    fn leader() -> Observation {
        Observation {
            node_id: NodeId(1),
            vote: None,
            term: 0,
            leads: Some(2),
            is_transferring: false,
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
            voters_since: Some(EntryId { term: 1, index: 1 }),
            learners: vec![NodeId(4)],
            members_at: None,
            matched: BTreeMap::new(),
        }
    }

    fn sees(node: &Observation, steps: &[(TraceEventKind, u64)]) -> Result<(), String> {
        let now = Instant::default();
        let step = |(action, index): &(TraceEventKind, u64)| TraceEvent {
            action: *action,
            last: EntryId { term: 2, index: *index },
            began: now,
            ended: now,
        };
        let steps: Vec<TraceEvent> = steps.iter().map(step).collect();
        JournalCheck::default().observe(node, &steps, steps.len() as u64)
    }

    #[test]
    fn any_majority_of_the_voters_will_do() {
        assert_eq!(sees(&leader(), &[(SYNC, 7), (answer(2), 7), (APPLY, 7)]), Ok(()));
        assert_eq!(sees(&leader(), &[(answer(3), 9), (answer(2), 7), (APPLY, 7)]), Ok(()));
    }

    #[test]
    fn canaries_applied_before_a_majority_has_answered() {
        assert!(sees(&leader(), &[(SYNC, 7), (APPLY, 7), (answer(2), 7)]).is_err());
        assert!(sees(&leader(), &[(SYNC, 7), (answer(2), 6), (APPLY, 7)]).is_err());
        assert!(sees(&leader(), &[(SYNC, 7), (answer(4), 7), (APPLY, 7)]).is_err());
        let both =
            Observation { voters: vec![[1, 2, 3].map(NodeId).to_vec(), [1, 4, 5].map(NodeId).to_vec()], ..leader() };
        assert!(sees(&both, &[(SYNC, 7), (answer(2), 7), (APPLY, 7)]).is_err());
    }

    #[test]
    fn a_node_that_cannot_know_is_not_judged() {
        let steps = [(APPLY, 7)];
        assert_eq!(sees(&Observation { leads: None, ..leader() }, &steps), Ok(()));
        assert_eq!(sees(&Observation { leads: Some(3), ..leader() }, &steps), Ok(()));
        let later = Observation { voters_since: Some(EntryId { term: 2, index: 8 }), ..leader() };
        assert_eq!(sees(&later, &steps), Ok(()));
        assert_eq!(JournalCheck::default().observe(&leader(), &[], 5), Ok(()));
    }

    #[test]
    fn canaries_taken_for_durable_without_a_sync() {
        let id = |term| Some(EntryId { term, index: 7 });
        let node = |durable_end, term| Observation { durable_end, last: id(term), durable: id(term), ..leader() };
        assert_eq!(sees(&node(8, 2), &[(SYNC, 7)]), Ok(()));
        assert!(sees(&node(9, 2), &[(SYNC, 8)]).is_err(), "the log was truncated");
        assert!(sees(&node(8, 3), &[(SYNC, 8)]).is_err(), "and has a new entry there");
    }
}
