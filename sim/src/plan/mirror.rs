//! Draws the second cluster, into which the log is mirrored, with faults of its own, and the crashes of the mirror.

use super::expand::PlanDensity;
use super::{Network, Plan, Topics, cluster, upgrade};
use crate::workload::Registration;
use crate::workload::access::AccessControl;
use crate::workload::backups::Backups;
use crate::workload::compaction::Compaction;
use crate::workload::idempotent::Idempotent;
use crate::workload::native::Native;
use crate::workload::retention::Trimming;
use crate::workload::search::Search;
use crate::workload::transactions::Transactions;
use rand::RngExt as _;
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorPlan {
    /// The approximate limit for records that the mirror has read and not delivered yet.
    pub buffer_bytes_max: usize,
    /// How often the mirror asks both clusters for their ids and topics.
    pub look_every_ms: u64,
    /// Whether a second mirror copies the same source at the same time.
    #[serde(default)]
    pub has_competitor: bool,
    #[serde(default, rename = "crash", skip_serializing_if = "Vec::is_empty")]
    pub crashes: Vec<MirrorCrash>,
    pub destination: Box<Plan>,
}

/// The mirror's process is killed and loses all its state; it restarts after `down_ms`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorCrash {
    pub at_ms: u64,
    pub down_ms: u64,
}

/// The site number of the destination; the source is site 0.
const DESTINATION_SITE: u32 = 1;

/// Faults of the whole network, which both clusters share. The liveness checks of a cluster know only the faults of
/// that cluster.
const NETWORK_WIDE_FAULTS: [&str; 1] = ["network_storm"];
/// Faults that change the version of a node. The simulation tells versions apart in only one cluster.
const VERSION_FAULTS: [&str; 1] = [upgrade::KIND];
/// Faults that trim the log. The destination is never trimmed, so that the whole copy can be compared.
const TRIMMING_FAULTS: [&str; 2] = ["crash_in_trim", "overtaken"];

/// Whether plans with a mirror never have this kind of fault.
fn is_excluded(kind: &str) -> bool {
    NETWORK_WIDE_FAULTS.contains(&kind) || VERSION_FAULTS.contains(&kind)
}

impl Plan {
    /// Whether the log may be trimmed during the run.
    pub fn trims(&self) -> bool {
        let trimming = |kind: &str| TRIMMING_FAULTS.contains(&kind);
        self.workloads.contains::<Trimming>()
            || self.workloads.get::<Compaction>().is_some_and(|it| it.trims || it.has_retention())
            || self.workloads.get::<Transactions>().is_some_and(|it| it.trims || it.retention_age_ms > 0)
            || self.faults.iter().any(|planned| trimming(planned.fault.kind()))
    }

    pub(super) fn add_mirror(&mut self, density: PlanDensity) {
        let mut rng = keyed(self.seed, &["plan".into(), "mirror".into()]);
        let nodes = if rng.random_bool(0.5) { 1 } else { 3 };
        let mut destination = cluster::draw(rng.random(), nodes, density);
        for plan in [&mut *self, &mut destination] {
            plan.faults.retain(|planned| !is_excluded(planned.fault.kind()));
            plan.previous_version.clear();
            plan.to_next_version = false;
            // If a node refused to start because of a flipped bit, the mirror would wait for it.
            plan.last_rot_seed = None;
        }
        // A mirror copies many records in one batch.
        self.network.message_bytes_max = Network::default().message_bytes_max;
        self.traffic.varied_records = true;

        destination.site = DESTINATION_SITE;
        destination.faults.retain(|planned| !TRIMMING_FAULTS.contains(&planned.fault.kind()));
        destination.faults.sort_by_key(|planned| planned.at_ms);
        destination.topics = Topics::default();
        destination.limits = Default::default();
        // The points are global: those of the source also apply to the destination.
        destination.buggify.clear();
        destination.workloads.insert(&Native { producers: rng.random_range(0..=1), consumers: 1, ..Native::default() });
        destination.workloads.insert(&Idempotent { producers: rng.random_range(0..=1), resumers: 0 });
        for workload in
            [Registration::of::<Search>(), Registration::of::<Backups>(), Registration::of::<AccessControl>()]
        {
            if rng.random_bool(0.2) {
                destination.add_workload(&workload);
            }
        }

        let mut crashes: Vec<MirrorCrash> = (0..rng.random_range(0..=5))
            .map(|_| MirrorCrash {
                at_ms: rng.random_range(200..self.trouble_ms),
                down_ms: rng.random_range(1..=1_500),
            })
            .collect();
        crashes.sort_by_key(|crash| crash.at_ms);
        self.mirror = Some(MirrorPlan {
            buffer_bytes_max: 1 << rng.random_range(11..=17),
            look_every_ms: rng.random_range(200..=2_000),
            has_competitor: rng.random_bool(0.3),
            crashes,
            destination: Box::new(destination),
        });
    }

    /// Gives the destination what it shares with the finished plan of its source.
    pub(super) fn align_destination(&mut self) {
        let Some(MirrorPlan { destination, crashes, .. }) = &mut self.mirror else { return };
        destination.network = self.network.clone();
        destination.trouble_ms = self.trouble_ms;
        destination.faults.retain(|planned| planned.at_ms < self.trouble_ms);
        crashes.retain(|crash| crash.at_ms < self.trouble_ms);
    }
}
