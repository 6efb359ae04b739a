//! Draws the second cluster, into which the log is mirrored, with faults of its own, and the crashes of the mirror.

use super::expand::alone;
use super::{Config, Network, Plan, Topics, Workload, upgrade};
use rand::RngExt as _;
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mirroring {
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
const DESTINATION: u32 = 1;

/// Faults of the whole network, which both clusters share. The liveness checks of a cluster know only the faults of
/// that cluster.
const SHARED: [&str; 1] = ["network_storm"];
/// Faults that change the version of a node. The simulation tells versions apart in only one cluster.
const OF_VERSIONS: [&str; 1] = [upgrade::KIND];
/// Faults that trim the log. The destination is never trimmed, so that the whole copy can be compared.
const TRIMMING: [&str; 2] = ["crash_in_trim", "overtaken"];

/// Whether plans with a mirror never have this kind of fault.
pub fn excludes(mirror: bool, kind: &str) -> bool {
    mirror && (SHARED.contains(&kind) || OF_VERSIONS.contains(&kind))
}

impl Plan {
    /// Whether the log may be trimmed during the run.
    pub fn trims(&self) -> bool {
        let trimming = |kind: &str| TRIMMING.contains(&kind);
        let Workload { trim_ms_mean, retention_ms_mean, trimming_writers, .. } = self.workload;
        trim_ms_mean > 0
            || retention_ms_mean > 0
            || trimming_writers > 0
            || self.compaction.is_some_and(|it| it.trims || it.has_retention())
            || self.transactions.is_some_and(|it| it.trims || it.retention_age_ms > 0)
            || self.faults.iter().any(|planned| trimming(planned.fault.kind()))
    }

    pub(super) fn mirrored(mut self) -> Plan {
        let mut rng = keyed(self.seed, &["plan".into(), "mirror".into()]);
        let nodes = if rng.random_bool(0.3) { 1 } else { 3 };
        let mut destination = alone(rng.random(), Some(nodes));
        self.faults.retain(|planned| !excludes(true, planned.fault.kind()));
        self.previous_version.clear();
        self.to_next_version = false;
        // The comparison of the clusters knows neither the operator's topic nor expired groups.
        self.workload.kafka_operator = false;
        destination.config.group_retention_ms = Config::default().group_retention_ms;
        // A mirror copies many records in one batch.
        self.network.message_bytes_max = Network::default().message_bytes_max;
        destination.previous_version.clear();
        destination.to_next_version = false;
        destination.faults.retain(|planned| {
            let kind = planned.fault.kind();
            planned.at_ms < self.trouble_ms && !excludes(true, kind) && !TRIMMING.contains(&kind)
        });
        destination.workload = Workload {
            producers: rng.random_range(0..=1),
            exactly_once: rng.random_range(0..=1),
            consumers: 1,
            fetchers: rng.random_range(0..=1),
            appenders: 0,
            slow_tails: 0,
            trimming_writers: 0,
            fencers: 0,
            trim_ms_mean: 0,
            retention_ms_mean: 0,
            cluster_producers: 0,
            cluster_consumers: 0,
            kafka_producers: 0,
            kafka_readers: 0,
            kafka_admin: false,
            members: 0,
            patient_members: 0,
            kafka_members: 0,
            kafka_consumers: 0,
            kafka_operator: false,
            short_sessions: 0,
            ..destination.workload
        };
        destination.topics = Topics::default();
        destination.limits = Default::default();
        destination.site = DESTINATION;
        destination.network = self.network.clone();
        destination.trouble_ms = self.trouble_ms;
        // The points are global: those of the source also apply to the destination.
        destination.buggify.clear();
        // If a node refused to start because of a flipped bit, the mirror would wait for it.
        destination.last_rot_seed = None;
        self.last_rot_seed = None;
        let mut crashes: Vec<MirrorCrash> = (0..rng.random_range(0..=5))
            .map(|_| MirrorCrash {
                at_ms: rng.random_range(200..self.trouble_ms),
                down_ms: rng.random_range(1..=1_500),
            })
            .collect();
        crashes.sort_by_key(|crash| crash.at_ms);
        self.mirror = Some(Mirroring {
            buffer_bytes_max: 1 << rng.random_range(11..=17),
            look_every_ms: rng.random_range(200..=2_000),
            has_competitor: rng.random_bool(0.3),
            crashes,
            destination: Box::new(destination),
        });
        self
    }
}
