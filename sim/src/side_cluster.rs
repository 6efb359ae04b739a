//! A small cluster beside the main one of a run, with its own seed and clock. It has neither the supervisor nor the
//! reference model, so its script brings its own faults and checks.

use crate::client::RECOVERY_TIMEOUT;
use crate::links::{Link, between, both_ways, configure};
use crate::machine::{agent_config, name};
use crate::plan::Plan;
use crate::run::Options;
use crate::spawn::SpawnBoxed as _;
use crate::timeline::Recording;
use crate::trace::Trace;
use crate::world::World;
use futures_util::future::join_all;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle, Runtime};
use madsim::task::NodeId;
use seedlog_agent::{Agent, TierSettings};
use seedlog_auth::Acl;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::{clock, sim};
use seedlog_state::FeatureLevel;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub const POLL_EVERY: Duration = Duration::from_millis(20);
const STACK_BYTES: usize = 64 << 20;

/// Runs `simulate` on a new thread and waits for its result. The simulator's state is thread-local, so each
/// simulation needs its own thread.
pub fn on_new_thread<T: Send + 'static>(simulate: impl FnOnce() -> T + Send + 'static) -> T {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(simulate);
    thread.expect("a thread starts").join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Begins a simulation on this thread. Its events begin with `prefix`.
pub fn begin(plan: &Plan, prefix: &'static str, options: Options) -> (Runtime, World) {
    let mut config = madsim::Config::default();
    configure(&plan.network, &mut config.net);
    let runtime = Runtime::with_seed_and_config(plan.seed, config);
    sim::set_seed(plan.seed);
    sim::set_node_message_bytes_max(plan.network.message_bytes_max);

    let world = World::new(Trace::new(options.echo).named(prefix), plan);
    world.lock().recording = options.record.then(Recording::default);
    (runtime, world)
}

#[derive(Clone)]
pub struct Node {
    pub number: u32,
    pub disk: SimDisk,
    pub id: NodeId,
    pub ip: IpAddr,
    /// The feature level of a cluster that the node founds.
    pub founding_level: FeatureLevel,
    pub acl: Option<Acl>,
    pub tier: Option<TierSettings>,
    /// Changes the settings at each start.
    pub configure: fn(&mut seedlog_agent::Config),
    plan: Arc<Plan>,
    world: World,
}

impl Node {
    /// Creates the machines of the plan, and does not start them.
    pub fn all(plan: &Arc<Plan>, world: &World) -> Vec<Node> {
        let create = |number| {
            let ip = config(plan, number).rpc_addr.ip();
            let name = name(plan.site, number);
            let id = Handle::current().create_node().name(&name).ip(ip).build().id();
            NetSim::current().add_dns_record(&name, ip);
            Node {
                number,
                disk: SimDisk::new(number.into()),
                id,
                ip,
                founding_level: FeatureLevel::V0_4,
                acl: None,
                tier: None,
                configure: |_| {},
                plan: plan.clone(),
                world: world.clone(),
            }
        };
        (1..=plan.nodes).map(create).collect()
    }

    pub fn start(&self) {
        sim::unhalt(self.id);
        Handle::current().restart(self.id);
        drop(self.machine().spawn_boxed(self.clone().run_agent()));
    }

    pub fn kill(&self) {
        self.world.event(format!("node {} stopped", self.number));
        self.world.record_stop(self.number);
        sim::halt(self.id);
        Handle::current().kill(self.id);
        self.disk.crash_process();
    }

    async fn shut_down(&self) {
        if let Some(agent) = self.world.agent(self.number) {
            self.machine().spawn_boxed(async move { agent.shutdown().await }).await.expect("the machine is up");
        }
        self.kill();
    }

    pub fn is_ready(&self) -> bool {
        self.world.agent(self.number).is_some_and(|agent| agent.node().monitor().is_ready())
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

    pub fn machine(&self) -> NodeHandle {
        Handle::current().get_node(self.id).expect("the machine exists")
    }

    async fn run_agent(self) {
        let Node { number, disk, founding_level, acl, tier, configure, plan, world, .. } = self;
        let mut config = seedlog_agent::Config {
            level: FeatureLevel::V0_4,
            founding_level_max: founding_level,
            acl,
            tier,
            ..config(&plan, number)
        };
        configure(&mut config);
        let agent = match Agent::start(config, Arc::new(disk)).await {
            Ok(agent) => Arc::new(agent),
            Err(error) => return world.fail("recovery", format!("node {number} did not start: {error}")),
        };
        world.event(format!("node {number} started"));
        world.record_start(number, agent.clone());
        agent.stopped().await;
    }
}

fn config(plan: &Plan, number: u32) -> seedlog_agent::Config {
    agent_config(number, plan, &plan.config, FeatureLevel::V0_4, 0)
}

pub async fn shut_down(nodes: &[Node]) {
    join_all(nodes.iter().map(Node::shut_down)).await;
}

/// Waits until all nodes of a cluster serve and vote.
pub async fn wait_until_ready(nodes: &[Node]) -> Result<(), String> {
    let world = &nodes[0].world;
    let is_whole =
        || nodes.iter().all(Node::is_ready) && world.leader().is_some() && world.full_membership_since().is_some();
    if wait_until(is_whole).await { Ok(()) } else { Err("not every node served and voted in time".to_owned()) }
}

pub fn client_machine(client: u32) -> NodeHandle {
    let ip = format!("10.0.1.{}", 1 + client).parse().expect("an address");
    Handle::current().create_node().name(format!("client-{client}")).ip(ip).build()
}

/// Returns whether the condition came true within [`RECOVERY_TIMEOUT`].
pub async fn wait_until(condition: impl Fn() -> bool) -> bool {
    let polling = async {
        while !condition() {
            madsim::time::sleep(POLL_EVERY).await;
        }
    };
    clock::timeout(RECOVERY_TIMEOUT, polling).await.is_ok()
}
