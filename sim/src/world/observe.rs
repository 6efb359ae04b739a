//! Polls the internal state of the running nodes and passes it to the checks that run during the simulation, such as
//! *raft*, *liveness* and *same state*. This happens periodically, when a node becomes ready, and before each crash.

use super::restarts::confirmed_states;
use super::{World, WorldState, now_ns};
use crate::event::Subject;
use crate::timeline::Condition;
use seedlog_raft::Observation;
use seedlog_state::producers::{PRODUCER_BYTES, PRODUCER_ROW_BYTES};
use std::collections::{BTreeMap, BTreeSet};

impl WorldState {
    fn observe_working_leader(&mut self, nodes: &BTreeMap<u32, Observation>) -> Option<u64> {
        self.working_leader.observe(now_ns(), &self.health, nodes)
    }

    fn observe_readiness(&mut self, nodes: &BTreeMap<u32, Observation>) {
        let size = self.nodes as usize;
        let knows_all_voters = |node: &Observation| node.voters.len() == 1 && node.voters[0].len() == size;
        let informed = nodes.iter().filter(|(_, node)| knows_all_voters(node)).map(|(number, _)| *number).collect();
        let running = nodes.keys().copied().collect();
        self.readiness.observe(now_ns(), &self.health, &informed, &running, size);
    }

    /// Returns a message for each liveness check that fails.
    fn check_liveness(&mut self, nodes: &BTreeMap<u32, Observation>, refuses_producers: bool) -> Vec<String> {
        let size = self.nodes as usize;
        let available = if size > 1 { self.availability.observe(now_ns(), &self.health, nodes, size) } else { Ok(()) };
        let settled = if refuses_producers { None } else { self.availability.settled_majority() };
        let all_served = self.served.observe(now_ns(), &self.health, settled);
        let bounded = self.stalled_disk.observe(now_ns(), &self.health, nodes, size, self.in_flight_bytes_max);

        [available, all_served, bounded].into_iter().filter_map(Result::err).collect()
    }

    /// Checks Raft's invariants, and records what was acknowledged before each term.
    fn check_raft(&mut self, nodes: BTreeMap<u32, Observation>) -> Result<(), String> {
        let previous_term = self.raft.term();
        let observations: Vec<Observation> = nodes.into_values().collect();
        let result = self.raft.observe(&observations);

        if self.raft.term() > previous_term {
            // The leader was elected since the last observation.
            self.confirmed_by_term.insert(self.raft.term(), self.last_confirmed.clone());
        }
        self.last_confirmed = confirmed_states(&self.history);

        for (rare, node_id) in self.raft.take_rare_states() {
            let number = self.node_of(node_id);
            self.count_on(rare, number);
        }
        result
    }
}

impl World {
    /// Counts the relocations since the last observation.
    fn observe_relocations(&self) {
        let Some((_, agent)) = self.leader() else { return };
        let monitor = agent.node().monitor();
        let mut state = self.lock();
        let (bytes, extents) = monitor.relocated();
        if bytes <= state.relocated_bytes {
            return;
        }

        if state.relocated_bytes == 0 {
            state.count("runs_that_relocate");
        }
        state.relocated_bytes = bytes;
        state.count("relocated");
        if extents >= monitor.limits().extents {
            state.count("extents_at_the_limit");
        }

        let old = monitor.topics().into_iter().find(|topic| Some(&*topic.name) == state.old_topic);
        if old.is_some_and(|topic| topic.partitions.iter().any(|partition| partition.relocated_bytes > 0)) {
            state.count("old_topic_relocated");
        }
    }

    /// Runs the checks that also apply to a single node. Returns the states of the running nodes.
    pub fn observe_log(&self) -> BTreeMap<u32, Observation> {
        let nodes: BTreeMap<u32, _> =
            self.lock().agents.iter().map(|(number, agent)| (*number, agent.node().monitor().observe())).collect();

        self.observe_relocations();
        self.observe_leader(&nodes);
        for (number, node) in &nodes {
            self.observe_purge(*number, node.purged.map_or(0, |purged| purged.index + 1));
        }

        self.check_failed_syncs();

        let working_ns = self.lock().observe_working_leader(&nodes);
        if let Some(since_ns) = working_ns.into_iter().chain(self.healthy_since_ns()).min() {
            let segment_bytes = self.lock().largest_segment_bytes;
            let checked = self.lock().model.check_deadlines(now_ns(), since_ns, segment_bytes);
            self.check(checked);
        }
        nodes
    }

    fn observe_leader(&self, nodes: &BTreeMap<u32, Observation>) {
        let mut leaders = nodes.iter().filter_map(|(number, node)| Some((*number, node.leads?)));
        let only = leaders.next().filter(|(number, _)| self.is_ready(*number) && leaders.next().is_none());

        let mut state = self.lock();
        let before = state.health.same_leader_since();
        state.health.set_leader_term(only.map(|(_, term)| term), now_ns());
        if let Some((number, term)) = only
            && state.health.same_leader_since() != before
        {
            state.event(format!("node {number} leads term {term}"));
        }
    }

    fn observe_purge(&self, number: u32, end_index: u64) {
        let before = self.lock().purged.insert(number, end_index).unwrap_or(0);
        if end_index > before {
            let event = format!("node {number} purges entries {before}..{end_index}");
            self.event(event.clone());
            self.verify("acked survives", format_args!("{event}"), |model| model.check_purge(end_index));
        }
    }

    /// Whether any node has purged the entry.
    pub fn is_purged(&self, index: u64) -> bool {
        self.lock().purged.values().any(|end_index| index < *end_index)
    }

    /// Observes all running nodes and runs the checks on them.
    #[cfg(madsim)]
    pub fn observe(&self) {
        let numbered = self.observe_log();
        self.observe_states();
        let refuses_producers = self.refuses_producers();
        let stepped = self.observe_steps(&numbered);

        let mut state = self.lock();
        if let Some(recording) = &mut state.recording {
            recording.set_conditions("raft", now_ns(), role_conditions(&numbered));
        }
        state.observe_readiness(&numbered);
        let mut liveness_failures = state.check_liveness(&numbered, refuses_producers);
        let seen = state.check_raft(numbered);
        for _ in 0..state.stalled_disk.take_transfer_count() {
            state.count("left_a_stalled_disk");
        }
        drop(state);

        if let Err(what) = seen {
            self.fail("raft", what);
        }
        if let Err(what) = stepped {
            self.fail("steps", what);
        }

        // The sender would retry an oversized message forever, unless it happens to batch the entries differently.
        if let Some(bytes) = seedlog_runtime::sim::oversized() {
            liveness_failures.push(format!("a message of {bytes} bytes was too large"));
        }
        for what in liveness_failures {
            self.fail("liveness", what);
        }
    }

    /// Whether the leader may refuse a batch because producers have reached their limit.
    fn refuses_producers(&self) -> bool {
        let Some((_, leader)) = self.leader() else { return false };
        let monitor = leader.node().monitor();
        let bytes_with_one_more = monitor.state().producers.bytes() + PRODUCER_BYTES + PRODUCER_ROW_BYTES;
        bytes_with_one_more > monitor.limits().producer_bytes / 4 * 3
    }

    fn observe_states(&self) {
        for (number, agent) in self.agents() {
            let seen = self.lock().same_state.observe(number, agent.node().monitor().checkpoint());
            if let Err(what) = seen
                && !self.has_failed()
            {
                self.fail("same state", what);
            }
        }
    }

    /// Checks what the running nodes did since the last observation. `seen` are their states now.
    fn observe_steps(&self, seen: &BTreeMap<u32, Observation>) -> Result<(), String> {
        let agents = self.agents();
        let mut state = self.lock();
        for (number, agent) in &agents {
            let Some(seen) = seen.get(number) else { continue };
            let (steps, end) = agent.node().monitor().trace_events_since(state.steps.next_step(seen.node_id));
            state.steps.observe(seen, &steps, end)?;
        }
        Ok(())
    }
}

/// The leaders and followers of each term, for the timeline.
fn role_conditions(numbered: &BTreeMap<u32, Observation>) -> BTreeSet<Condition> {
    let term = |(number, node): (&u32, &Observation)| {
        let (kind, term) = match node.leads {
            Some(term) => ("leads", term),
            None => ("follows", node.vote?.term),
        };
        Some(Condition { subject: Subject::Node(*number), kind, text: format!("term {term}") })
    };
    numbered.iter().filter_map(term).collect()
}
