//! Runs one plan: trouble (clients work while faults happen), heal (all faults end), a time to settle, perhaps one more power
//! loss; then the whole log is read and checked.

use crate::access;
use crate::checks::gossip::{self, Nonces, Views};
use crate::checks::{self, space};
use crate::histories::Place;
use crate::history::{Copied, Outcome, Produce, Replica, Violation};
use crate::links::configure;
use crate::mirrored;
use crate::plan::{Buggified, Fault, Plan};
use crate::story::{self, Section};
use crate::supervisor::{Rotten, Supervisor};
use crate::timeline::{self, Recording, Timeline};
use crate::trace::Trace;
use crate::workload::restored::RestoredCluster;
use crate::world::{Inner, World, now_ns, partition};
use crate::{messages, versions, workload};
use futures_util::future::try_join_all;
use madsim::net::NetSim;
use madsim::runtime::{Handle, Runtime};
use madsim::task::NodeId;
use madsim::time::TimeHandle;
use seedlog_agent::Agent;
use seedlog_runtime::clock;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

/// After heal, every node must serve within this simulated time.
pub const CONVERGE: Duration = Duration::from_secs(20);

/// How often the nodes are observed. They are also observed before each crash.
const POLL_EVERY: Duration = Duration::from_millis(10);

/// The result of a run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub seed: u64,
    pub nodes: u32,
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
    seedlog_runtime::sim::set_seed(plan.seed);
    seedlog_runtime::sim::set_udp_duplication(f64::from(plan.network.doubled_per_mille) / 1_000.0);
    seedlog_runtime::sim::set_late_calls(f64::from(plan.network.calls_late_per_mille) / 1_000.0);
    let flipped = f64::from(plan.network.bits_flipped_per_mille) / 1_000.0;
    seedlog_runtime::sim::set_flipped_bits(flipped, messages::flip);
    seedlog_runtime::sim::set_node_message_bytes_max(plan.network.message_bytes_max);
    let doubled = f64::from(plan.network.calls_doubled_per_mille) / 1_000.0;
    seedlog_runtime::sim::set_doubled_calls(doubled, messages::copy);
    for Buggified { point, per_mille } in &plan.buggify {
        seedlog_runtime::sim::set_buggify(point, f64::from(*per_mille) / 1_000.0);
    }
    let mut config = madsim::Config::default();
    configure(&plan.network, &mut config.net);
    let runtime = Runtime::with_seed_and_config(plan.seed, config);
    let there = plan
        .mirror
        .as_ref()
        .map(|mirroring| World::new(Trace::new(options.echo).named("destination: "), &mirroring.destination));
    let world = World::new(Trace::new(options.echo), plan);
    world.lock().expected = plan.expect.iter().cloned().collect();
    see_nonces(&world);
    seedlog_runtime::sim::set_identities(access::identity);
    world.lock().to_next_version = plan.to_next_version;
    if !plan.previous_version.is_empty() || plan.faults.iter().any(|it| matches!(it.fault, Fault::Upgrade { .. })) {
        versions::distinguish(&world);
    }
    if options.record {
        // Only for the first cluster.
        world.lock().recording = Some(Recording::default());
        messages::observe(&world);
    }
    if options.canary {
        world.lock().trace.event(0, format!("process {}", std::process::id()));
    }
    let simulated_ns = match (&plan.mirror, &there) {
        (Some(mirroring), Some(there)) => {
            runtime.block_on(mirrored::live(plan, mirroring, world.clone(), there.clone()))
        }
        _ => runtime.block_on(live(plan, world.clone())),
    };
    let rare = seedlog_runtime::sim::calls_fired().into_iter().chain(seedlog_runtime::sim::buggify_fired());
    for (what, times) in rare {
        world.lock().count_in_the_end(what, times);
    }
    let (mut report, timeline) = outcome(plan, simulated_ns, &world);
    if let (Some(mirroring), Some(there)) = (&plan.mirror, there) {
        mirrored::add(&mut report, &mirroring.destination, &there);
    }
    (report, timeline)
}

/// Checks the nonces of gossip, with a mirror those of both clusters.
fn see_nonces(world: &World) {
    let nonces = RefCell::new(Nonces::default());
    let world = world.clone();
    seedlog_runtime::sim::observe_datagrams(move |datagram| {
        if seedlog_agent::nonce_of(datagram.bytes).is_some_and(|nonce| nonces.borrow_mut().repeats(nonce)) {
            world.complain("gossip", format!("a datagram to {} has the nonce of an earlier one", datagram.to));
        }
    });
}

/// Checks one cluster's history and builds its report.
pub fn outcome(plan: &Plan, simulated_ns: u64, world: &World) -> (Report, Option<Timeline>) {
    world.lock().add_trimmed_records();
    let mut violations = checks::check(&mut world.lock().history);
    if let (Some(next), true) = (world.lock().expected.front(), violations.is_empty()) {
        let what = format!(
            "{next:?} did not happen, which is the next of the {} events that the scenario expects",
            plan.expect.len()
        );
        violations.push(Violation { check: "situation", what, at_ns: None });
    }
    let mut inner = world.lock();
    let timeline = inner.recording.take().map(|recording| timeline(plan, &inner, &violations, simulated_ns, recording));
    (report(plan, &inner, violations, simulated_ns), timeline)
}

fn report(plan: &Plan, inner: &Inner, violations: Vec<Violation>, simulated_ns: u64) -> Report {
    let acked_records = inner.history.acked_records();
    let unknown = |produce: &&crate::history::Produce| produce.outcome == Outcome::Unknown;
    let story = violations.first().map(|first| story::tell(&inner.trace, first, |node_id| inner.node_of(node_id)));
    let mut fired = inner.fired.clone();
    if let Some(line) = inner.trace.unknown() {
        // This state is not declared, so a sweep fails and names the line.
        fired.insert(format!("an event that event.rs cannot parse ({line})"), 1);
    }
    Report {
        seed: plan.seed,
        nodes: plan.nodes,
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
    if site.come_through().await {
        site.finish().await;
    }
    site.end().await;
    now_ns()
}

/// One cluster and its clients.
pub struct Site {
    plan: Plan,
    world: World,
    clients: workload::Clients,
    supervisor: Supervisor,
    working: workload::Working,
    /// Runs from [`Site::finish`] on, if the plan has backups.
    pub restored: Option<RestoredCluster>,
}

impl Site {
    /// `others` are further clients of this cluster, which faults may cut off.
    pub fn start(plan: &Plan, world: &World, others: &[NodeId]) -> Site {
        let clients = workload::Clients::build(plan);
        let time = TimeHandle::current();
        let began = (time.now_time() - time.elapsed()).duration_since(UNIX_EPOCH).expect("a world after 1970");
        {
            let history = &mut world.lock().history;
            history.began_ms = began.as_millis() as i64;
            // Nodes of the last release do not tell the time of their clocks.
            let has_upgrades = plan.faults.iter().any(|it| matches!(it.fault, Fault::Upgrade { .. }));
            history.clocks_mislead = (!plan.previous_version.is_empty() || has_upgrades) && !plan.to_next_version;
        }
        let supervisor = Supervisor::new(plan, world, [&clients.ids(), others].concat());
        let policies = supervisor.machines().filter_map(|machine| machine.policy.clone()).collect();
        let working = clients.start(plan, world, policies);
        if plan.nodes > 1 {
            drop(madsim::task::spawn(watch(world.clone())));
        } else {
            drop(madsim::task::spawn(watch_the_log(world.clone())));
        }
        Site { plan: plan.clone(), world: world.clone(), clients, supervisor, working, restored: None }
    }

    /// Runs the trouble, the heal, a time to settle and perhaps the last power loss. Returns whether every node serves at the
    /// end.
    pub async fn come_through(&mut self) -> bool {
        let Site { plan, world, supervisor, .. } = self;
        supervisor.trouble().await;

        let mut serves = !world.complained() && supervisor.heal(CONVERGE).await;
        if serves {
            supervisor.machines().for_each(|machine| workload::read_repaired(world, machine.number, machine.id));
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

    /// Waits for the clients' last answers, and then reads everything.
    pub async fn finish(&mut self) {
        let Site { plan, world, clients, supervisor, working, restored } = self;
        // From now on, no forgotten call changes the log.
        seedlog_runtime::sim::set_late_calls(0.0);
        let began = madsim::time::Instant::now();
        let stop = async {
            working.produced().await;
            clients.free_the_log(plan, world).await;
            clients.raise_the_level(plan, world).await;
        };
        if clock::timeout(CONVERGE, stop).await.is_err() {
            return world.complain("liveness", "after heal the clients did not get their last answers in time");
        }
        let left = CONVERGE.saturating_sub(began.elapsed());
        match clock::timeout(CONVERGE, clients.restore_cluster(plan, world)).await {
            Ok(cluster) => *restored = cluster,
            Err(_) => return world.complain("backup", "a cluster from the backup did not serve in time"),
        }
        let finish = async {
            // With lost messages, each step of `settle` could take long.
            NetSim::current().update_config(|net| net.packet_loss_rate = 0.0);
            settle(plan, world, clients).await;
            NetSim::current().update_config(|net| configure(&plan.network, net));
            clients.read_all(plan, world).await;
            copy_replicas(world, supervisor).await;
            clients.restore_backup(plan, world).await;
        };
        if clock::timeout(left, finish).await.is_err() {
            let stuck = world.lock().failed_reads.pop_first().map(|(_, what)| format!(": {what}")).unwrap_or_default();
            world.complain("liveness", format!("after heal the log could not be read to its end in time{stuck}"));
        }
        clients.group_catches_up(plan, world, CONVERGE).await;
        // The history of a mirror's destination lacks the mirrored topics.
        if plan.site == 0 && !world.complained() {
            free_the_space(plan, world, supervisor).await;
        }
    }

    pub async fn end(self) {
        let Site { plan, world, clients, mut supervisor, working, restored } = self;
        working.end();
        drop(restored);
        if plan.nodes > 1 && !world.complained() {
            see_each_other(&world).await;
            NetSim::current().update_config(|net| configure(&plan.network, net));
        }
        // A mirror is killed with requests in flight, so its destination may not be idle yet.
        if plan.site == 0 && !world.complained() {
            inspect(&plan, &world, &clients, &supervisor).await;
        }
        if let (false, Some(seed)) = (world.complained(), plan.last_rot_seed) {
            match supervisor.rot(seed, CONVERGE).await {
                (_, Rotten::Refuses) => {}
                (rotten, Rotten::Serves) => {
                    let reading = clock::timeout(CONVERGE, clients.read_damaged(&plan, &world, rotten)).await;
                    if reading.is_err() && !supervisor.has_refused() {
                        world.complain(
                            "liveness",
                            "after a bit flipped, the log could neither be read nor was refused in time",
                        );
                    }
                }
                (_, Rotten::Neither) => {
                    world.complain("liveness", "after a bit flipped, the node neither serves nor refuses to start");
                }
            }
        }
        for machine in supervisor.machines() {
            for (name, times) in machine.disk.fired() {
                // The supervisor counts these two itself.
                if !matches!(name, "process_crash" | "power_loss") {
                    *world.lock().fired.entry(disk_fault(name).to_owned()).or_default() += times;
                }
            }
            Handle::current().kill(machine.id);
        }
    }
}

/// Checks what one of the nodes reports about itself, and its files.
async fn inspect(plan: &Plan, world: &World, clients: &workload::Clients, supervisor: &Supervisor) {
    let machine =
        supervisor.machines().nth((plan.seed / 7 % u64::from(plan.nodes)) as usize).expect("it is one of them");
    let number = machine.number;
    if clock::timeout(CONVERGE, clients.inspect(plan, world, number)).await.is_err() {
        return world.complain("liveness", format!("node {number} did not report its status in time"));
    }

    let Some(agent) = world.agent(number) else { return };
    let expected = world.lock().model.record_counts();
    if let Err(what) = checks::files::check(&machine.disk, Path::new("/data"), agent.identity(), expected) {
        world.complain("recovery", format!("the files of node {number} are wrong: {what}"));
    }
}

/// Checks gossip while no fault is left and single messages are lost.
async fn see_each_other(world: &World) {
    const POLL_EVERY: Duration = Duration::from_millis(50);
    let views = || -> Views {
        let agents = world.agents();
        let seen = agents.iter().filter_map(|(_, agent)| {
            let members = agent.gossip()?.members().borrow().clone();
            Some((agent.identity().node_id, members.alive().iter().map(|member| member.node_id).collect()))
        });
        seen.collect()
    };
    let number = |node_id: u64| {
        let agents = world.agents();
        let found = agents.iter().find(|(_, agent)| agent.identity().node_id == node_id).map(|(number, _)| *number);
        found.unwrap_or_default()
    };
    let all_seen = async {
        while gossip::blind(&views()).is_some() {
            madsim::time::sleep(POLL_EVERY).await;
        }
    };
    if clock::timeout(Duration::from_millis(gossip::SEEN_MAX_MS), all_seen).await.is_err()
        && let Some((observer, missing)) = gossip::blind(&views())
    {
        let observer = number(observer);
        let missing = number(missing);
        return world.complain("gossip", format!("long after heal, node {observer} does not see node {missing}"));
    }
    NetSim::current().update_config(|net| net.packet_loss_rate = gossip::STEADY_LOSS);
    let until = now_ns() + gossip::STEADY_MS * 1_000_000;
    while now_ns() < until {
        if let Some((observer, missing)) = gossip::blind(&views()) {
            let observer = number(observer);
            let missing = number(missing);
            return world.complain("gossip", format!("node {observer} declares node {missing} dead, although it runs"));
        }
        madsim::time::sleep(POLL_EVERY).await;
    }
}

/// Waits until no disk has more segments than the check `space` allows.
async fn free_the_space(plan: &Plan, world: &World, supervisor: &Supervisor) {
    let live_bytes = world.living().iter().map(|place| space::live_bytes(&world.lock().history[*place])).sum();
    let reconfigured = plan.faults.iter().filter_map(|planned| match planned.fault {
        Fault::Reconfigure { segment_bytes_max, .. } => Some(segment_bytes_max),
        _ => None,
    });
    let segment_bytes_max = reconfigured.fold(plan.config.segment_bytes_max, u64::max);
    let began = now_ns();
    for machine in supervisor.machines() {
        let lengths = || {
            let stores =
                machine.disk.paths().into_iter().filter(|path| path.extension().is_some_and(|it| it == "store"));
            stores.filter_map(|path| Some(machine.disk.cached_bytes(&path)?.len() as u64)).collect::<Vec<_>>()
        };
        while let Err(what) = space::check(&lengths(), live_bytes, segment_bytes_max) {
            // The leader may relocate nothing more, and reports this to the operator.
            let held_back = world.leader().and_then(|(_, leader)| leader.node().monitor().held_back());
            if plan.limits.extents > 0 && held_back.is_some_and(|it| it.obstacle == seedlog_raft::Obstacle::Extents) {
                return;
            }
            if now_ns() - began > CONVERGE.as_nanos() as u64 {
                return world.complain("space", format!("long after heal, node {} {what}", machine.number));
            }
            madsim::time::sleep(10 * POLL_EVERY).await;
        }
    }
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
        let copied = node.spawn(async move {
            try_join_all(there.living().into_iter().map(|place| copy_replica(&there, number, &agent, place))).await?;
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
        for record in seedlog_log::values(&read, from) {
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
async fn settle(plan: &Plan, world: &World, clients: &workload::Clients) {
    const SILENCE: Duration = Duration::from_secs(1);
    clients.produce_elsewhere(plan, world).await;
    madsim::time::sleep(SILENCE).await;
    let (alone, woken) = clients.produce_alone(plan, world).await;
    let Produce { called_ns, outcome, .. } = alone;
    let Outcome::Acked { at_ns, .. } = outcome else {
        return world.complain("liveness", format!("after heal, a single record was not acknowledged: {outcome:?}"));
    };
    if at_ns - called_ns > SILENCE.as_nanos() as u64 {
        world.complain(
            "liveness",
            format!("after heal, a single record was acknowledged only after {} ns", at_ns - called_ns),
        );
    }
    if !woken {
        world.complain("liveness", "the next record did not end a wait at the end of the log");
    }
    madsim::time::sleep(2 * SILENCE).await;
    let asleep = {
        let Inner { tails, history, .. } = &*world.lock();
        tails.iter().find_map(|((consumer, place), (next, last_ns))| {
            let idle = now_ns() - last_ns > SILENCE.as_nanos() as u64;
            let end = history[*place].acked_next_offset();
            (idle && *next < end && history.is_living(*place))
                .then(|| format!("consumer {consumer} waits for offset {next}, although {place} ends at {end}"))
        })
    };
    if let Some(what) = asleep {
        world.complain("liveness", format!("a tail was not woken: {what}"));
    }
}

/// Translates a name that the disk counts into the name in the plan.
fn disk_fault(name: &str) -> &str {
    match name {
        "short_write" => "short_writes",
        other => other,
    }
}
