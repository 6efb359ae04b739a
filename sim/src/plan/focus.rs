//! Focused plans: scripted faults, one after the other. Random faults seldom form a sequence with several steps, and
//! seldom last long enough for the checks of a bound.

use super::draw::{RESERVE_BYTES, draw};
use super::{
    CrashMoment, CrashPoint, Damage, DiskError, Fault, FaultTarget, LinkDirection, Plan, PlannedFault, Topics, Traffic,
};
use crate::workload::access::AccessControl;
use crate::workload::backups::Backups;
use crate::workload::conditional::Conditional;
use crate::workload::idempotent::Idempotent;
use crate::workload::kafka::Kafka;
use crate::workload::native::Native;
use crate::workload::retention::Trimming;
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::rng::keyed;

type FaultScript = fn(&mut Plan, &mut ChaCha12Rng);

const SINGLE_NODE_SCRIPTS: [FaultScript; 6] =
    [aging_records, filling_disk, failing_purge, slow_node, old_topic, limit_after_a_trim];
const CLUSTER_SCRIPTS: [FaultScript; 10] = [
    stalled_leader,
    lost_entries,
    former_leaders,
    full_followers,
    trimmed_log,
    full_leader,
    stalled_follower,
    aging_records,
    old_topic,
    overtaken_while_waiting,
];

/// The time by which a cluster has formed.
const FORMED_MS: u64 = 5_000;
/// Longer than the bound of the check `progress`.
const LONG_FAULT_MS: u64 = 18_000;
const LONG_DISK_FULL: Fault = Fault::DiskFull { for_ms: LONG_FAULT_MS, free_bytes: RESERVE_BYTES - 1 };

impl Plan {
    /// Replaces the faults of the plan by those of a script, which `turn` selects in rotation. The plan keeps its
    /// network, its drawn workload and most of its configuration.
    pub(super) fn apply_fault_script(&mut self, turn: u64) {
        let all = if self.nodes == 1 { &SINGLE_NODE_SCRIPTS[..] } else { &CLUSTER_SCRIPTS };
        let script = all[(turn % all.len() as u64) as usize];

        self.faults.clear();
        self.limits.extents = 0;
        self.trouble_ms = if self.nodes == 1 { 1_000 } else { FORMED_MS };
        self.traffic = Traffic { pause_ms_mean: 200, ..Traffic::default() };
        self.workloads.insert(&Native { producers: 2, consumers: 1, ..Native::default() });
        self.workloads.update(|idempotent: &mut Idempotent| idempotent.producers = idempotent.producers.max(1));
        self.previous_version = Vec::new();
        self.to_next_version = false;

        let mut rng = keyed(self.seed, &["plan".into(), "focus".into()]);
        script(self, &mut rng);
    }

    fn retain_bytes(&mut self, retention_bytes: u64) {
        self.workloads.insert(&Trimming { retention_ms_mean: 500, retention_bytes, ..Trimming::default() });
    }

    /// Adds a fault at the end of the trouble, and makes the trouble `next_ms` longer.
    fn append_fault(&mut self, node: FaultTarget, fault: Fault, next_ms: u64) {
        let node = if fault.has_target() && self.nodes > 1 { node } else { FaultTarget::default() };
        self.faults.push(PlannedFault { at_ms: self.trouble_ms, node, fault });
        self.trouble_ms += next_ms;
    }

    fn any_node(&self, rng: &mut ChaCha12Rng) -> FaultTarget {
        FaultTarget::Node(rng.random_range(1..=self.nodes))
    }

    /// Prepares a plan that shows whether writes continue within a bound.
    fn prepare_progress_check(&mut self, refused_writers: u32) {
        self.traffic = Traffic { record_bytes_max: 32, batch_records_max: 1, pause_ms_mean: 400, ..Traffic::default() };
        if refused_writers > 0 {
            self.workloads.insert(&Conditional { refused_writers, ..Conditional::default() });
            self.retain_bytes(200 << 10);
        }
        self.network.loss_per_mille = 0;
        self.buggify = Vec::new();
        // A node that does not start for long would rightly be removed.
        self.last_rot_seed = None;
    }

    /// Retention trims a busy topic beside an old one, and only the dead bytes make the leader relocate.
    pub(super) fn trim_beside_an_old_topic(&mut self, old_partitions: u32) {
        self.use_small_segments();
        self.topics = Topics { partitions: vec![old_partitions], has_old: true, ..Topics::default() };
        self.buggify.retain(|it| it.point != "early_relocation");
        self.retain_bytes(8 << 10);
        self.traffic.pause_ms_mean = 40;
        self.traffic.record_bytes_max = 1 << 10;
    }

    /// A few records fill a segment, and no other topic holds it back.
    fn use_small_segments(&mut self) {
        self.config.segment_bytes_max = 4 << 10;
        self.topics = Topics::default();
    }
}

/// The leader's disk stalls, while clients send more refused writes than the leader may hold in memory.
fn stalled_leader(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.prepare_progress_check(3);
    plan.append_fault(plan.any_node(rng), Fault::Namesake, 0);
    plan.append_fault(FaultTarget::Leader, Fault::StalledDisk { for_ms: LONG_FAULT_MS }, LONG_FAULT_MS + 500);
}

fn full_leader(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.prepare_progress_check(rng.random_range(0..=1));
    plan.config.dead_server_grace_ms = 5_000;
    plan.append_fault(plan.any_node(rng), Fault::MuteGossip { for_ms: LONG_FAULT_MS }, 0);
    // A purge of a few small segments must not end the fault.
    let full = Fault::DiskFull { for_ms: LONG_FAULT_MS, free_bytes: RESERVE_BYTES / 2 };
    plan.append_fault(FaultTarget::Leader, full, LONG_FAULT_MS + 500);
}

/// The disks of all followers are full (node 1 leads) while the gossip key is rotated. The node that restarts at the
/// end knows only the new key.
fn full_followers(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.prepare_progress_check(rng.random_range(0..=1));
    plan.config.gossip_encrypted = true;
    for number in 2..=plan.nodes {
        plan.append_fault(FaultTarget::Node(number), LONG_DISK_FULL, 0);
    }
    plan.append_fault(
        FaultTarget::Leader,
        Fault::RotateGossipKey { step_ms: rng.random_range(300..=1_000) },
        LONG_FAULT_MS,
    );
    plan.append_fault(plan.any_node(rng), Fault::ProcessCrash { down_ms: 1 }, 500);
}

/// Followers lose entries in each way, and repair their logs in between.
fn lost_entries(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.use_small_segments();
    let down_ms = rng.random_range(1..=300);
    let seed = rng.random();
    for what in [None, Some(Damage::Cut)] {
        plan.append_fault(FaultTarget::Leader, Fault::LostWrites { for_ms: 1_500, down_ms, seed, what }, 2_500);
    }

    for number in 1..=plan.nodes {
        let point = CrashPoint::MarkerRename;
        let power_seed = Some(rng.random());
        let loss =
            Fault::CrashAtPoint { point, skip: 0, at: CrashMoment::Before, power_seed, within_ms: 1_500, down_ms };
        plan.append_fault(FaultTarget::Node(number), loss, 0);
    }

    let hidden_ms = rng.random_range(300..600);
    let again_ms = Some(rng.random_range(500..1_000));
    plan.append_fault(
        FaultTarget::Leader,
        Fault::LostEnd { hidden_ms, away_ms: 4_500, down_ms, again_ms, seed },
        8_000,
    );
    plan.append_fault(FaultTarget::Leader, Fault::Misled { for_ms: 5_000, alone_ms: 2_000, down_ms }, 7_000);
    // The running node has only some of its segments open, and the damage must hit a record in one of them.
    for (what, stores, live) in [(Damage::Unreadable, 8, false), (Damage::Rot, 32, true)] {
        plan.append_fault(plan.any_node(rng), Fault::Damage { what, stores, seed: rng.random(), down_ms, live }, 2_500);
    }
}

/// Leaders are cut off with entries whose fate they do not know. Then a node leaves, and must learn of its removal.
fn former_leaders(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.use_small_segments();
    for _ in 0..2 {
        plan.append_fault(
            FaultTarget::Leader,
            Fault::Overtaken { heard_ms: rng.random_range(50..250), for_ms: 4_000 },
            4_500,
        );
        plan.append_fault(FaultTarget::Leader, draw("outvoted", plan.nodes, rng), 4_500);
    }
    plan.trouble_ms += 2_000;
    plan.append_fault(FaultTarget::Node(plan.nodes), Fault::Leave { down_ms: 100 }, 11_000);
}

/// A leader that hears no majority stops waiting for its entries a few heartbeats after its successor is elected. Slow
/// heartbeats, and a slow clock on the old leader, give the successor time to trim these entries first.
fn overtaken_while_waiting(plan: &mut Plan, _: &mut ChaCha12Rng) {
    plan.use_small_segments();
    plan.config.heartbeat_ms = 450;
    for _ in 0..5 {
        plan.append_fault(FaultTarget::Leader, Fault::ClockRate { per_mille: 800, for_ms: 8_400 }, 0);
        plan.append_fault(FaultTarget::Leader, Fault::Overtaken { heard_ms: 60, for_ms: 8_000 }, 8_500);
    }
}

/// Retention trims all the time. A follower misses changes of the membership and of users, and gets them only with a
/// snapshot. Later a node loses its first segment.
fn trimmed_log(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.use_small_segments();
    plan.retain_bytes(16 << 10);
    plan.traffic.pause_ms_mean = 100;
    plan.workloads.update(|access: &mut AccessControl| access.has_users = true);
    // The first node leads, and has led for long enough that no other node may start a term.
    plan.trouble_ms += 1_000;
    let away = FaultTarget::Node(plan.nodes);
    let down_ms = rng.random_range(1..=300);
    // Its election timeout passes before the next fault, and in the end it must know that it is cut off.
    plan.append_fault(away, Fault::Isolate { way: LinkDirection::Both, clients: false, for_ms: 8_000 }, 3_000);
    // Three nodes would have no majority without the second one's disk.
    let change = if plan.nodes > 3 { Fault::Wipe { down_ms } } else { Fault::NewAddress { down_ms } };
    plan.append_fault(FaultTarget::Node(2), change, 7_000);
    plan.append_fault(away, Fault::ProcessCrash { down_ms }, 1_500);
    let lost = Fault::Damage { what: Damage::Lost, stores: 8, seed: rng.random(), down_ms, live: false };
    plan.append_fault(plan.any_node(rng), lost, 3_000);
    plan.append_fault(FaultTarget::Node(1), Fault::Wipe { down_ms }, 500);
}

/// While the disk of a follower stalls, the other nodes commit the entries that wait for it. The follower loses power
/// when it writes them. In the end, an operator replaces it.
fn stalled_follower(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.config.segment_bytes_max = 64 << 10;
    plan.traffic.record_bytes_max = 2 << 10;
    plan.traffic.pause_ms_mean = 80;
    plan.trouble_ms = 2_000;
    for _ in 0..12 {
        plan.append_fault(FaultTarget::Node(2), Fault::StalledDisk { for_ms: 500 }, 490);
        let point = CrashPoint::StoreSync;
        let power_seed = Some(rng.random());
        let loss =
            Fault::CrashAtPoint { point, skip: 1, at: CrashMoment::Before, power_seed, within_ms: 300, down_ms: 1 };
        plan.append_fault(FaultTarget::Node(2), loss, 510);
    }
    plan.trouble_ms += 500;
    plan.append_fault(FaultTarget::Node(2), Fault::Replace { down_ms: 100, for_ms: 3_000 }, 3_000);
}

/// Only retention trims, by an age that is not much longer than a time count. Each leader counts the time, and neither
/// its wall clock nor the time of another leader may count. No node restarts, because it would forget what it has not
/// counted.
fn aging_records(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.use_small_segments();
    plan.traffic.pause_ms_mean = 50;
    let retention_age_ms = rng.random_range(1_500..=2_000);
    plan.workloads.insert(&Trimming { retention_ms_mean: 500, retention_age_ms, ..Trimming::default() });
    plan.trouble_ms = 4_000;
    plan.append_fault(FaultTarget::Leader, Fault::LongSkew { by_ms: 30 * 86_400_000, for_ms: Some(1_500) }, 2_000);
    for to in [2, 1].into_iter().take(plan.nodes as usize - 1) {
        plan.append_fault(FaultTarget::Leader, Fault::LeaderTransfer { to }, 2_500);
    }
    // The cluster is healthy for so long that the oldest records must go.
    plan.trouble_ms += 3_000;
}

/// While the leader relocates an old topic, a follower crashes right after it has taken a snapshot. It starts without a
/// leader and without the relocations. Then machines lose power right after a purge.
fn old_topic(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.trim_beside_an_old_topic(rng.random_range(1..=2));
    plan.set_buggify_point("late_read", 300);
    plan.workloads.insert(&Backups { pause_ms_mean: 2_000, bucket: None });
    plan.trouble_ms = FORMED_MS;
    if plan.nodes > 1 {
        let point = CrashPoint::StartRename;
        let cut_off = |for_ms| Fault::Isolate { way: LinkDirection::Both, clients: false, for_ms };
        let crash = Fault::CrashAtPoint {
            point,
            skip: 0,
            at: CrashMoment::After,
            power_seed: None,
            within_ms: 1_700,
            down_ms: 1_800,
        };
        // The first node leads.
        plan.append_fault(FaultTarget::Node(2), cut_off(2_500), 2_490);
        plan.append_fault(FaultTarget::Node(2), crash, 1_710);
        plan.append_fault(FaultTarget::Node(2), cut_off(3_300), 3_300);
    }

    for _ in 0..3 {
        let point = CrashPoint::StartRename;
        let power_seed = Some(rng.random());
        let node = plan.any_node(rng);
        let loss =
            Fault::CrashAtPoint { point, skip: 0, at: CrashMoment::After, power_seed, within_ms: 1_500, down_ms: 1 };
        plan.append_fault(node, Fault::SlowDisk { for_ms: 2_000, step_ms_max: 20, power_seed: None }, 0);
        plan.append_fault(node, loss, 2_500);
    }
}

/// The clients send more than the disk has room for. Later only their small batches fit, and the log often forgets a
/// producer that has several batches on the way.
fn filling_disk(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.config.segment_bytes_max = 64 << 10;
    plan.traffic.record_bytes_max = 4 << 10;
    plan.traffic.pause_ms_mean = 20;
    plan.trouble_ms = 300;
    let free_bytes = rng.random_range(RESERVE_BYTES / 8..RESERVE_BYTES / 4);
    plan.append_fault(FaultTarget::Leader, Fault::DiskFull { for_ms: 1_500, free_bytes }, 1_600);
    plan.limits.producer_bytes = 700;
    plan.workloads.update(|idempotent: &mut Idempotent| idempotent.producers = 3);
    plan.workloads.update(|kafka: &mut Kafka| kafka.producers = 1);
    for _ in 0..30 {
        let free_bytes = RESERVE_BYTES + rng.random_range(2 << 10..8 << 10);
        plan.append_fault(FaultTarget::Leader, Fault::DiskFull { for_ms: 199, free_bytes }, 200);
    }
}

/// A purge cannot write the new start of the log, and the node goes down before the next purge can.
fn failing_purge(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.use_small_segments();
    plan.traffic.pause_ms_mean = 50;
    for what in [DiskError::Write, DiskError::Sync] {
        plan.append_fault(
            FaultTarget::Leader,
            Fault::DiskErrors { what, path: "start.tmp".to_owned(), for_ms: 700 },
            10,
        );
        plan.append_fault(FaultTarget::Leader, Fault::CrashInTrim { after_ops: 60, power_seed: None, down_ms: 1 }, 500);
        plan.append_fault(FaultTarget::Leader, draw("power_loss", plan.nodes, rng), 2_500);
    }
}

/// Each step on a blocking thread takes long, also the change of a policy. Tails fall far behind.
fn slow_node(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    plan.workloads.update(|access: &mut AccessControl| access.has_intruders = true);
    plan.workloads.update(|native: &mut Native| native.slow_tails = 2);
    plan.trouble_ms = 3_000;
    let step_ms_max = rng.random_range(100..=300);
    plan.append_fault(FaultTarget::Leader, Fault::SlowDisk { for_ms: 6_000, step_ms_max, power_seed: None }, 6_000);
}

/// The only writer knows how much the partition has, and sets a size limit just above it.
fn limit_after_a_trim(plan: &mut Plan, _: &mut ChaCha12Rng) {
    plan.config.segment_bytes_max = 32 << 10;
    plan.topics = Topics::default();
    plan.trouble_ms = 10_000;
    plan.traffic = Traffic::default();
    plan.workloads = Default::default();
    plan.workloads.insert(&Trimming { trimming_writers: 1, ..Trimming::default() });
}
