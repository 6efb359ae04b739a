//! A run with two clusters, of which one is mirrored into the other. Faults hit both clusters and the mirror; at the
//! end both logs are compared.

mod machine;
mod stale_claim;

use crate::client::*;
use crate::plan::MirrorPlan;
use crate::run::Site;
use crate::workload::{compaction, tiering};
use futures_util::future::join3;
use machine::MirrorMachine;
use seedlog_runtime::clock;

/// The client number of the mirror.
const MIRROR: u32 = 700;

/// Runs both clusters and the mirror, and returns the simulated time at the end in nanoseconds. `world` belongs to the
/// source.
pub async fn run(plan: &Plan, mirroring: &MirrorPlan, world: World, destination_world: World) -> u64 {
    let machine = MirrorMachine::build(plan, mirroring, &world, &destination_world);
    let mut source = Site::start(plan, &world, &[machine.id()]);
    let mut destination = Site::start(&mirroring.destination, &destination_world, &[machine.id()]);
    let killing = machine.run_crashes(&mirroring.crashes);
    let (source_healed, destination_healed, ()) =
        join3(source.run_faults_and_heal(), destination.run_faults_and_heal(), killing).await;
    if source_healed && destination_healed {
        source.finish().await;
        let read_timeout = RECOVERY_TIMEOUT + tiering::time_to_read_objects(plan, &world);
        if !world.has_failed() && machine.wait_until_caught_up(read_timeout).await {
            machine.send_stale_requests(RECOVERY_TIMEOUT).await;
            if clock::timeout(read_timeout, machine.compare()).await.is_err() {
                world.fail("liveness", "after heal both logs could not be read to their ends in time");
            }
            destination.finish().await;
            if !destination_world.has_failed() {
                destination
                    .clients
                    .examine(compaction::finish((*mirroring.destination).clone(), destination_world.clone()))
                    .await;
            }
            let restored = world.lock().restored_cluster.take();
            if let Some(restored) = restored {
                machine.check_restored_source(&restored.plan, RECOVERY_TIMEOUT).await;
            }
        }
    }
    machine.end();
    // One after the other: both use the same network, and each loses messages in its last phase.
    source.end().await;
    destination.end().await;
    now_ns()
}
