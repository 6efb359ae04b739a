//! The checks that need a running cluster after all faults have ended: the latency of a single write, gossip, disk
//! space, a node's status and files, and its reaction to a flipped bit.

use super::POLL_EVERY;
use crate::checks::gossip::{self, GossipViews};
use crate::checks::{self, lone_write, space};
use crate::client::last_writes::{self, LoneWrite};
use crate::client::{RECOVERY_TIMEOUT, inspector, reader};
use crate::history::Outcome;
use crate::machine::Machine;
use crate::plan::{Fault, Plan};
use crate::supervisor::{BitRotReaction, Supervisor};
use crate::workload::{Clients, tiering};
use crate::world::{World, WorldState, now_ns};
use madsim::net::NetSim;
use seedlog_runtime::clock;
use seedlog_runtime::ids::NodeId;
use std::path::Path;
use std::time::Duration;

/// In an idle and healthy cluster, a record must be acknowledged and delivered within this time.
const IDLE_LATENCY_MAX: Duration = Duration::from_secs(1);

/// Flips a bit on a node's disk. The node must then serve the right records, or refuse to serve.
pub(super) async fn check_bit_rot(
    plan: &Plan,
    world: &World,
    clients: &Clients,
    supervisor: &mut Supervisor,
    seed: u64,
) {
    let (number, reaction) = supervisor.flip_bit_and_restart(seed, RECOVERY_TIMEOUT).await;
    match reaction {
        BitRotReaction::Refuses => {}
        BitRotReaction::Serves => {
            let wait_max = RECOVERY_TIMEOUT + tiering::time_to_read_objects(plan, world);
            let reading = clients.examine(reader::read_damaged(plan.clone(), world.clone(), number));
            if clock::timeout(wait_max, reading).await.is_err() && !supervisor.has_refused() {
                let what = "after a bit flipped, the log could neither be read nor was refused in time";
                world.fail("liveness", what);
            }
        }
        BitRotReaction::Neither => {
            world.fail("liveness", "after a bit flipped, the node neither serves nor refuses to start");
        }
    }
}

/// Checks what one of the nodes reports about itself, and its files.
pub(super) async fn inspect_node(plan: &Plan, world: &World, clients: &Clients, supervisor: &Supervisor) {
    let chosen = plan.seed / 7 % u64::from(plan.nodes);
    let machine = supervisor.machines().nth(chosen as usize).expect("it is one of them");
    let number = machine.number;
    if clock::timeout(RECOVERY_TIMEOUT, clients.examine(inspector::inspect(plan.clone(), world.clone(), number)))
        .await
        .is_err()
    {
        return world.fail("liveness", format!("node {number} did not report its status in time"));
    }

    let Some(agent) = world.agent(number) else { return };
    let expected = world.lock().model.record_counts();
    if let Err(what) = checks::files::check(&machine.disk, Path::new("/data"), agent.identity(), expected) {
        world.fail("recovery", format!("the files of node {number} are wrong: {what}"));
    }
}

/// Checks gossip while no fault is left and single messages are lost.
pub(super) async fn check_gossip(world: &World) {
    const POLL_EVERY: Duration = Duration::from_millis(50);
    let number = |node_id: NodeId| {
        let agents = world.agents();
        let found = agents.iter().find(|(_, agent)| agent.identity().node_id == node_id).map(|(number, _)| *number);
        found.unwrap_or_default()
    };

    let all_seen = async {
        while gossip::find_unseen_node(&gossip_views(world)).is_some() {
            madsim::time::sleep(POLL_EVERY).await;
        }
    };
    if clock::timeout(Duration::from_millis(gossip::CONVERGENCE_MS_MAX), all_seen).await.is_err()
        && let Some((observer, missing)) = gossip::find_unseen_node(&gossip_views(world))
    {
        let observer = number(observer);
        let missing = number(missing);
        return world.fail("gossip", format!("long after heal, node {observer} does not see node {missing}"));
    }

    NetSim::current().update_config(|net| net.packet_loss_rate = gossip::STEADY_LOSS);
    let voters_since = world.full_membership_since();
    let began_ns = now_ns();
    let mut deaths = gossip::FalseDeaths::default();
    while now_ns() - began_ns < deaths.observation_ms() * 1_000_000 {
        let unseen = gossip::find_unseen_node(&gossip_views(world));
        let checked = deaths.observe(now_ns() / 1_000_000, unseen.is_some());
        if let Some((observer, missing)) = unseen {
            // Minutes of such loss are a storm for the other checks.
            world.lock().health.set_network_calm(false, now_ns());
            let what = format!("node {} declares the running node {} dead", number(observer), number(missing));
            if let Err(why) = checked {
                return world.fail("gossip", format!("{what}, {why}"));
            }
            if voters_since.is_some_and(|since| world.is_removed(missing, since)) {
                return world.fail("gossip", format!("{what}, and the leader has removed it"));
            }
        }
        madsim::time::sleep(POLL_EVERY).await;
    }
}

/// The members that each running node considers alive.
fn gossip_views(world: &World) -> GossipViews {
    let mut views = GossipViews::new();
    for (_, agent) in world.agents() {
        let Some(gossip) = agent.gossip() else { continue };
        let members = gossip.members().borrow().clone();
        let alive = members.alive().iter().map(|member| member.node_id).collect();
        views.insert(agent.identity().node_id, alive);
    }
    views
}

/// Waits until no disk has more segments than the check `space` allows.
pub(super) async fn wait_for_free_space(plan: &Plan, world: &World, supervisor: &Supervisor) {
    let began = now_ns();
    for machine in supervisor.machines() {
        while let Err(what) = check_space(plan, world, machine) {
            // The leader may relocate nothing more, and reports this to the operator.
            let held_back = world.leader().and_then(|(_, leader)| leader.broker().status().held_back());
            if plan.limits.extents > 0
                && held_back.is_some_and(|it| it.obstacle == seedlog_broker::CleanerObstacle::Extents)
            {
                return;
            }
            if now_ns() - began > RECOVERY_TIMEOUT.as_nanos() as u64 {
                return world.fail("space", format!("long after heal, {what}"));
            }
            madsim::time::sleep(10 * POLL_EVERY).await;
        }
    }
}

pub(super) fn check_space(plan: &Plan, world: &World, machine: &Machine) -> Result<(), String> {
    let live_bytes = world.lock().model.live_bytes();
    let reconfigured = plan.faults.iter().filter_map(|planned| match planned.fault {
        Fault::Reconfigure { segment_bytes_max, .. } => Some(segment_bytes_max),
        _ => None,
    });
    let segment_bytes_max = reconfigured.fold(plan.config.segment_bytes_max, u64::max);
    let checked = space::check(&store_lengths(machine), live_bytes, segment_bytes_max);
    checked.map_err(|what| format!("node {} {what}", machine.number))
}

/// The lengths of the segments without the zeros that were written ahead. A node removes these without a sync, so a power
/// loss brings them back in recent segments. Unlike a real file system, the simulated one never writes back by itself.
fn store_lengths(machine: &Machine) -> Vec<u64> {
    let paths = machine.disk.paths();
    let stores = paths.iter().filter(|path| path.extension().is_some_and(|extension| extension == "store"));
    let contents = stores.filter_map(|path| machine.disk.cached_bytes(path));
    contents.map(|bytes| bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1)).collect()
}

/// Checks that a single record is acknowledged promptly and wakes every tail, while no other client produces.
///
/// After a damaged message, each deadline counts from the end of the sender's backoff, at most eight heartbeats later.
pub(super) async fn check_lone_write(plan: &Plan, world: &World, clients: &Clients) {
    clients.examine(last_writes::produce_elsewhere(plan.clone(), world.clone())).await;
    madsim::time::sleep(IDLE_LATENCY_MAX).await;

    let LoneWrite { call, has_woken_reader } =
        clients.examine(last_writes::produce_alone(plan.clone(), world.clone())).await;
    let latency_ns_max = IDLE_LATENCY_MAX.as_nanos() as u64;
    let backoff_end_ns = world.lock().backoff_end_ns;
    if let Err(what) = lone_write::check(&call, has_woken_reader, backoff_end_ns, latency_ns_max) {
        return world.fail("liveness", what);
    }
    if call.outcome == Outcome::Unknown {
        // The record may still be committed after the backoff.
        madsim::time::sleep(Duration::from_nanos(backoff_end_ns - call.called_ns)).await;
    }

    madsim::time::sleep(2 * IDLE_LATENCY_MAX).await;
    while let Some(what) = find_stuck_tail(world) {
        let deadline_ns = world.lock().backoff_end_ns + 2 * latency_ns_max;
        if now_ns() > deadline_ns {
            return world.fail("liveness", format!("a tail was not woken: {what}"));
        }
        madsim::time::sleep(10 * POLL_EVERY).await;
    }
}

/// Describes a tail that is idle although its partition has more records.
fn find_stuck_tail(world: &World) -> Option<String> {
    let WorldState { tails, history, .. } = &*world.lock();
    for (&(consumer, place), &(next, last_record_ns)) in tails {
        let is_idle = now_ns() - last_record_ns > IDLE_LATENCY_MAX.as_nanos() as u64;
        let end = history[place].acked_next_offset();
        if is_idle && next < end && history.certainly_exists(place) {
            return Some(format!("consumer {consumer} waits for offset {next}, although {place} ends at {end}"));
        }
    }
    None
}
