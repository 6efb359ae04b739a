//! Runs one plan in the simulator and returns its report.
//!
//! A run has four phases. During *trouble*, clients work while faults happen. *Heal* ends all faults. The cluster then
//! gets time to *settle*, and may lose power once more. Finally, the whole log is read and checked, the clients die,
//! and a node is inspected.
//!
//! - `site.rs`: takes one cluster through these phases.
//! - `majority.rs`: demands progress before heal, while a minority of the nodes stays faulty.
//! - `final_checks.rs`: the checks of the healed cluster.
//! - `departure.rs`: kills all clients, and demands that the cluster lets go of what they held.
//! - `replicas.rs`: reads each node's own copy of the log.
//! - `panics.rs`: reports a panic like a failed check.
//! - `report.rs`: checks the histories, and builds the report and the timeline.

mod departure;
mod final_checks;
mod majority;
mod panics;
mod replicas;
mod report;
mod site;

pub(crate) use panics::panic_check_name;
pub(crate) use report::conclude;
pub use report::{Report, ReportedViolation};
pub use site::Site;

use crate::checks::gossip::Nonces;
use crate::history::Violation;
use crate::links::configure;
use crate::plan::{BuggifySetting, Fault, Plan};
use crate::timeline::{Recording, Timeline};
use crate::trace::Trace;
use crate::world::{World, now_ns};
use crate::{access, incident, messages, mirror, rollback, side_cluster, versions};
use madsim::runtime::Runtime;
use report::check_and_report;
use seedlog_runtime::sim;
use std::cell::RefCell;
use std::time::Duration;

/// How often the nodes are observed. They are also observed before each crash.
const POLL_EVERY: Duration = Duration::from_millis(10);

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

/// Runs a plan. Only the first run of a process is repeatable, because counters in libraries survive a run.
pub fn run(plan: &Plan, options: Options) -> (Report, Option<Timeline>) {
    let plan = plan.clone();
    side_cluster::on_new_thread(move || run_on_this_thread(&plan, options))
}

fn run_on_this_thread(plan: &Plan, options: Options) -> (Report, Option<Timeline>) {
    // The runtime seeds `HashMap` and `tokio::select!`, but only if this thread has not created a `HashMap` yet.
    let mut config = madsim::Config::default();
    configure(&plan.network, &mut config.net);
    let runtime = Runtime::with_seed_and_config(plan.seed, config);
    configure_simulator(plan);

    let destination_world = plan.mirror.as_ref().map(|mirroring| {
        let trace = Trace::new(options.echo).named("destination: ");
        World::new(trace, &mirroring.destination)
    });
    let world = create_world(plan, options);
    damage_messages(plan, destination_world.iter().chain([&world]).cloned().collect());

    let simulated = panics::catch(|| match (&plan.mirror, &destination_world) {
        (Some(mirroring), Some(destination_world)) => {
            runtime.block_on(mirror::run(plan, mirroring, world.clone(), destination_world.clone()))
        }
        _ => runtime.block_on(simulate(plan, world.clone())),
    });
    let simulated_ns = match simulated {
        Ok(simulated_ns) => simulated_ns,
        Err(panic) => {
            let result = report_panic(plan, &world, panic);
            // The destructors of the interrupted nodes could panic again.
            std::mem::forget((runtime, world, destination_world));
            return result;
        }
    };

    // The side clusters have their own faults.
    sim::set_flipped_bits(0.0, messages::flip_bit);

    let rare = sim::calls_fired().into_iter().chain(sim::buggify_fired());
    for (what, times) in rare {
        world.lock().add_count(what, times);
    }
    let (mut report, mut timeline) = check_and_report(plan, simulated_ns, &world);
    if let (Some(mirroring), Some(destination_world)) = (&plan.mirror, destination_world) {
        let (destination, _) = check_and_report(&mirroring.destination, 0, &destination_world);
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

/// The history is incomplete, so it is not checked.
fn report_panic(plan: &Plan, world: &World, panic: Violation) -> (Report, Option<Timeline>) {
    let end_ns = world.lock().trace.events().last().map_or(0, |event| event.at_ns);
    let mut violations = world.lock().history.violations.clone();
    violations.push(Violation { at_ns: Some(end_ns), ..panic });
    conclude(plan, end_ns, world, violations)
}

/// Sets the seed, and the faults that happen at random during the whole run.
fn configure_simulator(plan: &Plan) {
    let probability = |per_mille: u32| f64::from(per_mille) / 1_000.0;
    let network = &plan.network;

    sim::set_seed(plan.seed);
    sim::set_udp_duplication(probability(network.doubled_per_mille));
    sim::set_late_calls(probability(network.calls_late_per_mille));
    sim::set_node_message_bytes_max(network.message_bytes_max);
    sim::set_doubled_calls(probability(network.calls_doubled_per_mille), messages::duplicate);
    for BuggifySetting { point, per_mille } in &plan.buggify {
        sim::set_buggify(point, probability(*per_mille));
    }
}

/// Flips bits in messages, and notes how long each flip may delay a node. A message does not say to which cluster it
/// belongs, so this applies to all `worlds`.
fn damage_messages(plan: &Plan, worlds: Vec<World>) {
    let destination_heartbeat_ms = plan.mirror.as_ref().map_or(0, |it| it.destination.config.heartbeat_ms);
    let heartbeat_ns = plan.config.heartbeat_ms.max(destination_heartbeat_ms) * 1_000_000;
    sim::set_flipped_bits(f64::from(plan.network.bits_flipped_per_mille) / 1_000.0, move |message, selected| {
        let is_damaged = messages::flip_bit(message, selected);
        if is_damaged {
            let end_ns = now_ns() + messages::backoff_heartbeats_max(message) * heartbeat_ns;
            for world in &worlds {
                let mut state = world.lock();
                state.backoff_end_ns = state.backoff_end_ns.max(end_ns);
            }
        }
        is_damaged
    });
}

/// Creates the world of the first cluster, and installs its observers.
fn create_world(plan: &Plan, options: Options) -> World {
    let world = World::new(Trace::new(options.echo), plan);
    world.lock().expected = plan.expect.iter().cloned().collect();
    check_nonces(&world);
    sim::set_identities(access::identity);

    world.lock().to_next_version = plan.to_next_version;
    if has_two_versions(plan) {
        versions::install(&world);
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
            world.fail("gossip", format!("a datagram to {} has the nonce of an earlier one", datagram.to));
        }
    });
}

/// Simulates a plan without a mirror. Returns the simulated time at its end, in nanoseconds.
async fn simulate(plan: &Plan, world: World) -> u64 {
    let mut site = Site::start(plan, &world, &[]);
    if site.run_faults_and_heal().await {
        site.finish().await;
    }
    site.end().await;
    now_ns()
}
