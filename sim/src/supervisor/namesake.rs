//! `Fault::Namesake`: a second machine with the name of a running node.

use super::{Supervisor, gossip_keys};
use crate::machine::agent_config;
use crate::spawn::SpawnBoxed as _;
use madsim::runtime::Handle;
use seedlog_agent::Agent;
use seedlog_runtime::disk::SimDisk;
use seedlog_state::FeatureLevel;
use std::sync::Arc;

/// No machine moves so often, so the address is free.
const MOVES: u32 = 200;

impl Supervisor {
    pub(super) fn namesake(&mut self, number: u32) {
        if self.nodes.len() == 1 || self.world.whole_since().is_none() {
            return;
        }

        let mut config = agent_config(number, &self.plan, &self.plan.config, FeatureLevel::FIRST, MOVES);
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
                    world.complain("gossip", format!("a second machine with the name of node {number} is a member"));
                }
                _ => world.fired("namesake_refused"),
            }
        }));
    }
}
