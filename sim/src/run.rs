//! Runs one plan: trouble (clients work while faults happen), heal (all faults end), a time to settle, perhaps one more
//! power loss; then the whole log is read and checked.

use crate::checks::gossip::{self, Nonces, Views};
use crate::checks::{self, space};
use crate::client::last_writes::{self, LoneWrite};
use crate::client::{CONVERGE, Caller, READER, inspector, local, reader, upgrader};
use crate::histories::Place;
use crate::history::{Copied, Outcome, Produce, Replica, Violation};
use crate::links::configure;
use crate::machine::Machine;
use crate::plan::{Buggified, Fault, Plan};
use crate::spawn::SpawnBoxed as _;
use crate::story::{self, Section};
use crate::supervisor::{Rotten, Supervisor};
use crate::timeline::{self, Recording, Timeline};
use crate::trace::Trace;
use crate::workload::Clients;
use crate::world::{Inner, World, now_ns, partition};
use crate::{access, incident, messages, mirror, rollback, versions};
use futures_util::future::try_join_all;
use madsim::net::NetSim;
use madsim::runtime::{Handle, Runtime};
use madsim::task::NodeId;
use madsim::time::TimeHandle;
use seedlog_agent::Agent;
use seedlog_runtime::{clock, sim};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

/// How often the nodes are observed. They are also observed before each crash.
const POLL_EVERY: Duration = Duration::from_millis(10);

/// In an idle and healthy cluster, a record must be acknowledged and delivered within this time.
const SILENCE: Duration = Duration::from_secs(1);

/// The result of a run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub seed: u64,
    pub nodes: u32,
    pub workloads: Vec<String>,
    pub trace_hash: String,
    pub events: u64,
    pub simulated_ns: u64,
    /// How often each fault and rare state happened.
    pub fired: BTreeMap<String, u64>,
    pub acked_records: u64,
    pub unknown_produces: u64,
    pub read_records: u64,
    pub violations: Vec<Found>,
    /// If a check failed: the events that explain the first violation.
    pub story: Vec<Section>,
}

impl Report {
    /// Adds the results of another cluster. Its violations begin with `prefix`.
    fn add(&mut self, other: Report, prefix: &str) {
        self.trace_hash.push_str(&other.trace_hash);
        self.events += other.events;
        for (what, times) in other.fired {
            *self.fired.entry(what).or_default() += times;
        }
        self.acked_records += other.acked_records;
        self.unknown_produces += other.unknown_produces;
        self.read_records += other.read_records;

        for mut found in other.violations {
            found.what.insert_str(0, prefix);
            self.violations.push(found);
        }
        self.violations.sort_by(|a, b| a.at_s.unwrap_or(f64::MAX).total_cmp(&b.at_s.unwrap_or(f64::MAX)));
        self.story.extend(other.story);
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Found {
    pub check: String,
    pub what: String,
    /// Simulated seconds, if the violation has a known time.
    pub at_s: Option<f64>,
}

impl From<Violation> for Found {
    fn from(violation: Violation) -> Found {
        Found {
            check: violation.check.to_owned(),
            what: violation.what,
            at_s: violation.at_ns.map(|ns| ns as f64 / 1e9),
        }
    }
}

/// What a run shows. These options do not change what happens in it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Print each event to stderr.
    pub echo: bool,
    /// Return a [`Timeline`], too.
    pub record: bool,
    /// Add the process id to the trace, which makes the determinism check fail.
    pub canary: bool,
}

/// Runs a plan on this thread. A process must run only one plan: counters in libraries survive a run.
pub fn run(plan: &Plan, options: Options) -> (Report, Option<Timeline>) {
    configure_simulator(plan);
    let mut config = madsim::Config::default();
    configure(&plan.network, &mut config.net);
    let runtime = Runtime::with_seed_and_config(plan.seed, config);

    let there = plan.mirror.as_ref().map(|mirroring| {
        let trace = Trace::new(options.echo).named("destination: ");
        World::new(trace, &mirroring.destination)
    });
    let world = create_world(plan, options);

    let simulated_ns = match (&plan.mirror, &there) {
        (Some(mirroring), Some(there)) => runtime.block_on(mirror::live(plan, mirroring, world.clone(), there.clone())),
        _ => runtime.block_on(live(plan, world.clone())),
    };

    let rare = sim::calls_fired().into_iter().chain(sim::buggify_fired());
    for (what, times) in rare {
        world.lock().count_in_the_end(what, times);
    }
    let (mut report, mut timeline) = outcome(plan, simulated_ns, &world);
    if let (Some(mirroring), Some(there)) = (&plan.mirror, there) {
        let (destination, _) = outcome(&mirroring.destination, 0, &there);
        report.add(destination, "in the destination: ");
    }

    // The timeline shows the cluster that has failed.
    let mut run_side_cluster = |prefix: &str, run: &dyn Fn() -> (Report, Option<Timeline>)| {
        if !report.violations.is_empty() {
            return;
        }
        let (side_report, side_timeline) = run();
        if !side_report.violations.is_empty() {
            timeline = side_timeline;
        }
        report.add(side_report, prefix);
    };
    if let Some(rollback) = &plan.rollback {
        run_side_cluster("in the cluster that is rolled back: ", &|| rollback::run(rollback, options));
    }
    if let Some(incident) = plan.incident {
        run_side_cluster(&format!("in {:?}: ", incident.kind), &|| incident::run(incident, options));
    }
    (report, timeline)
}

/// Sets the seed, and the faults that happen at random during the whole run.
fn configure_simulator(plan: &Plan) {
    let probability = |per_mille: u32| f64::from(per_mille) / 1_000.0;
    let network = &plan.network;

    sim::set_seed(plan.seed);
    sim::set_udp_duplication(probability(network.doubled_per_mille));
    sim::set_late_calls(probability(network.calls_late_per_mille));
    sim::set_flipped_bits(probability(network.bits_flipped_per_mille), messages::flip);
    sim::set_node_message_bytes_max(network.message_bytes_max);
    sim::set_doubled_calls(probability(network.calls_doubled_per_mille), messages::copy);
    for Buggified { point, per_mille } in &plan.buggify {
        sim::set_buggify(point, probability(*per_mille));
    }
}

/// Creates the world of the first cluster, and installs its observers.
fn create_world(plan: &Plan, options: Options) -> World {
    let world = World::new(Trace::new(options.echo), plan);
    world.lock().expected = plan.expect.iter().cloned().collect();
    check_nonces(&world);
    sim::set_identities(access::identity);

    world.lock().to_next_version = plan.to_next_version;
    if has_two_versions(plan) {
        versions::distinguish(&world);
    }

    if options.record {
        world.lock().recording = Some(Recording::default());
    }
    messages::observe(&world, |_| false);
    if options.canary {
        world.lock().trace.event(0, format!("process {}", std::process::id()));
    }
    world
}

fn has_two_versions(plan: &Plan) -> bool {
    let has_upgrades = plan.faults.iter().any(|planned| matches!(planned.fault, Fault::Upgrade { .. }));
    has_upgrades || !plan.previous_version.is_empty()
}

/// Checks the gossip nonces, with a mirror those of both clusters.
fn check_nonces(world: &World) {
    let nonces = RefCell::new(Nonces::default());
    let world = world.clone();
    sim::observe_datagrams(move |datagram| {
        if seedlog_agent::nonce_of(datagram.bytes).is_some_and(|nonce| nonces.borrow_mut().repeats(nonce)) {
            world.complain("gossip", format!("a datagram to {} has the nonce of an earlier one", datagram.to));
        }
    });
}

/// Checks one cluster's history and builds its report.
fn outcome(plan: &Plan, simulated_ns: u64, world: &World) -> (Report, Option<Timeline>) {
    world.lock().add_trimmed_records();
    let mut violations = checks::check(&mut world.lock().history);
    if violations.is_empty()
        && let Some(next) = world.lock().expected.front()
    {
        let what = format!(
            "{next:?} did not happen, which is the next of the {} events that the scenario expects",
            plan.expect.len()
        );
        violations.push(Violation { check: "situation", what, at_ns: None });
    }
    conclude(plan, simulated_ns, world, violations)
}

/// Builds the report of one cluster, and its timeline if it was recorded.
pub(crate) fn conclude(
    plan: &Plan,
    simulated_ns: u64,
    world: &World,
    violations: Vec<Violation>,
) -> (Report, Option<Timeline>) {
    let mut inner = world.lock();
    let timeline = inner.recording.take().map(|recording| timeline(plan, &inner, &violations, simulated_ns, recording));
    (report(plan, &inner, violations, simulated_ns), timeline)
}

fn report(plan: &Plan, inner: &Inner, violations: Vec<Violation>, simulated_ns: u64) -> Report {
    let acked_records = inner.history.acked_records();
    let unknown = |produce: &&Produce| produce.outcome == Outcome::Unknown;
    let story = violations.first().map(|first| story::tell(&inner.trace, first, |node_id| inner.node_of(node_id)));
    let mut fired = inner.fired.clone();
    if let Some(line) = inner.trace.unknown() {
        // This state is not declared, so a sweep fails and names the line.
        fired.insert(format!("an event that event.rs cannot parse ({line})"), 1);
    }

    Report {
        seed: plan.seed,
        nodes: plan.nodes,
        workloads: plan.workloads.names().map(str::to_owned).collect(),
        trace_hash: inner.trace.hash().to_string(),
        events: inner.trace.events().len() as u64,
        simulated_ns,
        fired,
        acked_records,
        unknown_produces: inner.history.produces().filter(unknown).count() as u64,
        read_records: inner.history.partitions.values().map(|history| history.seen.len() as u64).sum(),
        story: story.unwrap_or_default(),
        violations: violations.into_iter().map(Found::from).collect(),
    }
}

fn timeline(plan: &Plan, inner: &Inner, violations: &[Violation], end_ns: u64, recording: Recording) -> Timeline {
    let drawn = |violation: &Violation| timeline::Violation {
        check: violation.check.to_owned(),
        what: violation.what.clone(),
        at_ns: violation.at_ns.unwrap_or(end_ns),
        is_moment_known: violation.at_ns.is_some(),
    };
    let mut timeline = Timeline {
        title: format!("seed {}, {} nodes", plan.seed, plan.nodes),
        nodes: plan.nodes,
        end_ns,
        latency_ns_min: plan.network.latency_ms_min * 1_000_000,
        violations: violations.iter().map(drawn).collect(),
        ..Timeline::default()
    };
    timeline.fill(recording, inner.trace.events());
    timeline
}

async fn live(plan: &Plan, world: World) -> u64 {
    let mut site = Site::start(plan, &world, &[]);
    if site.run_faults_and_heal().await {
        site.finish().await;
    }
    site.end().await;
    now_ns()
}

/// One cluster and its clients.
pub struct Site {
    plan: Plan,
    world: World,
    pub clients: Clients,
    supervisor: Supervisor,
}

impl Site {
    /// `others` are further clients of this cluster, which faults may cut off.
    pub fn start(plan: &Plan, world: &World, others: &[NodeId]) -> Site {
        let time = TimeHandle::current();
        let began = (time.now_time() - time.elapsed()).duration_since(UNIX_EPOCH).expect("a world after 1970");
        world.lock().history.began_ms = began.as_millis() as i64;
        // Nodes of the last release do not report the time of their clocks.
        world.lock().history.clocks_mislead = has_two_versions(plan) && !plan.to_next_version;

        let mut supervisor = Supervisor::new(plan, world);
        let clients = Clients::start(plan, world);
        supervisor.clients.extend(clients.machines_with_faults().map(|machine| machine.id));
        supervisor.clients.extend(others);
        if plan.nodes > 1 {
            drop(seedlog_runtime::spawn(watch(world.clone())));
        } else {
            drop(seedlog_runtime::spawn(watch_the_log(world.clone())));
        }
        Site { plan: plan.clone(), world: world.clone(), clients, supervisor }
    }

    /// Runs the trouble, the heal, a time to settle and perhaps the last power loss. Returns whether every node serves
    /// at the end.
    pub async fn run_faults_and_heal(&mut self) -> bool {
        let Site { plan, world, supervisor, .. } = self;
        supervisor.trouble().await;

        let mut serves = !world.complained() && supervisor.heal(CONVERGE).await;
        if serves {
            for machine in supervisor.machines() {
                local::read_repaired(world, machine.number, machine.id);
            }
            supervisor.settle(Duration::from_millis(1_500)).await;
            if let Some(power_seed) = plan.last_power_seed {
                serves = supervisor.last_power_loss(power_seed, CONVERGE).await;
            }
        }
        if serves {
            supervisor.settle(Duration::from_millis(500)).await;
        }

        world.lock().stopping = true;
        if !serves && !world.complained() {
            let states = supervisor.states().join("; ");
            let what = format!("after heal not every node served and voted within {CONVERGE:?}: {states}");
            world.complain("liveness", what);
        }
        !world.complained()
    }

    /// Waits for the clients' last responses, and then reads everything.
    pub async fn finish(&mut self) {
        let Site { plan, world, clients, supervisor } = self;
        // From now on, no forgotten call changes the log.
        sim::set_late_calls(0.0);
        // After damaged messages, the leader backs off for longer than the deadlines of `settle` allow.
        sim::set_flipped_bits(0.0, messages::flip);

        let began = madsim::time::Instant::now();
        let stop = async {
            clients.wait_for_writers().await;
            clients.examine(last_writes::remove_restrictions(plan.clone(), world.clone())).await;
            if plan.to_next_version {
                clients.examine(upgrader::raise_at_last(Caller::new(plan, READER), world.clone())).await;
            }
        };
        if clock::timeout(CONVERGE, stop).await.is_err() {
            return world.complain("liveness", "after heal the clients did not get their last responses in time");
        }

        let left = CONVERGE.saturating_sub(began.elapsed());
        clients.run_steps_after_writers().await;

        let finish = async {
            // With lost messages, each step of `settle` could take long.
            NetSim::current().update_config(|net| net.packet_loss_rate = 0.0);
            settle(plan, world, clients).await;
            NetSim::current().update_config(|net| configure(&plan.network, net));
            clients.examine(reader::read_all(plan.clone(), world.clone())).await;
            copy_replicas(world, supervisor).await;
        };
        if clock::timeout(left, finish).await.is_err() {
            let stuck = world.lock().failed_reads.pop_first().map(|(_, what)| format!(": {what}")).unwrap_or_default();
            world.complain("liveness", format!("after heal the log could not be read to its end in time{stuck}"));
        }

        clients.run_final_checks().await;
        // The history of a mirror's destination lacks the mirrored topics.
        if plan.site == 0 && !world.complained() {
            wait_for_free_space(plan, world, supervisor).await;
        }
    }

    pub async fn end(self) {
        let Site { plan, world, clients, mut supervisor } = self;
        clients.cancel_readers();
        let restored = world.lock().restored_cluster.take();
        drop(restored);

        if plan.nodes > 1 && !world.complained() {
            check_gossip(&world).await;
            NetSim::current().update_config(|net| configure(&plan.network, net));
        }

        // A mirror is killed with requests in flight, so its destination may not be idle yet.
        if plan.site == 0 && !world.complained() {
            inspect(&plan, &world, &clients, &supervisor).await;
        }
        if !world.complained()
            && let Some(seed) = plan.last_rot_seed
        {
            check_bit_rot(&plan, &world, &clients, &mut supervisor, seed).await;
        }

        for machine in supervisor.machines() {
            count_disk_faults(&world, machine);
            // The checks continue until the other cluster of a mirror has ended, too.
            world.ended(machine.number);
            Handle::current().kill(machine.id);
        }
    }
}

/// Flips a bit on a node's disk. The node must then serve the right records, or refuse to serve.
async fn check_bit_rot(plan: &Plan, world: &World, clients: &Clients, supervisor: &mut Supervisor, seed: u64) {
    let (number, reaction) = supervisor.rot(seed, CONVERGE).await;
    match reaction {
        Rotten::Refuses => {}
        Rotten::Serves => {
            let reading =
                clock::timeout(CONVERGE, clients.examine(reader::read_damaged(plan.clone(), world.clone(), number)))
                    .await;
            if reading.is_err() && !supervisor.has_refused() {
                let what = "after a bit flipped, the log could neither be read nor was refused in time";
                world.complain("liveness", what);
            }
        }
        Rotten::Neither => {
            world.complain("liveness", "after a bit flipped, the node neither serves nor refuses to start");
        }
    }
}

fn count_disk_faults(world: &World, machine: &Machine) {
    for (name, times) in machine.disk.fired() {
        // The supervisor counts these two itself.
        if !matches!(name, "process_crash" | "power_loss") {
            *world.lock().fired.entry(disk_fault(name).to_owned()).or_default() += times;
        }
    }
}

/// Checks what one of the nodes reports about itself, and its files.
async fn inspect(plan: &Plan, world: &World, clients: &Clients, supervisor: &Supervisor) {
    let chosen = plan.seed / 7 % u64::from(plan.nodes);
    let machine = supervisor.machines().nth(chosen as usize).expect("it is one of them");
    let number = machine.number;
    if clock::timeout(CONVERGE, clients.examine(inspector::inspect(plan.clone(), world.clone(), number))).await.is_err()
    {
        return world.complain("liveness", format!("node {number} did not report its status in time"));
    }

    let Some(agent) = world.agent(number) else { return };
    let expected = world.lock().model.record_counts();
    if let Err(what) = checks::files::check(&machine.disk, Path::new("/data"), agent.identity(), expected) {
        world.complain("recovery", format!("the files of node {number} are wrong: {what}"));
    }
}

/// Checks gossip while no fault is left and single messages are lost.
async fn check_gossip(world: &World) {
    const POLL_EVERY: Duration = Duration::from_millis(50);
    let number = |node_id: u64| {
        let agents = world.agents();
        let found = agents.iter().find(|(_, agent)| agent.identity().node_id == node_id).map(|(number, _)| *number);
        found.unwrap_or_default()
    };

    let all_seen = async {
        while gossip::blind(&gossip_views(world)).is_some() {
            madsim::time::sleep(POLL_EVERY).await;
        }
    };
    if clock::timeout(Duration::from_millis(gossip::SEEN_MAX_MS), all_seen).await.is_err()
        && let Some((observer, missing)) = gossip::blind(&gossip_views(world))
    {
        let observer = number(observer);
        let missing = number(missing);
        return world.complain("gossip", format!("long after heal, node {observer} does not see node {missing}"));
    }

    NetSim::current().update_config(|net| net.packet_loss_rate = gossip::STEADY_LOSS);
    let until = now_ns() + gossip::STEADY_MS * 1_000_000;
    while now_ns() < until {
        if let Some((observer, missing)) = gossip::blind(&gossip_views(world)) {
            let observer = number(observer);
            let missing = number(missing);
            return world.complain("gossip", format!("node {observer} declares node {missing} dead, although it runs"));
        }
        madsim::time::sleep(POLL_EVERY).await;
    }
}

/// The members that each running node considers alive.
fn gossip_views(world: &World) -> Views {
    let mut views = Views::new();
    for (_, agent) in world.agents() {
        let Some(gossip) = agent.gossip() else { continue };
        let members = gossip.members().borrow().clone();
        let alive = members.alive().iter().map(|member| member.node_id).collect();
        views.insert(agent.identity().node_id, alive);
    }
    views
}

/// Waits until no disk has more segments than the check `space` allows.
async fn wait_for_free_space(plan: &Plan, world: &World, supervisor: &Supervisor) {
    let live_bytes = world.lock().model.live_bytes();
    let reconfigured = plan.faults.iter().filter_map(|planned| match planned.fault {
        Fault::Reconfigure { segment_bytes_max, .. } => Some(segment_bytes_max),
        _ => None,
    });
    let segment_bytes_max = reconfigured.fold(plan.config.segment_bytes_max, u64::max);

    let began = now_ns();
    for machine in supervisor.machines() {
        while let Err(what) = space::check(&store_lengths(machine), live_bytes, segment_bytes_max) {
            // The leader may relocate nothing more, and reports this to the operator.
            let held_back = world.leader().and_then(|(_, leader)| leader.broker().status().held_back());
            if plan.limits.extents > 0
                && held_back.is_some_and(|it| it.obstacle == seedlog_broker::CleanerObstacle::Extents)
            {
                return;
            }
            if now_ns() - began > CONVERGE.as_nanos() as u64 {
                return world.complain("space", format!("long after heal, node {} {what}", machine.number));
            }
            madsim::time::sleep(10 * POLL_EVERY).await;
        }
    }
}

fn store_lengths(machine: &Machine) -> Vec<u64> {
    let paths = machine.disk.paths();
    let stores = paths.iter().filter(|path| path.extension().is_some_and(|extension| extension == "store"));
    let contents = stores.filter_map(|path| machine.disk.cached_bytes(path));
    contents.map(|bytes| bytes.len() as u64).collect()
}

/// Reads each node's log from its own disk, once the node has caught up.
async fn copy_replicas(world: &World, supervisor: &Supervisor) {
    for machine in supervisor.machines() {
        let number = machine.number;
        let node = Handle::current().get_node(machine.id);
        let (Some(node), Some(agent)) = (node, world.agent(number)) else {
            return world.complain("liveness", format!("node {number} is down although no fault is left"));
        };

        // Runs on the node's machine, whose disk takes the time.
        let there = world.clone();
        let copied = node.spawn_boxed(async move {
            let copies = there.living().into_iter().map(|place| copy_replica(&there, number, &agent, place));
            try_join_all(copies).await?;

            let topics = agent.node().monitor().topics();
            let list = topics.iter().map(|topic| (topic.name.to_string(), topic.id, topic.partitions.len()));
            there.lock().history.lists.push((format!("node {number}"), list.collect()));
            Ok::<_, String>(())
        });
        if let Err(error) = copied.await.expect("a node that was not killed") {
            return world.complain("one truth", format!("node {number} cannot read its own log: {error}"));
        }
    }
}

async fn copy_replica(world: &World, number: u32, agent: &Agent, place: Place) -> Result<(), String> {
    let partition = loop {
        match partition(agent, place) {
            Some(partition) => break partition,
            None => madsim::time::sleep(POLL_EVERY).await,
        }
    };
    let (_, end) = world.lock().history[place].last_range;
    if let Some(last) = end.checked_sub(1) {
        partition.wait_for(last).await;
    }

    let (first_offset, next_offset) = partition.range();
    let mut records: Vec<Copied> = Vec::new();
    while first_offset + (records.len() as u64) < next_offset {
        let from = first_offset + records.len() as u64;
        let read =
            partition.read(from, 256, 1 << 20).await.map_err(|error| format!("offset {from} of {place}: {error}"))?;
        for record in seedlog_log::values(&read.batches, from) {
            records.push(Copied::new(record));
        }
    }

    world.lock().history[place].replicas.push(Replica { owner: format!("node {number}"), first_offset, records });
    Ok(())
}

/// Observes the nodes until the run ends.
async fn watch(world: World) {
    loop {
        madsim::time::sleep(POLL_EVERY).await;
        world.observe();
    }
}

/// The same for a single node.
async fn watch_the_log(world: World) {
    loop {
        madsim::time::sleep(POLL_EVERY).await;
        world.observe_log();
    }
}

/// While no other client produces, a single record must be acknowledged, and it must wake every tail.
async fn settle(plan: &Plan, world: &World, clients: &Clients) {
    clients.examine(last_writes::produce_elsewhere(plan.clone(), world.clone())).await;
    madsim::time::sleep(SILENCE).await;

    let LoneWrite { call, has_woken_reader } =
        clients.examine(last_writes::produce_alone(plan.clone(), world.clone())).await;
    let Produce { called_ns, outcome, .. } = call;
    let Outcome::Acked { at_ns, .. } = outcome else {
        return world.complain("liveness", format!("after heal, a single record was not acknowledged: {outcome:?}"));
    };
    let latency_ns = at_ns - called_ns;
    if latency_ns > SILENCE.as_nanos() as u64 {
        world.complain("liveness", format!("after heal, a single record was acknowledged only after {latency_ns} ns"));
    }
    if !has_woken_reader {
        world.complain("liveness", "the next record did not end a wait at the end of the log");
    }

    madsim::time::sleep(2 * SILENCE).await;
    if let Some(what) = find_stuck_tail(world) {
        world.complain("liveness", format!("a tail was not woken: {what}"));
    }
}

/// Describes a tail that is idle although its partition has more records.
fn find_stuck_tail(world: &World) -> Option<String> {
    let Inner { tails, history, .. } = &*world.lock();
    for (&(consumer, place), &(next, last_record_ns)) in tails {
        let is_idle = now_ns() - last_record_ns > SILENCE.as_nanos() as u64;
        let end = history[place].acked_next_offset();
        if is_idle && next < end && history.is_living(place) {
            return Some(format!("consumer {consumer} waits for offset {next}, although {place} ends at {end}"));
        }
    }
    None
}

/// Translates a name that the disk counts into the name in the plan.
fn disk_fault(name: &str) -> &str {
    match name {
        "short_write" => "short_writes",
        other => other,
    }
}
