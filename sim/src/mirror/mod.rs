//! A run with two clusters, of which one is mirrored into the other. Faults hit both clusters and the mirror; at the
//! end both logs are compared.

mod machine;
mod stale_claim;

use crate::client::*;
use crate::plan::Mirroring;
use crate::run::Site;
use crate::workload::compaction;
use futures_util::future::join3;
use machine::MirrorMachine;
use seedlog_runtime::clock;

/// The client number of the mirror.
const MIRROR: u32 = 700;

/// `world` belongs to the source, `there` to the destination.
pub async fn live(plan: &Plan, mirroring: &Mirroring, world: World, there: World) -> u64 {
    let machine = MirrorMachine::build(plan, mirroring, &world, &there);
    let mut source = Site::start(plan, &world, &[machine.id()]);
    let mut destination = Site::start(&mirroring.destination, &there, &[machine.id()]);
    let killing = machine.trouble(&mirroring.crashes);
    let (whole, whole_there, ()) =
        join3(source.run_faults_and_heal(), destination.run_faults_and_heal(), killing).await;
    if whole && whole_there {
        source.finish().await;
        if !world.complained() && machine.catches_up(CONVERGE).await {
            machine.send_stale_requests(CONVERGE).await;
            if clock::timeout(CONVERGE, machine.compare()).await.is_err() {
                world.complain("liveness", "after heal both logs could not be read to their ends in time");
            }
            destination.finish().await;
            if !there.complained() {
                destination.clients.examine(compaction::finish((*mirroring.destination).clone(), there.clone())).await;
            }
            let restored = world.lock().restored_cluster.take();
            if let Some(restored) = restored {
                machine.behind(&restored.plan, CONVERGE).await;
            }
        }
    }
    machine.end();
    // One after the other: both use the same network, and each loses messages in its last phase.
    source.end().await;
    destination.end().await;
    now_ns()
}
