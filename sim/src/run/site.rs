//! Takes one cluster and its clients through the phases of a run. A run with a mirror has two sites: the source is site
//! 0, and the other is the destination.

use super::POLL_EVERY;
use super::departure::check_departure;
use super::final_checks::{check_bit_rot, check_gossip, check_lone_write, inspect_node, wait_for_free_space};
use super::majority::demand_progress;
use super::replicas::copy_replicas;
use crate::client::last_writes;
use crate::client::{Caller, READER, RECOVERY_TIMEOUT, local, reader, upgrader};
use crate::links::configure;
use crate::machine::Machine;
use crate::plan::Plan;
use crate::supervisor::Supervisor;
use crate::workload::{Clients, tiering};
use crate::world::World;
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use madsim::time::TimeHandle;
use seedlog_runtime::{clock, sim};
use std::time::{Duration, UNIX_EPOCH};

/// One cluster and its clients.
pub struct Site {
    plan: Plan,
    world: World,
    pub clients: Clients,
    supervisor: Supervisor,
}

impl Site {
    /// Starts the nodes and the clients. `others` are the machines of further clients, which faults may cut off.
    pub fn start(plan: &Plan, world: &World, others: &[NodeId]) -> Site {
        let time = TimeHandle::current();
        let began = (time.now_time() - time.elapsed()).duration_since(UNIX_EPOCH).expect("a world after 1970");
        world.lock().history.began_ms = began.as_millis() as i64;

        let mut supervisor = Supervisor::new(plan, world);
        let clients = Clients::start(plan, world);
        supervisor.clients.extend(clients.machines_with_faults().map(|machine| machine.id));
        supervisor.clients.extend(others);
        if plan.nodes > 1 {
            drop(seedlog_runtime::spawn(observe_cluster(world.clone())));
        } else {
            drop(seedlog_runtime::spawn(observe_single_node(world.clone())));
        }
        Site { plan: plan.clone(), world: world.clone(), clients, supervisor }
    }

    /// Runs the trouble, the heal, a time to settle and perhaps the last power loss. Returns whether every node serves
    /// at the end.
    pub async fn run_faults_and_heal(&mut self) -> bool {
        let Site { plan, world, supervisor, .. } = self;
        supervisor.run_faults().await;

        let mut serves = !world.has_failed();
        if serves && let Some(minority) = &plan.faulty_minority {
            let settle = Duration::from_millis(minority.settle_ms);
            match supervisor.heal_majority(minority, RECOVERY_TIMEOUT).await {
                Some(majority) => demand_progress(plan, world, supervisor, &majority, settle).await,
                None => serves = false,
            }
        }

        serves = serves && !world.has_failed() && supervisor.heal(RECOVERY_TIMEOUT).await;
        if serves {
            for machine in supervisor.machines() {
                local::read_repaired(world, machine.number, machine.id);
            }
            supervisor.run_for(Duration::from_millis(1_500)).await;
            if let Some(power_seed) = plan.last_power_seed {
                serves = supervisor.last_power_loss(power_seed, RECOVERY_TIMEOUT).await;
            }
        }
        if serves {
            supervisor.run_for(Duration::from_millis(500)).await;
        }

        world.lock().stopping = true;
        if !serves && !world.has_failed() {
            let states = supervisor.describe_nodes().join("; ");
            let what = format!("after heal not every node served and voted within {RECOVERY_TIMEOUT:?}: {states}");
            world.fail("liveness", what);
        }
        !world.has_failed()
    }

    /// Waits for the clients' last responses, and then reads everything.
    pub async fn finish(&mut self) {
        let Site { plan, world, clients, supervisor } = self;
        // From now on, no forgotten call changes the log.
        sim::set_late_calls(0.0);
        // These delays would add up in the last reads.
        sim::set_buggify("read_alone", 0.0);

        let began = madsim::time::Instant::now();
        let stop = async {
            clients.wait_for_writers().await;
            clients.examine(last_writes::remove_restrictions(plan.clone(), world.clone())).await;
            if !plan.previous_version.is_empty() {
                clients.examine(upgrader::raise_after_upgrade(Caller::new(plan, READER), world.clone())).await;
            }
        };
        if clock::timeout(RECOVERY_TIMEOUT, stop).await.is_err() {
            let client = clients.unfinished_writer().unwrap_or(READER);
            return world
                .fail("liveness", format!("after heal client {client} did not finish within {RECOVERY_TIMEOUT:?}"));
        }

        let left = RECOVERY_TIMEOUT.saturating_sub(began.elapsed());
        clients.run_steps_after_writers().await;
        let left = left + tiering::time_to_read_objects(plan, world);

        let finish = async {
            // With lost messages, each step of `check_lone_write` could take long.
            NetSim::current().update_config(|net| net.packet_loss_rate = 0.0);
            check_lone_write(plan, world, clients).await;
            NetSim::current().update_config(|net| configure(&plan.network, net));
            clients.examine(reader::read_all(plan.clone(), world.clone())).await;
            copy_replicas(world, supervisor).await;
        };
        if clock::timeout(left, finish).await.is_err() {
            let stuck = world.lock().failed_reads.pop_first().map(|(_, what)| format!(": {what}")).unwrap_or_default();
            world.fail("liveness", format!("after heal the log could not be read to its end in time{stuck}"));
        }

        clients.run_final_checks().await;
        // The history of a mirror's destination lacks the mirrored topics.
        if plan.site == 0 && !world.has_failed() {
            wait_for_free_space(plan, world, supervisor).await;
        }
    }

    /// Kills the clients. Checks what they leave, gossip, one node's status and perhaps a flipped bit, and then kills
    /// the nodes.
    pub async fn end(self) {
        let Site { plan, world, clients, mut supervisor } = self;
        clients.cancel_readers();
        clients.kill_all().await;
        let restored = world.lock().restored_cluster.take();
        drop(restored);
        if !world.has_failed() {
            check_departure(&plan, &world).await;
        }

        if plan.nodes > 1 && !world.has_failed() {
            check_gossip(&world).await;
            NetSim::current().update_config(|net| configure(&plan.network, net));
        }

        // A mirror is killed with requests in flight, so its destination may not be idle yet.
        if plan.site == 0 && !world.has_failed() {
            inspect_node(&plan, &world, &clients, &supervisor).await;
        }
        if !world.has_failed()
            && let Some(seed) = plan.last_rot_seed
        {
            check_bit_rot(&plan, &world, &clients, &mut supervisor, seed).await;
        }

        for machine in supervisor.machines() {
            count_disk_faults(&world, machine);
            // The checks continue until the other cluster of a mirror has ended, too.
            world.record_stop(machine.number);
            Handle::current().kill(machine.id);
        }
    }
}

fn count_disk_faults(world: &World, machine: &Machine) {
    for (name, times) in machine.disk.fired() {
        // The supervisor counts these two itself.
        if !matches!(name, "process_crash" | "power_loss") {
            *world.lock().fired.entry(disk_fault_name(name).to_owned()).or_default() += times;
        }
    }
}

/// Observes the nodes until the run ends.
async fn observe_cluster(world: World) {
    loop {
        madsim::time::sleep(POLL_EVERY).await;
        world.observe();
    }
}

/// Like [`observe_cluster`], but without the checks that need several nodes.
async fn observe_single_node(world: World) {
    loop {
        madsim::time::sleep(POLL_EVERY).await;
        world.observe_log();
    }
}

/// Translates a name that the disk counts into the name in the plan.
fn disk_fault_name(name: &str) -> &str {
    match name {
        "short_write" => "short_writes",
        other => other,
    }
}
