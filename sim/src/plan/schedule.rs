//! Draws which faults a plan has, when they begin, and which nodes they hit.

use super::draw::draw;
use super::expand::{PlanDensity, rng_stream};
use super::fault::SCATTERED;
use super::{Fault, FaultTarget, Plan, PlannedFault, upgrade};
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::rng::keyed;

/// For this long, a stalled disk of the leader is the only new fault.
const ALONE_MS: u64 = 7_000;

pub(super) fn add_faults(plan: &mut Plan, density: PlanDensity) {
    let Plan { seed, nodes, trouble_ms, .. } = *plan;
    let mut rng = rng_stream(seed, &["swarm"]);
    let mut kinds: Vec<_> = Fault::kinds(nodes).filter(|kind| ![upgrade::KIND, SCATTERED].contains(kind)).collect();
    kinds.shuffle(&mut rng);
    let (kind_count, per_kind_max) = match density {
        PlanDensity::Lean => (rng.random_range(1..=4), 2),
        PlanDensity::Crowded => (rng.random_range(6..=22), 3),
    };
    for kind in &kinds[..kind_count] {
        for nth in 0..rng.random_range(1..=per_kind_max) {
            plan.faults.push(draw_planned(plan, kind, nth));
        }
    }

    let upgrade_chance = if density == PlanDensity::Crowded { 0.3 } else { 0.12 };
    let (previous_version, upgrades) = upgrade::draw(seed, nodes, trouble_ms, upgrade_chance);
    plan.to_next_version = !previous_version.is_empty() && upgrade::draw_to_next_version(seed);
    if !previous_version.is_empty() && !plan.to_next_version {
        plan.inherited_level = upgrade::draw_inherited_level(seed);
    }
    plan.previous_version = previous_version;
    plan.faults.extend(upgrades);

    if !plan.previous_version.is_empty() {
        // A follower that lags depends on the responses of its leader, which may be of the other version.
        if rng.random_bool(0.5) {
            slow_down_follower(plan, &mut rng);
        }
    } else if nodes > 1 {
        match rng.random_range(0..100) {
            0..4 => stall_leader(plan, &mut rng),
            4..8 => scatter(plan),
            8..25 => slow_down_follower(plan, &mut rng),
            _ => {}
        }
    }
}

fn draw_planned(plan: &Plan, kind: &str, nth: u64) -> PlannedFault {
    let mut rng = fault_stream(plan.seed, kind, nth);
    // Heal ends a fault, which must first have some time to work.
    let at_ms = rng.random_range(500..plan.trouble_ms - 500);
    let fault = draw(kind, plan.nodes, &mut rng);
    // Some machines boot with a wrong clock.
    let at_ms = if kind == "long_skew" && rng.random_bool(0.2) { 0 } else { at_ms };
    let node = if fault.has_target() { draw_target(plan.seed, plan.nodes, kind, nth) } else { FaultTarget::default() };
    PlannedFault { at_ms, node, fault }
}

/// The leader needs time to notice the stall and to transfer leadership, so no other fault begins meanwhile.
fn stall_leader(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    let at_ms = rng.random_range(1_000..plan.trouble_ms / 2);
    plan.faults.retain(|planned| !(at_ms..at_ms + ALONE_MS).contains(&planned.at_ms));
    let fault = Fault::StalledDisk { for_ms: rng.random_range(ALONE_MS..2 * ALONE_MS) };
    plan.faults.push(PlannedFault { at_ms, node: FaultTarget::Leader, fault });
    plan.trouble_ms = plan.trouble_ms.max(at_ms + ALONE_MS);
}

/// Many mistakes show only at a node that serves clients while it lags. The first node usually leads.
fn slow_down_follower(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    let fault = Fault::SlowDisk { for_ms: plan.trouble_ms, step_ms_max: rng.random_range(20..=120), power_seed: None };
    plan.faults.push(PlannedFault { at_ms: 700, node: FaultTarget::Node(plan.nodes), fault });
}

/// Cuts all links. Nothing restarts a node afterwards, because a node that starts brings all others together.
fn scatter(plan: &mut Plan) {
    let at_ms = plan.trouble_ms / 4;
    plan.faults.retain(|planned| planned.at_ms < at_ms);
    let fault = draw(SCATTERED, plan.nodes, &mut fault_stream(plan.seed, SCATTERED, 0));
    plan.faults.push(PlannedFault { at_ms, node: FaultTarget::default(), fault });
    plan.trouble_ms = at_ms + 12_500;
    plan.last_power_seed = None;
}

/// The random stream of the `nth` fault of a kind.
fn fault_stream(seed: u64, kind: &str, nth: u64) -> ChaCha12Rng {
    keyed(seed, &["plan".into(), "fault".into(), kind.into(), nth.into()])
}

/// Draws the leader more often than chance would: most bugs are near the leader.
fn draw_target(seed: u64, nodes: u32, kind: &str, nth: u64) -> FaultTarget {
    if nodes == 1 {
        return FaultTarget::default();
    }
    let mut rng = keyed(seed, &["plan".into(), "target".into(), kind.into(), nth.into()]);
    if rng.random_bool(0.4) { FaultTarget::Leader } else { FaultTarget::Node(rng.random_range(1..=nodes)) }
}
