//! A simulated machine: it runs one agent on its own disk, and can crash, lose power and restart.

use crate::checks::cuts::UnsyncedTruncations;
use crate::plan::{Config, DEFAULT_PARTITIONS, Limits, MESSAGE_OVERHEAD_BYTES, Plan};
use crate::policy::PolicyDisk;
use crate::probes;
use crate::segments::SegmentTracker;
use crate::supervisor::gossip_keys;
use crate::workload::access::AccessControl;
use crate::workload::consumer_protocol::{ConsumerProtocol, SESSION_TIMEOUT};
use crate::world::{World, now_ns};
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use rand::Rng as _;
use seedlog_agent::{Agent, GossipKeys, PasswordSettings, StartError, StopReason};
use seedlog_raft::ProposeError;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rng::keyed;
use seedlog_runtime::{Mutex, sim, watch};
use seedlog_state::{Command, FeatureLevel};
use seedlog_trace::{Ratio, Sampling, Tracer};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

const RPC_PORT: u16 = 8400;
const GOSSIP_PORT: u16 = 8401;
/// How often a node says whether it is ready.
const REPORT_EVERY: Duration = Duration::from_millis(20);
/// How often a node of the next version uses the command that only this version has.
const USE_NEXT_EVERY: Duration = Duration::from_millis(300);

/// The address of node `number` of a site. It has the node's name, because the IP address may change.
pub fn address(site: u32, number: u32) -> String {
    format!("{}:{RPC_PORT}", name(site, number))
}

pub fn name(site: u32, number: u32) -> String {
    if site == 0 { format!("node-{number}") } else { format!("node-{number}-of-site-{site}") }
}

/// The machine's IP address after this many moves.
fn ip(site: u32, number: u32, moves: u32) -> IpAddr {
    let byte = |number: u32| u8::try_from(number).expect("few sites, few moves, few nodes");
    [10, 1 + byte(site), byte(moves), byte(number)].into()
}

/// What a machine reports to the supervisor.
#[derive(Debug)]
pub enum MachineSignal {
    /// The node serves.
    Ready,
    /// The planned crash at a disk operation has happened.
    CrashedAtDiskOperation,
    /// The planned crash at a response has happened.
    CrashedAtResponse,
    /// The agent stopped by itself.
    Stopped(StopReason),
    StartFailed {
        error: String,
        damage: bool,
    },
}

/// A signal, and the process that sent it.
pub struct MachineNotification {
    pub number: u32,
    /// The value of [`Machine::life`] when the process ran.
    pub life: u64,
    pub signal: MachineSignal,
}

pub struct Machine {
    site: u32,
    pub number: u32,
    pub id: NodeId,
    pub disk: SimDisk,
    up: bool,
    /// The number of processes that the machine has started.
    life: Arc<AtomicU64>,
    /// The number of address changes.
    moves: Arc<AtomicU32>,
    /// The configuration for the next start.
    config: Arc<Mutex<Config>>,
    /// The machine's key file.
    pub gossip_keys: watch::Sender<GossipKeys>,
    signals: mpsc::UnboundedSender<MachineNotification>,
}

impl Machine {
    /// Creates the machine and starts it.
    pub fn build(
        number: u32,
        plan: &Plan,
        world: &World,
        signals: mpsc::UnboundedSender<MachineNotification>,
    ) -> Machine {
        let disk = SimDisk::new(disk_seed(plan.seed, number));
        let life = Arc::new(AtomicU64::new(0));
        let moves = Arc::new(AtomicU32::new(0));
        let config = Arc::new(Mutex::new(plan.config.clone()));
        let numbers = if plan.config.gossip_encrypted { &[1][..] } else { &[] };
        let (gossip_keys, key_file) = watch::channel(gossip_keys::keys(numbers));
        observe_disk(&disk, number, plan, world);
        world.lock().disks.insert(number, disk.clone());
        let has_pattern = plan.workloads.get::<ConsumerProtocol>().is_some_and(|group| group.uses_pattern);
        let policy = (has_pattern || plan.workloads.contains::<AccessControl>())
            .then(|| PolicyDisk::new(disk_seed(plan.seed, number)));
        world.lock().policy_disks.extend(policy.clone());

        let host = Host {
            number,
            plan: plan.clone(),
            disk: disk.clone(),
            world: world.clone(),
            signals: Mutex::new(signals.clone()),
            life: life.clone(),
            moves: moves.clone(),
            config: config.clone(),
            key_file,
            policy,
        };
        let host = Arc::new(host);
        let node = Handle::current()
            .create_node()
            .name(name(plan.site, number))
            .ip(ip(plan.site, number, 0))
            .init(move || {
                let life = host.life.fetch_add(1, Ordering::Relaxed) + 1;
                host.clone().run_process(life)
            })
            .build();

        let id = node.id();
        probes::observe(world, number, id);
        let down = signal(number, life.clone(), signals.clone());
        disk.on_down(Box::new(move || {
            sim::halt(id);
            down(MachineSignal::CrashedAtDiskOperation);
        }));
        NetSim::current().add_dns_record(&name(plan.site, number), ip(plan.site, number, 0));

        let site = plan.site;
        Machine { site, number, id, disk, up: true, life, moves, config, gossip_keys, signals }
    }

    pub fn is_up(&self) -> bool {
        self.up
    }

    pub fn life(&self) -> u64 {
        self.life.load(Ordering::Relaxed)
    }

    /// As [`Machine::life`], for tasks that outlast a restart.
    pub fn life_counter(&self) -> Arc<AtomicU64> {
        self.life.clone()
    }

    /// The node's address with its name.
    pub fn address(&self) -> String {
        address(self.site, self.number)
    }

    pub fn name(&self) -> String {
        name(self.site, self.number)
    }

    /// The machine's current IP address.
    pub fn ip(&self) -> IpAddr {
        ip(self.site, self.number, self.moves.load(Ordering::Relaxed))
    }

    /// Changes the configuration from the next start on.
    pub fn reconfigure(&self, change: impl FnOnce(&mut Config)) {
        change(&mut self.config.lock());
    }

    /// Returns a function that sends the supervisor a signal from this machine's current process.
    pub fn signal(&self) -> impl Fn(MachineSignal) + Send + Sync + 'static {
        signal(self.number, self.life.clone(), self.signals.clone())
    }

    /// Kills the process; with `power_seed` the machine also loses power.
    pub fn crash(&mut self, world: &World, power_seed: Option<u64>) {
        world.record_crash(self.number);
        sim::halt(self.id);
        Handle::current().kill(self.id);
        self.up = false;
        match power_seed {
            Some(seed) => self.disk.power_loss(seed),
            None => self.disk.crash_process(),
        }
    }

    /// Gives the machine a new IP address. The machine must be down.
    pub fn change_address(&mut self) {
        assert!(!self.up, "its sockets would stay where they were");
        let moves = self.moves.fetch_add(1, Ordering::Relaxed) + 1;
        let to = ip(self.site, self.number, moves);
        NetSim::current().set_ip(self.id, to);
        NetSim::current().add_dns_record(&name(self.site, self.number), to);
    }

    pub fn restart(&mut self, world: &World) {
        world.event(format!("node {} restarts", self.number));
        sim::unhalt(self.id);
        Handle::current().restart(self.id);
        self.up = true;
    }
}

fn signal(
    number: u32,
    life: Arc<AtomicU64>,
    signals: mpsc::UnboundedSender<MachineNotification>,
) -> impl Fn(MachineSignal) + Send + Sync + 'static {
    move |signal| {
        let life = life.load(Ordering::Relaxed);
        // The supervisor lives as long as the run.
        drop(signals.send(MachineNotification { number, life, signal }));
    }
}

/// The seed of a machine's disk. The first node uses the run's own seed.
fn disk_seed(seed: u64, number: u32) -> u64 {
    if number == 1 { seed } else { keyed(seed, &["disk".into(), u64::from(number).into()]).next_u64() }
}

/// Records each operation of the disk as an event, and passes it to the checks.
fn observe_disk(disk: &SimDisk, number: u32, plan: &Plan, world: &World) {
    let observer = world.clone();
    // In a cluster of one node, events do not name the node.
    let who = if plan.nodes > 1 { format!("node {number} ") } else { String::new() };
    let has_topics = plan.topics().len() > 1;
    let cuts = Mutex::new(UnsyncedTruncations::default());
    let segments = Mutex::new(SegmentTracker::default());

    disk.observe(Box::new(move |event| {
        let is_small = !event.path.extension().is_some_and(|extension| extension == "store" || extension == "index");
        match event.operation {
            "rename" if has_topics && event.path.ends_with("start.tmp") => observer.count("purge_with_several_topics"),
            "read_error" if is_small => observer.count("small_file_unreadable"),
            "write_error" | "sync_error" if is_small => observer.count("small_file_unwritable"),
            _ => {}
        }

        observer.event(format!(
            "{who}disk {} {} at {} length {} content {:x}: {:?}",
            event.operation,
            event.path.display(),
            event.position,
            event.length,
            event.content,
            event.result
        ));
        if let Err(what) = cuts.lock().observe(event) {
            observer.fail("recovery", format!("node {number} {what}"));
        }

        let mut world_state = observer.lock();
        if event.operation.ends_with("_error") {
            world_state.health.record_disk_error(number, now_ns());
        }
        let is_store = event.path.extension().is_some_and(|extension| extension == "store");
        if is_store && event.operation == "sync_error" {
            world_state.record_failed_sync(number);
        }
        if is_store && event.operation == "write" {
            world_state.largest_segment_bytes = world_state.largest_segment_bytes.max(event.position + event.length);
        }
        if event.result.is_ok()
            && let Some(change) = segments.lock().describe_change(event.operation, &event.path)
        {
            world_state.event(format!("node {number} {change}"));
        }
    }));
}

pub fn agent_config(
    number: u32,
    plan: &Plan,
    machine_config: &Config,
    level: FeatureLevel,
    moves: u32,
) -> seedlog_agent::Config {
    let site = plan.site;
    let ip = ip(site, number, moves);
    let mut config = seedlog_agent::Config::new("/data".into(), SocketAddr::new(ip, RPC_PORT));
    config.node_name = name(site, number);
    config.rack = (number == 2 && plan.seed % 3 == 1).then(|| crate::client::requests::RACK.to_owned());

    // Both ways to begin a cluster must be safe when the first node has lost its disk.
    let expects = plan.nodes > 1 && plan.seed % 2 == 1;
    config.bootstrap = number == 1 && !expects;
    config.bootstrap_expect = if number == 1 && expects { vec![name(site, 1)] } else { Vec::new() };
    if plan.nodes > 1 && plan.config.all_are_founders {
        config.bootstrap = false;
        config.bootstrap_expect = (1..=plan.nodes).map(|founder| name(site, founder)).collect();
    }
    if plan.nodes > 1 {
        config.gossip_addr = Some(SocketAddr::new(ip, GOSSIP_PORT));
        let others = (1..=plan.nodes).filter(|other| *other != number);
        config.join = others.map(|other| format!("{}:{GOSSIP_PORT}", name(site, other))).collect();
        config.founders_listen = false;
    }

    config.in_flight_bytes_max = plan.config.in_flight_bytes_max;
    config.reserve_bytes = plan.config.reserve_bytes;
    config.scrub_bytes_per_s = plan.config.scrub_bytes_per_s;
    config.scrub_pause = Duration::from_millis(plan.config.scrub_pause_ms);
    config.limits.batch_bytes_max = (64 << 10).min(plan.network.message_bytes_max - MESSAGE_OVERHEAD_BYTES);
    config.limits.record_bytes_max = 16 << 10;
    config.dead_server_grace = Duration::from_millis(plan.config.dead_server_grace_ms);
    config.group_retention = Duration::from_millis(plan.config.group_retention_ms);
    config.group_session_timeout = SESSION_TIMEOUT;
    config.kafka_partitions = DEFAULT_PARTITIONS;
    config.level = level;
    config.founding_level_max = plan.founding_level_max().unwrap_or(level);
    // The check `steps` reads the trace events, which a node keeps only if tracing is on. The spans are discarded.
    config.tracer = Tracer::new(Sampling { ratio: Ratio::ALL, slow: Duration::ZERO }).0;
    config.heartbeat = Duration::from_millis(plan.config.heartbeat_ms);

    config.log = seedlog_log::Config {
        segment_bytes_max: machine_config.segment_bytes_max,
        index_rows_max: machine_config.index_rows_max,
        prewrite_bytes: machine_config.prewrite_bytes,
        start_check_bytes_max: machine_config.start_check_bytes_max,
        ..Default::default()
    };
    // The other clusters of a run get topics and groups that are not in their plans.
    if site == 0 {
        lower_limits(&mut config.state_limits, plan);
    }
    config
}

fn lower_limits(limits: &mut seedlog_state::limits::StateLimits, plan: &Plan) {
    let Limits {
        producer_bytes,
        producer_idle_ms,
        groups,
        group_bytes,
        exact_topics,
        extents,
        compaction_keys,
        ranges,
        transaction_bytes,
    } = plan.limits;
    if producer_bytes > 0 {
        limits.producer_bytes = producer_bytes;
        limits.producer_idle_ms = producer_idle_ms;
    }
    if groups > 0 {
        limits.groups = groups;
    }
    if group_bytes > 0 {
        limits.group_bytes = group_bytes;
    }
    if exact_topics {
        limits.topics = plan.topics().len() - 1;
        limits.partitions = plan.partitions().len() - 1;
    }
    if compaction_keys > 0 {
        limits.compaction_keys = compaction_keys;
    }
    if extents > 0 {
        limits.extents = extents;
    }
    if ranges > 0 {
        limits.ranges = ranges;
    }
    if transaction_bytes > 0 {
        limits.transaction_bytes = transaction_bytes;
    }
}

/// The state of the machine that survives a crash of the process.
struct Host {
    number: u32,
    plan: Plan,
    disk: SimDisk,
    world: World,
    /// The lock is only there because madsim requires the value to be `Sync`.
    signals: Mutex<mpsc::UnboundedSender<MachineNotification>>,
    life: Arc<AtomicU64>,
    moves: Arc<AtomicU32>,
    config: Arc<Mutex<Config>>,
    key_file: watch::Receiver<GossipKeys>,
    policy: Option<PolicyDisk>,
}

impl Host {
    /// Runs the agent from its start to its stop, as an orchestrator would.
    async fn run_process(self: Arc<Host>, life: u64) {
        let Host { number, world, .. } = &*self;
        let signals = self.signals.lock().clone();
        // The supervisor lives as long as the run.
        let notify = |signal| drop(signals.send(MachineNotification { number: *number, life, signal }));

        let level = world.lock().level_of(*number);
        let config = self.agent_config(level).await;
        let signal = match Agent::start(config, Arc::new(self.disk.clone())).await {
            Ok(agent) => {
                let agent = Arc::new(agent);
                world.event(format!("node {number} started"));
                world.record_start(*number, agent.clone());

                let stopped = seedlog_runtime::select! {
                    reason = agent.stopped() => reason,
                    never = self.announce_when_ready(&agent, notify) => never,
                    never = self.report_readiness(&agent) => never,
                    never = self.submit_next_commands(&agent, level) => never,
                };
                world.event(format!("node {number} stopped: {stopped:?}"));
                MachineSignal::Stopped(stopped)
            }
            Err(error) => {
                world.event(format!("node {number} did not start: {error}"));
                MachineSignal::StartFailed { damage: is_damage(&error), error: error.to_string() }
            }
        };
        notify(signal);

        // Waits until the supervisor kills the process: madsim does not expect a process that exits by itself.
        std::future::pending::<()>().await;
    }

    async fn agent_config(&self, level: FeatureLevel) -> seedlog_agent::Config {
        let machine_config = self.config.lock().clone();
        let moves = self.moves.load(Ordering::Relaxed);
        let mut config = agent_config(self.number, &self.plan, &machine_config, level, moves);
        config.gossip_keys = self.key_file.clone();
        config.tier = crate::workload::tiering::node_settings(&self.plan, &self.world);
        if let Some(policy) = &self.policy {
            config.acl = Some(policy.acl().await);
            let access = self.plan.workloads.get::<AccessControl>().unwrap_or_default();
            config.passwords = PasswordSettings { is_enabled: access.has_users, iterations_min: 1 };
            config.tokens =
                access.has_tokens.then(|| crate::issuer::node_settings(self.plan.seed, self.number, &self.world));
        }
        config
    }

    async fn announce_when_ready(&self, agent: &Agent, notify: impl Fn(MachineSignal)) -> ! {
        let Host { number, world, .. } = self;
        if agent.node().monitor().ready().await.is_ok() {
            let records = agent.node().monitor().status().kept_records;
            world.event(format!("node {number} is ready, with {records} records"));
            world.record_restart_offsets(*number, agent);
            world.observe();
            world.record_readiness(*number, None, self.plan.config.heartbeat_ms);
            notify(MachineSignal::Ready);
        }
        std::future::pending().await
    }

    /// The supervisor cannot poll the readiness itself, because the node's own clock applies only on this machine.
    async fn report_readiness(&self, agent: &Agent) -> ! {
        loop {
            let why_not = agent.node().monitor().why_not_ready();
            self.world.record_readiness(self.number, why_not, self.plan.config.heartbeat_ms);
            madsim::time::sleep(REPORT_EVERY).await;
        }
    }

    /// On a node of the next version, keeps submitting the command that only this version has.
    async fn submit_next_commands(&self, agent: &Agent, level: FeatureLevel) -> ! {
        while level == FeatureLevel::SUPPORTED && !self.world.is_stopping() {
            madsim::time::sleep(USE_NEXT_EVERY).await;
            match agent.node().submit_command(Command::Next).await {
                Ok(_) => self.world.count("next_committed"),
                Err(ProposeError::Unreadable { .. }) => self.world.count("next_refused"),
                Err(_) => {}
            }
        }
        std::future::pending().await
    }
}

/// Whether the start was refused because of the data on the disk, and not because a disk operation failed.
fn is_damage(error: &StartError) -> bool {
    match error {
        StartError::DataDir(open) | StartError::Node(seedlog_raft::StartError::Open(open)) => {
            !matches!(open, seedlog_log::OpenError::Io { .. })
        }
        _ => false,
    }
}
