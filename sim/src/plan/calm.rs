//! Calm plans: a few faults that last long, and no others. The checks of a bound need an undisturbed rest of the
//! cluster for many seconds, which ordinary plans never have.

use super::expand::RESERVE_BYTES;
use super::{Fault, Plan, Planned, Target, Workload};
use rand::RngExt as _;
use seedlog_runtime::rng::keyed;

/// The share of the plans for several nodes that are calm.
const SHARE: f64 = 0.25;
/// The cluster has formed by then.
const BEGIN_MS: u64 = 5_000;
const FOR_MS: u64 = 18_000;

impl Plan {
    pub(super) fn sometimes_calm(mut self) -> Plan {
        let mut rng = keyed(self.seed, &["plan".into(), "calm".into()]);
        if self.nodes == 1 || !rng.random_bool(SHARE) {
            return self;
        }
        let any = Target::Node(rng.random_range(1..=self.nodes));
        let at = |after_ms, node, fault| Planned { at_ms: BEGIN_MS + after_ms, node, fault };
        let full = Fault::DiskFull { for_ms: FOR_MS, free_bytes: RESERVE_BYTES - 1 };
        self.faults = match rng.random_range(0..3) {
            0 => vec![at(0, any, Fault::Namesake), at(0, Target::Leader, Fault::StalledDisk { for_ms: FOR_MS })],
            1 => {
                self.config.dead_server_grace_ms = 5_000;
                vec![at(0, any, Fault::MuteGossip { for_ms: FOR_MS }), at(0, Target::Leader, full)]
            }
            _ => {
                self.config.gossip_encrypted = true;
                let rotation = Fault::RotateGossipKey { step_ms: rng.random_range(300..=1_000) };
                // The first node leads. The node that restarts at the end knows only the new key.
                let followers = (2..=self.nodes).map(|number| at(0, Target::Node(number), full.clone()));
                let restart = at(FOR_MS, any, Fault::ProcessCrash { down_ms: 1 });
                followers.chain([at(0, Target::default(), rotation), restart]).collect()
            }
        };
        self.workload =
            Workload { record_bytes_max: 32, batch_records_max: 1, pause_ms_mean: 400, ..Workload::default() };
        if rng.random_bool(0.5) {
            let workload = &mut self.workload;
            (workload.refused_writers, workload.retention_ms_mean, workload.retention_bytes) = (1, 500, 200 << 10);
        }
        (self.topics.life_ms_mean, self.topics.copier) = (0, false);
        (self.trouble_ms, self.network.loss_per_mille) = (BEGIN_MS + FOR_MS + 500, 0);
        // A node that does not start for long would rightly be removed.
        self.last_rot_seed = None;
        (self.previous_version, self.to_next_version, self.buggify) = (Vec::new(), false, Vec::new());
        self
    }
}
