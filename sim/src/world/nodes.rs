//! Tracks the nodes of the cluster: which ones run, which one leads, their node ids and versions, and whether their
//! wall clocks have been wrong.

use super::{World, WorldState, now_ns};
use futures_util::FutureExt as _;
use seedlog_agent::Agent;
use seedlog_runtime::ids::NodeId;
use seedlog_state::FeatureLevel;
use std::sync::Arc;

/// An undisturbed node stops within this time after a sync of its log has failed. It needs only a few disk steps.
const STOPPED_WITHIN_NS: u64 = 2_000_000_000;

impl WorldState {
    /// Records that a sync of a segment has failed. A repair of damage may try again, so its syncs do not count.
    pub fn record_failed_sync(&mut self, number: u32) {
        if self.agents.contains_key(&number) && self.health.disk_sound_since(number).is_some() {
            self.failed_syncs.entry(number).or_insert(now_ns());
        }
    }

    /// The newest feature level that the node supports.
    pub fn level_of(&self, number: u32) -> FeatureLevel {
        match (self.older_nodes.contains(&number), self.to_next_version) {
            (false, _) => self.newest_level(),
            (true, true) => FeatureLevel::V0_4,
            (true, false) => FeatureLevel::V0_3,
        }
    }

    /// The feature level that all nodes support at the end of the run.
    pub fn newest_level(&self) -> FeatureLevel {
        if self.to_next_version { FeatureLevel::SUPPORTED } else { FeatureLevel::V0_4 }
    }

    /// The machine that has this node id now.
    pub fn node_of(&self, node_id: NodeId) -> Option<u32> {
        self.ids.iter().find(|(_, id)| **id == node_id).map(|(number, _)| *number)
    }
}

impl World {
    pub fn agent(&self, number: u32) -> Option<Arc<Agent>> {
        self.lock().agents.get(&number).cloned()
    }

    /// The running agents with their numbers.
    pub fn agents(&self) -> Vec<(u32, Arc<Agent>)> {
        self.lock().agents.iter().map(|(number, agent)| (*number, agent.clone())).collect()
    }

    /// The leader with the newest term, according to the nodes themselves.
    pub fn leader(&self) -> Option<(u32, Arc<Agent>)> {
        let state = self.lock();
        let leaders = state.agents.iter().filter_map(|(number, agent)| {
            let term = agent.node().monitor().leads()?;
            Some((term, number, agent))
        });
        let (_, number, agent) = leaders.max_by_key(|(term, ..)| *term)?;
        Some((*number, agent.clone()))
    }

    /// The numbers of the leader's members that run the older version. A node that has never joined is not among them,
    /// and cannot hold back the feature level.
    pub fn older_members(&self) -> Vec<u32> {
        let Some((_, leader)) = self.leader() else { return Vec::new() };
        let members = leader.node().monitor().status().members;
        let state = self.lock();
        let numbers = members.iter().filter_map(|member| state.node_of(member.node_id));
        numbers.filter(|number| state.older_nodes.contains(number)).collect()
    }

    /// Whether this node follows another leader.
    pub fn is_follower(&self, number: u32) -> bool {
        self.leader().is_some_and(|(leader, _)| leader != number)
    }

    /// The node id of the machine's disk, also while the machine is down.
    pub fn id_of(&self, number: u32) -> Option<NodeId> {
        self.lock().ids.get(&number).copied()
    }

    pub fn record_start(&self, number: u32, agent: Arc<Agent>) {
        let mut state = self.lock();
        state.ids.insert(number, agent.identity().node_id);
        state.steps.note_process_end(agent.identity().node_id);
        state.agents.insert(number, agent);
    }

    /// Forgets the node id of a machine whose disk was replaced.
    pub fn forget_node_id(&self, number: u32) {
        self.lock().ids.remove(&number);
    }

    /// Records that the wall clock of this node is wrong from now on.
    pub fn record_wrong_clock(&self, number: u32) {
        let all_vote = self.full_membership_since().is_some();
        let mut state = self.lock();
        state.wrong_clocks.insert(number);
        let others_are_right = state.nodes > 1 && state.wrong_clocks.len() == 1;
        state.history.clocks_mislead |= !(all_vote && others_are_right);
    }

    /// Checks that a node whose sync fails stops.
    pub(super) fn check_failed_syncs(&self) {
        let failed_syncs = self.lock().failed_syncs.clone();
        for (number, failed_ns) in failed_syncs {
            let Some(undisturbed_ns) = self.lock().health.undisturbed_since(number) else { continue };
            let is_due = failed_ns.max(undisturbed_ns) + STOPPED_WITHIN_NS < now_ns();
            let is_running = |agent: Arc<Agent>| agent.node().stopped().now_or_never().is_none();
            if is_due && self.agent(number).is_some_and(is_running) && !self.has_failed() {
                self.fail("recovery", format!("node {number} keeps running after a sync of its log has failed"));
            }
        }
    }

    /// The term of the leader, or 0.
    pub fn term(&self) -> u64 {
        self.leader().and_then(|(_, agent)| agent.node().monitor().leads()).unwrap_or(0)
    }

    /// Checks the node's state one last time and forgets its process. Must be called before the node is killed.
    #[cfg(madsim)]
    pub fn record_crash(&self, number: u32) {
        self.observe();
        self.record_stop(number);
    }

    /// Forgets the node's process.
    pub fn record_stop(&self, number: u32) {
        let mut state = self.lock();
        state.health.set_node_healthy(number, false, now_ns());
        state.reported_readiness.remove(&number);
        state.failed_syncs.remove(&number);
        if let Some(agent) = state.agents.remove(&number) {
            state.raft.note_process_end(agent.identity().node_id);
            state.steps.note_process_end(agent.identity().node_id);
        }
    }
}
