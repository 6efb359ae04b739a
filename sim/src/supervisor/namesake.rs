//! `Fault::Namesake`: a second machine with the name of a running node.

use super::{Supervisor, gossip_keys};
use crate::machine::agent_config;
use crate::spawn::SpawnBoxed as _;
use madsim::runtime::Handle;
use seedlog_agent::Agent;
use seedlog_runtime::disk::SimDisk;
use seedlog_state::FeatureLevel;
use std::sync::Arc;

/// A machine's address depends on how often it has changed. No node reaches this count, so the address is free.
const ADDRESS_CHANGES: u32 = 200;

impl Supervisor {
    pub(super) fn start_namesake(&mut self, number: u32) {
        if self.nodes.len() == 1 || self.world.full_membership_since().is_none() {
            return;
        }

        let mut config = agent_config(number, &self.plan, &self.plan.config, FeatureLevel::V0_4, ADDRESS_CHANGES);
        if self.plan.config.gossip_encrypted {
            config.gossip_keys = seedlog_runtime::watch::channel(gossip_keys::keys(&[self.gossip_key])).1;
        }

        let machine = Handle::current().create_node().name("namesake").ip(config.rpc_addr.ip()).build();
        self.namesakes.push(machine.id());
        let world = self.world.clone();
        let disk = Arc::new(SimDisk::new(self.plan.seed));
        drop(machine.spawn_boxed(async move {
            match Agent::start(config, disk).await {
                Ok(agent) if agent.node().membership().wait_until_committed_member().await.is_ok() => {
                    world.fail("gossip", format!("a second machine with the name of node {number} is a member"));
                }
                _ => world.count("namesake_refused"),
            }
        }));
    }
}
