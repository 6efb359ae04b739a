//! At the end of a run, all clients are gone for good, and nobody takes their place. Members with short sessions must
//! leave their groups, idle groups must expire, and no node may keep memory or disk space for writes.

use crate::client::RECOVERY_TIMEOUT;
use crate::links::configure;
use crate::plan::Plan;
use crate::world::{World, now_ns};
use madsim::net::NetSim;
use std::time::Duration;

const POLL_EVERY: Duration = Duration::from_millis(50);

pub(super) async fn check_departure(plan: &Plan, world: &World) {
    world.event("the clients are gone for good");
    // With lost messages, any deadline could pass.
    NetSim::current().update_config(|net| net.packet_loss_rate = 0.0);
    let gone_ns = now_ns();
    let members_before = world.lock().model.member_count();

    while let Some(what) = find_abandoned_group(world, gone_ns).or_else(|| find_held_resource(world)) {
        if now_ns() - gone_ns > RECOVERY_TIMEOUT.as_nanos() as u64 {
            world.fail("departure", format!("{RECOVERY_TIMEOUT:?} after the last client, {what}"));
        }
        if world.has_failed() {
            return;
        }
        madsim::time::sleep(POLL_EVERY).await;
    }

    if world.lock().model.member_count() < members_before {
        world.count("abandoned_member_removed");
    }
    NetSim::current().update_config(|net| configure(&plan.network, net));
}

/// Describes a group that must still change, and fails the run if one is overdue.
fn find_abandoned_group(world: &World, gone_ns: u64) -> Option<String> {
    let healthy_ns = world.healthy_since_ns().unwrap_or_else(now_ns);
    let since_ns = gone_ns.max(healthy_ns).max(world.lock().backoff_end_ns);
    let (deadline_ns, what) = world.lock().model.next_change_without_clients(since_ns)?;
    if now_ns() > deadline_ns {
        world.fail("departure", format!("{} ms after the last client, {what}", (now_ns() - gone_ns) / 1_000_000));
    }
    Some(what)
}

fn find_held_resource(world: &World) -> Option<String> {
    world.agents().into_iter().find_map(|(number, agent)| {
        let monitor = agent.node().monitor();
        let held = [("memory", monitor.in_flight_bytes() as u64), ("disk space", monitor.reserved_bytes())];
        let (resource, bytes) = held.into_iter().find(|(_, bytes)| *bytes > 0)?;
        Some(format!("node {number} holds {bytes} bytes of {resource} for writes"))
    })
}
