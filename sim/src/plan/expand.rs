//! Expands a seed into a plan.

use super::draw::{RESERVE_BYTES, draw};
use super::fault::SCATTERED;
use super::{
    Buggified, Config, Fault, Incident, Limits, Network, Plan, Planned, Rollback, Target, Way, Workload, buggify,
    topics, upgrade,
};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::rng::keyed;

/// The size of the largest batches: eight records of 4 KiB each, with their headers. A quarter of the seeds have them,
/// and a limit for messages into which such a batch just fits.
const LARGE_BATCH_BYTES: usize = 33 << 10;
/// More than a message needs beside the records of a batch.
pub const MESSAGE_OVERHEAD_BYTES: usize = 2 << 10;

/// For this long, a stalled disk of the leader is the only new fault.
const ALONE_MS: u64 = 7_000;

/// Pairs of (nodes, share): of 100 seeds, this many have a cluster of this size.
const NODES: [(u32, u32); 3] = [(1, 20), (3, 55), (5, 25)];

/// The size of the largest clusters in a sweep.
pub(super) fn largest(nodes: Option<u32>) -> u32 {
    let drawn = NODES.iter().map(|(nodes, _)| *nodes).max();
    nodes.or(drawn).unwrap_or(1)
}

/// Expands a seed. Each seed has only some kinds of fault, and each kind more or less often. Every decision draws from
/// its own stream, so that removing one fault does not change the others.
///
/// `nodes` sets the size of the cluster; `None`: the seed decides. With `mirror`, the log is mirrored into a second
/// cluster.
pub fn plan(seed: u64, nodes: Option<u32>, mirror: bool) -> Plan {
    let plan = alone(seed, nodes).sometimes_focused().sometimes_with_users();
    let plan = if mirror {
        plan.mirrored()
    } else {
        Plan { rollback: Rollback::draw(seed, plan.nodes), incident: Incident::draw(seed), ..plan }
    };
    plan.sometimes_compacted().sometimes_transactional()
}

impl Plan {
    /// Most clusters with access control accept passwords. The others have only certificates and the files.
    fn sometimes_with_users(mut self) -> Plan {
        self.workload.users |= self.config.access_control && stream(self.seed, &["users"]).random_bool(0.75);
        self
    }
}

/// The plan of one cluster, without a mirror.
pub(super) fn alone(seed: u64, nodes: Option<u32>) -> Plan {
    let nodes = nodes.unwrap_or_else(|| draw_nodes(seed));
    let mut shape = stream(seed, &["shape"]);
    let mut trouble_ms = shape.random_range(8_000..20_000);
    if nodes > 1 {
        // A cluster needs more time to recover between its faults.
        trouble_ms += 4_000;
    }

    let has_large_batches = nodes > 1 && stream(seed, &["large batches"]).random_bool(0.25);
    let mut limits = Limits::draw(seed);
    let mut groups = stream(seed, &["workload", "groups"]);
    let workload = draw_workload(seed, nodes, has_large_batches, &mut limits, &mut groups);

    let mut faults = draw_faults(seed, nodes, trouble_ms);
    if workload.cluster_producers > 0 {
        faults.push(draw_leader_isolation(seed, trouble_ms));
    }
    let (mut previous_version, upgrades) = upgrade::draw(seed, nodes, trouble_ms);
    faults.extend(upgrades);
    let mut to_next_version = !previous_version.is_empty() && upgrade::draw_to_next_version(seed);

    let mut config = draw_config(seed, nodes, &faults);
    // The groups of the library's consumers must keep their offsets.
    if workload.members + workload.patient_members == 0 && groups.random_bool(0.4) {
        config.group_retention_ms = 2_000;
    }

    add_leader_faults(&mut faults, seed, nodes, trouble_ms, &workload);
    faults.sort_by_key(|planned| planned.at_ms);

    let mut last_power_seed = shape.random_bool(0.7).then(|| shape.random());
    if nodes > 1 && stream(seed, &[SCATTERED]).random_bool(0.08) {
        // Nothing restarts a node afterwards, because a node that starts brings all others together.
        let at_ms = trouble_ms / 4;
        faults.retain(|planned| planned.at_ms < at_ms && !matches!(planned.fault, Fault::Upgrade { .. }));
        let fault = draw(SCATTERED, nodes, &mut fault_stream(seed, SCATTERED, 0));
        faults.push(Planned { at_ms, node: Target::default(), fault });
        last_power_seed = None;
        previous_version = Vec::new();
        to_next_version = false;
    }
    // Only a node without peers must cope with a flipped bit by itself.
    let last_rot_seed = shape.random_bool(if nodes == 1 { 0.9 } else { 0.3 }).then(|| shape.random());

    Plan {
        seed,
        nodes,
        site: 0,
        trouble_ms,
        last_power_seed,
        last_rot_seed,
        config,
        network: draw_network(seed, has_large_batches),
        workload,
        topics: topics::draw(seed),
        limits,
        compaction: None,
        transactions: None,
        faults,
        previous_version,
        to_next_version,
        buggify: draw_buggify(seed, nodes, has_large_batches),
        expect: Vec::new(),
        failure: None,
        mirror: None,
        rollback: None,
        incident: None,
    }
}

/// Chooses the kinds of fault that this seed has, and draws a few faults of each.
fn draw_faults(seed: u64, nodes: u32, trouble_ms: u64) -> Vec<Planned> {
    // A cluster has more kinds of fault, and most of them cause an election. With fewer faults, the cluster recovers in
    // between, and the run reaches more states.
    let mut density = stream(seed, &["density"]);
    let skip_probability = if nodes > 1 { density.random_range(0.55..0.9) } else { 0.5 };
    let per_kind_max: u64 = if nodes > 1 { 3 } else { 4 };

    let mut faults = Vec::new();
    for kind in Fault::kinds(nodes).filter(|kind| ![upgrade::KIND, SCATTERED].contains(kind)) {
        let mut swarm = stream(seed, &["swarm", kind]);
        if swarm.random_bool(skip_probability) {
            continue;
        }

        for nth in 0..swarm.random_range(1..=per_kind_max) {
            let mut rng = fault_stream(seed, kind, nth);
            let at_ms = rng.random_range(500..trouble_ms);
            let fault = draw(kind, nodes, &mut rng);
            // Some machines boot with a wrong clock.
            let at_ms = if kind == "long_skew" && rng.random_bool(0.2) { 0 } else { at_ms };
            let node = if fault.has_target() { draw_target(seed, nodes, kind, nth) } else { Target::default() };
            faults.push(Planned { at_ms, node, fault });
        }
    }
    faults
}

/// Cuts off the leader for long enough to notice a client that keeps waiting for it.
fn draw_leader_isolation(seed: u64, trouble_ms: u64) -> Planned {
    let mut rng = stream(seed, &["fault", "leader cut off"]);
    let way = if rng.random_bool(0.5) { Way::Both } else { Way::Out };
    let fault = Fault::Isolate { way, clients: false, for_ms: rng.random_range(8_000..12_000) };
    Planned { at_ms: rng.random_range(500..trouble_ms), node: Target::Leader, fault }
}

/// In some seeds, moves the leader's clock ahead or stalls its disk.
fn add_leader_faults(faults: &mut Vec<Planned>, seed: u64, nodes: u32, trouble_ms: u64, workload: &Workload) {
    let mut rng = stream(seed, &["fault", "leader's clock ahead"]);
    if workload.retention_ms_mean > 0 && rng.random_bool(0.5) {
        // The leader trims by retention, and the time of its clock must not matter.
        let node = if nodes == 1 { Target::default() } else { Target::Leader };
        let fault = Fault::LongSkew { by_ms: 30 * 86_400_000, for_ms: Some(rng.random_range(1_000..5_000)) };
        faults.push(Planned { at_ms: rng.random_range(500..trouble_ms), node, fault });
    }

    let mut rng = stream(seed, &["fault", "leader's disk stalled"]);
    if nodes > 1 && rng.random_bool(0.2) {
        // The leader needs time to notice the stall and to transfer leadership, so no other fault begins meanwhile.
        let at_ms = rng.random_range(3_000..trouble_ms - ALONE_MS);
        faults.retain(|planned| !(at_ms..at_ms + ALONE_MS).contains(&planned.at_ms));
        let fault = Fault::StalledDisk { for_ms: rng.random_range(ALONE_MS..2 * ALONE_MS) };
        faults.push(Planned { at_ms, node: Target::Leader, fault });
    }
}

fn draw_config(seed: u64, nodes: u32, faults: &[Planned]) -> Config {
    let rotates = faults.iter().any(|planned| matches!(planned.fault, Fault::RotateGossipKey { .. }));
    let mut rng = stream(seed, &["gossip"]);
    let gossip_encrypted = nodes > 1 && (rotates || rng.random_bool(0.5));
    let mut rng = stream(seed, &["config"]);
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
        disk_step_us_max: 50 << rng.random_range(0..=8),
        scrub_bytes_per_s: 1 << rng.random_range(20..=24),
        scrub_pause_ms: rng.random_range(200..=3_000),
        gossip_encrypted,
        access_control: stream(seed, &["access"]).random_bool(0.3),
        all_are_founders: stream(seed, &["founders"]).random_bool(0.25),
        ..Config::default()
    }
}

fn draw_network(seed: u64, has_large_batches: bool) -> Network {
    let mut calls = stream(seed, &["network", "calls"]);
    let mut flipped = stream(seed, &["network", "flipped bits"]);
    let mut rng = stream(seed, &["network"]);
    let latency_ms_min = rng.random_range(1..=5);

    Network {
        latency_ms_min,
        latency_ms_max: latency_ms_min + rng.random_range(0..=20),
        bits_flipped_per_mille: if flipped.random_bool(0.5) { 0 } else { flipped.random_range(1..=20) },
        message_bytes_max: if has_large_batches { LARGE_BATCH_BYTES + MESSAGE_OVERHEAD_BYTES } else { 8 << 20 },
        loss_per_mille: if rng.random_bool(0.5) { 0 } else { rng.random_range(1..=20) },
        doubled_per_mille: if rng.random_bool(0.5) { 0 } else { rng.random_range(1..=50) },
        calls_late_per_mille: if calls.random_bool(0.5) { 0 } else { calls.random_range(1..=1_000) },
        calls_doubled_per_mille: if calls.random_bool(0.5) { 0 } else { calls.random_range(1..=200) },
    }
}

/// Draws the clients, and removes the limit on groups if they cannot work with it. `groups` is the random stream for
/// decisions about consumer groups.
fn draw_workload(
    seed: u64,
    nodes: u32,
    has_large_batches: bool,
    limits: &mut Limits,
    groups: &mut ChaCha12Rng,
) -> Workload {
    let has_kafka = stream(seed, &["workload", "kafka"]).random_bool(0.5);
    let mut backups = stream(seed, &["workload", "backups"]);
    let mut rng = stream(seed, &["workload"]);
    let (cluster_producers, cluster_consumers) = draw_clients_of_the_cluster(seed, nodes);

    let mut workload = Workload {
        producers: rng.random_range(1..=4),
        consumers: rng.random_range(1..=2),
        late_tails: 1,
        slow_tails: u32::from(stream(seed, &["workload", "slow tails"]).random_bool(0.15)),
        refused_writers: 0,
        trimming_writers: 0,
        record_bytes_max: 1 << rng.random_range(5..=12),
        batch_records_max: rng.random_range(1..=8),
        varied_records: stream(seed, &["workload", "varied records"]).random_bool(0.75),
        burst_calls: if has_large_batches { 4 } else { 1 },
        pause_ms_mean: rng.random_range(5..=120),
        trim_ms_mean: if rng.random_bool(0.5) { 0 } else { rng.random_range(500..=4_000) },
        // More producers than a tiny limit has room for.
        exactly_once: rng.random_range(0..=2).max(if limits.producer_bytes > 0 { 4 } else { 0 }),
        appenders: rng.random_range(0..=1),
        fencers: if rng.random_bool(0.6) { 0 } else { 2 },
        fetchers: rng.random_range(0..=2),
        searchers: if stream(seed, &["workload", "searchers"]).random_bool(0.6) { 2 } else { 0 },
        retention_ms_mean: if rng.random_bool(0.5) { 0 } else { rng.random_range(500..=4_000) },
        retention_age_ms: 0,
        retention_bytes: 0,
        backup_ms_mean: if backups.random_bool(0.7) { 0 } else { backups.random_range(300..=3_000) },
        cluster_producers,
        resumers: u32::from(stream(seed, &["workload", "resumers"]).random_bool(0.3)),
        callers: u32::from(stream(seed, &["workload", "callers"]).random_bool(0.3)),
        cluster_consumers,
        returning_consumer: stream(seed, &["workload", "returning"]).random_bool(0.4),
        kafka_producers: has_kafka.into(),
        kafka_readers: has_kafka.into(),
        kafka_admin: has_kafka,
        members: if groups.random_bool(0.3) { groups.random_range(2..=3) } else { 0 },
        patient_members: if groups.random_bool(0.2) { 3 } else { 0 },
        kafka_members: groups.random_bool(0.5).into(),
        kafka_consumers: has_kafka.into(),
        short_sessions: if groups.random_bool(0.3) { 2 } else { 0 },
        kafka_operator: groups.random_bool(0.5) && !limits.exact_topics,
        users: false,
    };

    if workload.members + workload.patient_members > 0 {
        limits.groups = 0;
    }
    if limits.groups > 0 {
        workload.kafka_members = 0;
        workload.kafka_admin = false;
        workload.short_sessions = 0;
    }
    if has_large_batches {
        workload.record_bytes_max = 4 << 10;
        workload.batch_records_max = 8;
        // A request carries one or two such batches, so a node that was down catches up slowly.
        workload.pause_ms_mean = workload.pause_ms_mean.max(400);
    }
    workload
}

fn draw_buggify(seed: u64, nodes: u32, has_large_batches: bool) -> Vec<Buggified> {
    let mut buggify = buggify::draw(seed, nodes);
    if has_large_batches {
        // One request then has entries from the disk and from memory, and must not become too large.
        buggify.retain(|it| it.point != "tail_forgotten");
        buggify.push(Buggified { point: "tail_forgotten".to_owned(), per_mille: 500 });
    }
    if stream(seed, &["small pieces"]).random_bool(0.5) {
        // A run sends few checkpoints, so a rare point would seldom meet one.
        buggify.retain(|it| it.point != "small_pieces");
        buggify.push(Buggified { point: "small_pieces".to_owned(), per_mille: 1_000 });
    }
    buggify
}

/// The numbers of producers and consumers that know the whole cluster; none if the cluster has one node.
fn draw_clients_of_the_cluster(seed: u64, nodes: u32) -> (u32, u32) {
    let mut rng = stream(seed, &["clients of the cluster"]);
    if nodes == 1 || rng.random_bool(0.6) {
        return (0, 0);
    }
    (rng.random_range(1..=2), rng.random_range(1..=2))
}

/// The random stream of the decision with these names.
fn stream(seed: u64, names: &[&str]) -> ChaCha12Rng {
    let mut key = vec!["plan".into()];
    for &name in names {
        key.push(name.into());
    }
    keyed(seed, &key)
}

/// The random stream of the `nth` fault of a kind.
fn fault_stream(seed: u64, kind: &str, nth: u64) -> ChaCha12Rng {
    keyed(seed, &["plan".into(), "fault".into(), kind.into(), nth.into()])
}

fn draw_nodes(seed: u64) -> u32 {
    let total: u32 = NODES.iter().map(|(_, weight)| weight).sum();
    let mut left = stream(seed, &["nodes"]).random_range(0..total);
    for (nodes, weight) in NODES {
        if left < weight {
            return nodes;
        }
        left -= weight;
    }
    unreachable!("the draw is less than the sum of the weights")
}

/// Draws the leader more often than chance would: most bugs are near the leader.
fn draw_target(seed: u64, nodes: u32, kind: &str, nth: u64) -> Target {
    if nodes == 1 {
        return Target::default();
    }
    let mut rng = keyed(seed, &["plan".into(), "target".into(), kind.into(), nth.into()]);
    if rng.random_bool(0.4) { Target::Leader } else { Target::Node(rng.random_range(1..=nodes)) }
}

#[cfg(test)]
mod tests {
    use super::super::{Mirroring, mirror, points};
    use super::*;

    const SIZES: [u32; 3] = [1, 3, 5];

    #[test]
    fn a_plan_survives_its_toml() {
        for seed in 0..200 {
            let plan = plan(seed, Some(SIZES[seed as usize % 3]), seed % 2 == 0);
            let text = toml::to_string(&plan).unwrap();
            assert_eq!(toml::from_str::<Plan>(&text).unwrap(), plan, "{text}");
        }
    }

    #[test]
    fn every_kind_of_fault_is_drawn_by_some_seed() {
        for nodes in SIZES {
            let plans: Vec<Plan> = (0..100).map(|seed| plan(seed, Some(nodes), false)).collect();
            for kind in Fault::kinds(nodes) {
                assert!(plans.iter().any(|plan| plan.faults.iter().any(|f| f.fault.kind() == kind)), "{kind}");
            }
        }
    }

    #[test]
    fn every_fault_hits_a_node_that_there_is() {
        for seed in 0..200 {
            let plan = plan(seed, Some(3), false);
            for Planned { node, fault, .. } in plan.faults {
                assert!(matches!(node, Target::Leader | Target::Node(1..=3)));
                if let Fault::Partition { side, .. } | Fault::PowerLossSome { side, .. } = &fault {
                    assert!(matches!(side.len(), 1 | 2) && side.iter().all(|node| (1..=3).contains(node)));
                }
                if let Fault::SlowLink { other, .. } | Fault::BreakConnections { other: Some(other), .. } = fault {
                    assert!((1..=3).contains(&other));
                }
            }
        }
    }

    #[test]
    fn one_kind_more_or_less_does_not_change_the_others() {
        // The stream depends only on the fault's kind and number.
        let alone = draw("slow_disk", 3, &mut fault_stream(9, "slow_disk", 0));
        let _ = draw("power_loss", 3, &mut fault_stream(9, "power_loss", 0));
        assert_eq!(alone, draw("slow_disk", 3, &mut fault_stream(9, "slow_disk", 0)));
    }

    #[test]
    fn every_point_is_switched_on_by_some_seed_and_none_where_it_cannot_be_come_to() {
        for nodes in SIZES {
            let plans: Vec<Plan> = (0..100).map(|seed| plan(seed, Some(nodes), false)).collect();
            let on = |point: &str| plans.iter().filter(|plan| plan.buggify.iter().any(|it| it.point == point)).count();
            assert!(points(nodes).all(|point| (10..80).contains(&on(point))));
            assert!(points(5).filter(|point| on(point) > 0).eq(points(nodes)));
            let all = plans.iter().flat_map(|plan| &plan.buggify);
            assert!(all.clone().all(|it| (1..=1_000).contains(&it.per_mille)) && all.count() > 0);
        }
    }

    #[test]
    fn a_mirror_changes_nothing_of_its_source_but_what_both_clusters_would_share() {
        for seed in 0..100 {
            let one = plan(seed, Some(3), false);
            let two = plan(seed, Some(3), true);
            let Mirroring { destination, crashes, .. } = two.mirror.unwrap();
            assert_eq!(one.config, two.config);
            assert_eq!(Workload { kafka_operator: false, ..one.workload }, two.workload);
            assert!(one.faults.iter().filter(|it| !mirror::excludes(true, it.fault.kind())).eq(&two.faults));
            assert_eq!((destination.site, &destination.network), (1, &two.network));
            assert!(!destination.trims() && destination.seed != seed);
            assert!(crashes.iter().all(|crash| crash.at_ms < two.trouble_ms));
        }
    }

    #[test]
    fn a_second_cluster_is_there_where_it_is_asked_for_and_changes_the_first_ones_faults_alone() {
        for seed in 0..100 {
            let alone = plan(seed, Some(3), false);
            let mirrored = plan(seed, Some(3), true);
            assert!(alone.mirror.is_none() && mirrored.mirror.is_some());
            assert!(mirrored.faults.iter().all(|planned| alone.faults.contains(planned)));
        }
    }

    #[test]
    fn a_seed_may_choose_the_size_of_its_cluster() {
        for seed in 0..200 {
            let nodes = plan(seed, None, false).nodes;
            assert!(NODES.iter().any(|(size, _)| *size == nodes));
        }
    }
}
