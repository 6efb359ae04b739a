//! While a minority of the nodes stays faulty, the majority must serve every workload and keep its disks small. The
//! deadlines of the model apply meanwhile, too.

use super::final_checks::check_space;
use crate::plan::Plan;
use crate::supervisor::Supervisor;
use crate::workload::registered;
use crate::world::{World, now_ns};
use std::time::Duration;

/// Most clients choose their nodes at random, and wait four seconds for a faulty one.
const PROGRESS_WITHIN: Duration = Duration::from_secs(90);
const POLL_EVERY: Duration = Duration::from_millis(100);

/// Lets the clients work for `settle`, and then until each kind of work has succeeded once more.
pub(super) async fn demand_progress(
    plan: &Plan,
    world: &World,
    supervisor: &mut Supervisor,
    majority: &[u32],
    settle: Duration,
) {
    supervisor.run_for(settle).await;
    let count = |counter: &str| world.lock().fired.get(counter).copied();
    let counters = registered().flat_map(|workload| (workload.progress)(plan));
    let counts_before: Vec<_> = counters.map(|counter| (counter, count(counter))).collect();
    let mut crowded_nodes = majority.to_vec();

    let deadline_ns = now_ns() + PROGRESS_WITHIN.as_nanos() as u64;
    while !world.has_failed() {
        let stuck = counts_before.iter().filter(|(counter, before)| count(counter) == *before);
        let mut missing: Vec<String> = stuck.map(|(counter, _)| format!("there was no {counter}")).collect();
        crowded_nodes.retain(|number| {
            let machine = supervisor.machines().find(|machine| machine.number == *number);
            let excess = machine.and_then(|machine| check_space(plan, world, machine).err());
            missing.extend(excess.clone());
            excess.is_some()
        });

        if missing.is_empty() {
            if !counts_before.is_empty() {
                world.count("majority_served_alone");
            }
            return;
        }
        if now_ns() > deadline_ns {
            let what =
                format!("the nodes {majority:?} were healthy for {PROGRESS_WITHIN:?}, but {}", missing.join("; "));
            return world.fail("liveness", what);
        }
        supervisor.run_for(POLL_EVERY).await;
    }
}
