//! Draws the cluster of a plan: its size, its configuration, its network and its traffic.

use super::draw::RESERVE_BYTES;
use super::expand::{PlanDensity, rng_stream};
use super::{Config, Fault, Network, Plan, PlannedFault, Traffic, buggify, schedule, topics};
use rand::RngExt as _;

/// The size of the largest batches: eight records of 4 KiB each, with their headers. Some seeds have them,
/// and a limit for messages into which such a batch just fits.
const LARGE_BATCH_BYTES: usize = 33 << 10;

/// An upper bound for the bytes that a message needs in addition to the records of a batch.
pub const MESSAGE_OVERHEAD_BYTES: usize = 2 << 10;

/// Each cluster size, with the percentage of seeds that draw it.
const CLUSTER_SIZE_WEIGHTS: [(u32, u32); 3] = [(1, 35), (3, 55), (5, 10)];

/// A plan with faults, and without workloads.
pub(super) fn draw(seed: u64, nodes: u32, density: PlanDensity) -> Plan {
    let mut shape = rng_stream(seed, &["shape"]);
    let has_large_batches = nodes > 1 && shape.random_bool(0.15);
    let mut plan = Plan {
        seed,
        nodes,
        trouble_ms: match density {
            PlanDensity::Lean => shape.random_range(3_000..8_000),
            PlanDensity::Crowded => shape.random_range(11_000..20_000),
        },
        last_power_seed: shape.random_bool(0.6).then(|| shape.random()),
        // Only a node without peers must cope with a flipped bit by itself.
        last_rot_seed: shape.random_bool(if nodes == 1 { 0.9 } else { 0.3 }).then(|| shape.random()),
        network: draw_network(seed, has_large_batches),
        traffic: draw_traffic(seed, has_large_batches),
        topics: topics::draw(seed),
        buggify: buggify::draw(seed, nodes),
        ..Plan::default()
    };
    if shape.random_bool(0.1) {
        plan.limits.extents = shape.random_range(4..=40);
    }
    if has_large_batches {
        // One request then has entries from the disk and from memory, and must not become too large.
        plan.set_buggify_point("tail_forgotten", 500);
    }
    if rng_stream(seed, &["small pieces"]).random_bool(0.5) {
        // A run sends few checkpoints, so a rare point would seldom meet one.
        plan.set_buggify_point("small_pieces", 1_000);
    }
    schedule::add_faults(&mut plan, density);
    plan.config = draw_config(seed, nodes, &plan.faults);
    plan
}

fn draw_traffic(seed: u64, has_large_batches: bool) -> Traffic {
    let mut rng = rng_stream(seed, &["traffic"]);
    let varied_records = rng.random_bool(0.8);
    if has_large_batches {
        // A request carries one or two such batches, so a node that was down catches up slowly.
        return Traffic {
            record_bytes_max: 4 << 10,
            batch_records_max: 8,
            varied_records,
            burst_calls: 4,
            pause_ms_mean: 400,
        };
    }
    Traffic {
        record_bytes_max: 1 << rng.random_range(5..=12),
        batch_records_max: rng.random_range(1..=8),
        varied_records,
        burst_calls: 1,
        pause_ms_mean: rng.random_range(10..=120),
    }
}

pub(super) fn draw_nodes(seed: u64) -> u32 {
    let total: u32 = CLUSTER_SIZE_WEIGHTS.iter().map(|(_, weight)| weight).sum();
    let mut left = rng_stream(seed, &["nodes"]).random_range(0..total);
    for (nodes, weight) in CLUSTER_SIZE_WEIGHTS {
        if left < weight {
            return nodes;
        }
        left -= weight;
    }
    unreachable!("the draw is less than the sum of the weights")
}

fn draw_config(seed: u64, nodes: u32, faults: &[PlannedFault]) -> Config {
    let rotates = faults.iter().any(|planned| matches!(planned.fault, Fault::RotateGossipKey { .. }));
    let mut rng = rng_stream(seed, &["gossip"]);
    let gossip_encrypted = nodes > 1 && (rotates || rng.random_bool(0.5));
    let mut rng = rng_stream(seed, &["config"]);
    // Small segments fill up while a leader is cut off.
    let fills_segments =
        |fault: &Fault| matches!(fault, Fault::Overtaken { .. } | Fault::Outvoted { restarts: true, .. });
    let has_small_segments = faults.iter().any(|planned| fills_segments(&planned.fault));

    Config {
        segment_bytes_max: 1 << rng.random_range(12..=16).min(if has_small_segments { 13 } else { 16 }),
        index_rows_max: 1 << rng.random_range(3..=9),
        prewrite_bytes: if rng.random_bool(0.5) { 0 } else { 1 << rng.random_range(9..=14) },
        // A small value leaves old damage for later reads to find.
        start_check_bytes_max: [0, 8 << 10, 1 << 30][rng.random_range(0..3usize)],
        heartbeat_ms: rng.random_range(100..=200),
        in_flight_bytes_max: 128 << 10,
        reserve_bytes: RESERVE_BYTES,
        disk_step_us_max: 50 << rng.random_range(0..=8).min(rng.random_range(2..=12)),
        scrub_bytes_per_s: 1 << rng.random_range(20..=24),
        scrub_pause_ms: rng.random_range(200..=3_000),
        gossip_encrypted,
        all_are_founders: rng_stream(seed, &["founders"]).random_bool(0.25),
        ..Config::default()
    }
}

fn draw_network(seed: u64, has_large_batches: bool) -> Network {
    let mut calls = rng_stream(seed, &["network", "calls"]);
    let mut flipped = rng_stream(seed, &["network", "flipped bits"]);
    let mut rng = rng_stream(seed, &["network"]);
    let latency_ms_min = rng.random_range(1..=5);

    Network {
        latency_ms_min,
        latency_ms_max: latency_ms_min + (rng.random_range(0..=20) >> rng.random_range(0..3)),
        bits_flipped_per_mille: if flipped.random_bool(0.5) { 0 } else { flipped.random_range(1..=20) },
        message_bytes_max: if has_large_batches { LARGE_BATCH_BYTES + MESSAGE_OVERHEAD_BYTES } else { 8 << 20 },
        loss_per_mille: if rng.random_bool(0.5) { 0 } else { rng.random_range(1..=20) },
        doubled_per_mille: if rng.random_bool(0.5) { 0 } else { rng.random_range(1..=50) },
        calls_late_per_mille: if calls.random_bool(0.5) { 0 } else { calls.random_range(1..=1_000) },
        calls_doubled_per_mille: if calls.random_bool(0.5) { 0 } else { calls.random_range(1..=200) },
    }
}
