//! One run: a new cluster, the clients, the faults, and then the checks.

use super::node::NODES;
use super::supervisor::Supervisor;
use super::{RunPaths, network};
use crate::checks;
use crate::client::{last_writes, reader};
use crate::history::Violation;
use crate::plan::Plan;
use crate::story;
use crate::trace::Trace;
use crate::workload::Clients;
use crate::world::World;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use tokio::runtime::Builder;

/// How long the cluster may need to recover when all faults have ended, and for the last reads.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

pub struct RunOutcome {
    acked_records: u64,
    read_records: usize,
    fired: BTreeMap<String, u64>,
    pub violations: Vec<Violation>,
}

impl fmt::Display for RunOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<String> = self.fired.iter().map(|(what, times)| format!("{what} {times}")).collect();
        let verdict = if self.violations.is_empty() { "passed" } else { "FAILED" };
        let RunOutcome { acked_records, read_records, .. } = self;
        write!(f, "{verdict}; {acked_records} records acknowledged, {read_records} read; {}", counts.join(", "))
    }
}

pub fn run(plan: &Plan, paths: &RunPaths) -> RunOutcome {
    network::in_a_network(|| {
        // The clients share one thread, as in the simulation.
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let _in_the_runtime = runtime.enter();
        let world = World::of_processes(Trace::new(false), plan);
        let mut supervisor = Supervisor::start(plan, paths, &world, runtime.handle().clone());
        if supervisor.wait_until_all_vote(RECOVERY_TIMEOUT) {
            let mut clients = Clients::start(plan, &world);
            supervisor.run_faults(plan);
            let votes = supervisor.heal(RECOVERY_TIMEOUT);
            world.lock().stopping = true;
            if votes {
                let finish = async {
                    clients.wait_for_writers().await;
                    read_log_and_copies(plan, &world, &clients).await;
                };
                if runtime.block_on(async { tokio::time::timeout(RECOVERY_TIMEOUT, finish).await }).is_err() {
                    world.fail("liveness", format!("the log could not be read to its end within {RECOVERY_TIMEOUT:?}"));
                }
            } else {
                world.fail("liveness", format!("{RECOVERY_TIMEOUT:?} after the last fault, not every node votes"));
            }
            clients.cancel_readers();
        } else {
            world.fail("liveness", format!("the nodes did not form a cluster within {RECOVERY_TIMEOUT:?}"));
        }
        supervisor.kill_all();
        runtime.shutdown_background();
        check_history(&world)
    })
}

/// Reads the log, and the copy that each node has.
async fn read_log_and_copies(plan: &Plan, world: &World, clients: &Clients) {
    clients.examine(last_writes::remove_restrictions(plan.clone(), world.clone())).await;
    let mut woken = false;
    // A busy machine may delay the record for longer than the reader waits.
    for _ in 0..5 {
        woken =
            woken || clients.examine(last_writes::produce_alone(plan.clone(), world.clone())).await.has_woken_reader;
    }
    if !woken {
        world.fail("liveness", "the next record did not end a wait at the end of the log");
    }
    clients.examine(reader::read_all(plan.clone(), world.clone())).await;
    for node in 1..=NODES {
        reader::read_copy(plan, world, node).await;
    }
}

fn check_history(world: &World) -> RunOutcome {
    let violations = checks::check(&mut world.lock().history);
    let inner = world.lock();
    if let Some(first) = violations.first() {
        for story::Section { title, lines } in story::explain(&inner.trace, first, |_| None) {
            eprintln!("{title}:\n  {}", lines.join("\n  "));
        }
    }
    RunOutcome {
        acked_records: inner.history.acked_records(),
        read_records: inner
            .history
            .partitions
            .values()
            .map(|history| history.consumed.len() + history.reads.len())
            .sum(),
        fired: inner.fired.clone(),
        violations,
    }
}
