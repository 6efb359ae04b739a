//! Rotates the gossip key as an operator does it: step by step, and in each step one node after the other.

use super::{Action, Supervisor};
use crate::plan::{Fault, PlannedFault};
use seedlog_agent::GossipKeys;

/// The keys with these numbers.
pub fn keys(numbers: &[u8]) -> GossipKeys {
    GossipKeys::new(numbers.iter().map(|number| [*number; 32]).collect())
}

impl Supervisor {
    pub(super) fn rotate_gossip_key(&mut self, step_ms: u64) {
        let rotates = self.actions.values().any(|action| matches!(action, Action::SetGossipKeys { .. }));
        if !self.plan.config.gossip_encrypted || rotates {
            return;
        }
        self.world.count("gossip_key_rotation");
        let old = self.gossip_key;
        let new = self.gossip_key + 1;
        self.gossip_key = new;
        let mut after_ms = 0;
        for numbers in [vec![old, new], vec![new, old], vec![new]] {
            for node_index in 0..self.nodes.len() {
                self.schedule_after_ms(after_ms, Action::SetGossipKeys { node_index, numbers: numbers.clone() });
                after_ms += step_ms;
            }
        }
    }

    pub(super) fn end_gossip_key_rotation(&mut self) {
        if self.plan.config.gossip_encrypted {
            for machine in self.machines() {
                machine.gossip_keys.send(keys(&[self.gossip_key]));
            }
        }
    }

    /// If no fault delays a datagram for longer than a step of the rotation takes, each node can decrypt all of them.
    pub(super) fn check_gossip_decryption(&self) {
        let plan = &self.plan;
        let is_harmless = |planned: &PlannedFault| match planned.fault {
            Fault::RotateGossipKey { step_ms } => {
                let end_ms = planned.at_ms + 3 * u64::from(plan.nodes) * step_ms;
                step_ms > 2 * plan.network.latency_ms_max && end_ms < plan.trouble_ms
            }
            Fault::DiskFull { .. } | Fault::ProcessCrash { .. } => true,
            _ => false,
        };
        if self.gossip_key == 1 || !plan.faults.iter().all(is_harmless) {
            return;
        }

        for (number, agent) in self.world.agents() {
            if agent.gossip().is_some_and(|gossip| gossip.counters().foreign > 0) {
                self.world.fail("gossip", format!("node {number} could not decrypt a datagram of another node"));
            }
        }
    }
}
