//! The machines of the cluster that is rolled back.

use super::{Notes, Stage, wait_until};
use crate::links::{Link, between, both_ways};
use crate::machine::{agent_config, name};
use crate::spawn::SpawnBoxed as _;
use futures_util::future::join_all;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use seedlog_agent::Agent;
use seedlog_api::v1::Bookmark;
use seedlog_log::{AppliedUpTo, FeatureLevel, WrittenEntry};
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::sim;
use std::path::Path;
use std::sync::Arc;

pub struct Node {
    pub number: u32,
    pub disk: SimDisk,
    id: NodeId,
    stage: Stage,
}

impl Node {
    pub fn new(stage: &Stage, number: u32) -> Node {
        let ip = config(stage, number).rpc_addr.ip();
        let id = Handle::current().create_node().name(name(0, number)).ip(ip).build().id();
        NetSim::current().add_dns_record(&name(0, number), ip);
        observe_log(stage.clone(), id);
        Node { number, disk: SimDisk::new(number.into()), id, stage: stage.clone() }
    }

    pub fn start(&self) {
        sim::unhalt(self.id);
        Handle::current().restart(self.id);
        drop(self.machine().spawn_boxed(run_agent(self.stage.clone(), self.number, self.disk.clone())));
    }

    pub fn kill(&self) {
        self.stage.world.event(format!("node {} stopped", self.number));
        self.stage.world.ended(self.number);
        sim::halt(self.id);
        Handle::current().kill(self.id);
        self.disk.crash_process();
    }

    async fn shut_down(&self) {
        if let Some(agent) = self.stage.world.agent(self.number) {
            self.machine().spawn_boxed(async move { agent.shutdown().await }).await.expect("the machine is up");
        }
        self.kill();
    }

    /// What a snapshot of the file system would have now.
    pub fn copy_disk(&self) -> SimDisk {
        let copy = SimDisk::new(self.number.into());
        self.disk.copy_to(&copy, Path::new("/")).expect("a new disk has no faults");
        copy
    }

    pub fn links_to_peers(&self, nodes: &[Node]) -> Vec<Link> {
        let peers: Vec<NodeId> = nodes.iter().map(|node| node.id).filter(|id| *id != self.id).collect();
        both_ways(between(&[self.id], &peers))
    }

    fn machine(&self) -> NodeHandle {
        Handle::current().get_node(self.id).expect("the machine exists")
    }
}

pub async fn shut_down(nodes: &[Node]) {
    join_all(nodes.iter().map(Node::shut_down)).await;
}

/// Waits until all nodes serve and vote.
pub async fn wait_until_ready(stage: &Stage) -> Result<(), String> {
    let Stage { plan, world, .. } = stage;
    let is_ready = |number| world.agent(number).is_some_and(|agent| agent.node().monitor().is_ready());
    let is_whole = || (1..=plan.nodes).all(is_ready) && world.leader().is_some() && world.whole_since().is_some();
    if wait_until(is_whole).await { Ok(()) } else { Err("not every node served and voted in time".to_owned()) }
}

fn config(stage: &Stage, number: u32) -> seedlog_agent::Config {
    agent_config(number, &stage.plan, &stage.plan.config, FeatureLevel::FIRST, 0)
}

async fn run_agent(stage: Stage, number: u32, disk: SimDisk) {
    let agent = match Agent::start(config(&stage, number), Arc::new(disk)).await {
        Ok(agent) => Arc::new(agent),
        Err(error) => return stage.complain(format!("node {number} did not start: {error}")),
    };
    stage.world.event(format!("node {number} started"));
    stage.world.started(number, agent.clone());
    agent.stopped().await;
}

/// Notes what the node writes and applies before the rollback.
fn observe_log(stage: Stage, machine: NodeId) {
    sim::observe_probes(machine, move |value| {
        let Notes { truth, unapplied, .. } = &mut *stage.notes();
        if truth.at_rollback.is_some() {
            return;
        }

        if let Some(WrittenEntry { entry, state, .. }) = value.downcast_ref() {
            truth.now.written_index = truth.now.written_index.max(entry.id.index);
            truth.now.written_ms = truth.now.written_ms.max(state.time_ms.cast_signed());
            unapplied.insert(entry.id, state.history.bookmark());
        } else if let Some(AppliedUpTo(Some(entry))) = value.downcast_ref() {
            let bookmark = unapplied.remove(entry).flatten();
            if let Some(seedlog_log::Bookmark { run_id, term, index }) = bookmark
                && index > truth.now.applied_index
            {
                truth.old_bookmarks.push(Bookmark { run_id, term, index });
            }
            truth.now.applied_index = truth.now.applied_index.max(entry.index);
        }
    });
}
