//! Draws the compacted topic of a plan.

use super::{Buggified, Plan};
use rand::RngExt as _;
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

/// The settings of the topic [`CHANGELOG`](crate::histories::CHANGELOG), and its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Compaction {
    pub partitions: u32,
    /// How many keys the map of a pass holds.
    pub map_keys: usize,
    pub tombstone_retention_ms: u64,
    pub lag_ms_min: u64,
    /// If one of these two is not 0, the policy is `compact,delete`.
    pub retention_bytes: u64,
    pub retention_age_ms: u64,
    /// Mean pause between two batches for one partition.
    pub pause_ms_mean: u64,
    /// Whether each partition has a consumer that builds tables.
    pub has_readers: bool,
    /// Whether an administrator changes a setting in the middle of some passes.
    pub changes_settings: bool,
    /// Whether an administrator trims the partition in the middle of some passes.
    pub trims: bool,
    /// With a mirror: when it stops for some seconds, and then copies only this topic up to its end.
    pub mirror_pause_at_ms: Option<u64>,
}

impl Default for Compaction {
    fn default() -> Compaction {
        Compaction {
            partitions: 1,
            map_keys: 64,
            tombstone_retention_ms: 1_000,
            lag_ms_min: 0,
            retention_bytes: 0,
            retention_age_ms: 0,
            pause_ms_mean: 100,
            has_readers: false,
            changes_settings: false,
            trims: false,
            mirror_pause_at_ms: None,
        }
    }
}

impl Compaction {
    pub fn has_retention(&self) -> bool {
        self.retention_bytes > 0 || self.retention_age_ms > 0
    }
}

/// The mirror is not killed for this long after its pause begins.
const MIRROR_PAUSE_MS: u64 = 8_000;
/// A plan with a calm start has no fault for this long.
const CALM_MS: u64 = 10_000;

impl Plan {
    /// Two of five seeds have a compacted topic, and none of them has a focus. The policies take turns, so that any 25
    /// seeds in a row have all of them.
    pub(super) fn sometimes_compacted(self) -> Plan {
        if self.seed % 5 >= 2 {
            return self;
        }

        let turn = (self.seed / 5 * 2 + self.seed % 5) % 10;
        let plan = if matches!(turn, 1 | 4) { self.with_calm_start() } else { self.with_compaction(turn) };

        // The responses of the last release cannot describe a gap.
        let has_last_release = !plan.previous_version.is_empty() && !plan.to_next_version;
        Plan { compaction: plan.compaction.filter(|_| !has_last_release), ..plan }
    }

    fn with_compaction(mut self, turn: u64) -> Plan {
        let mut rng = keyed(self.seed, &["plan".into(), "compaction".into()]);
        let partitions = if rng.random_bool(0.7) { 1 } else { 2 };
        let mut compaction = Compaction {
            partitions,
            map_keys: [3, 8, 64, 64][rng.random_range(0..4usize)],
            tombstone_retention_ms: [0, 300, 1_500, 4_000][rng.random_range(0..4usize)],
            lag_ms_min: if rng.random_bool(0.25) { rng.random_range(300..2_000) } else { 0 },
            pause_ms_mean: rng.random_range(50..150) * u64::from(partitions),
            has_readers: true,
            changes_settings: rng.random_bool(0.7),
            ..Compaction::default()
        };
        match turn {
            6 | 7 => compaction.retention_bytes = rng.random_range(2 << 10..7 << 10),
            2 | 9 => compaction.retention_age_ms = rng.random_range(2_000..6_000),
            5 => compaction.trims = true,
            _ => {}
        }

        let points = [
            ("small_compaction", 500),
            ("late_compaction", 100),
            ("stale_compaction", 150),
            ("eager_compaction", 1_000),
        ];
        for (point, per_mille) in points {
            if rng.random_bool(0.8) {
                self.set_point(point, per_mille);
            }
        }

        if let Some(mirroring) = &mut self.mirror {
            let at_ms = rng.random_range(self.trouble_ms / 4..self.trouble_ms / 2);
            mirroring.crashes.retain(|it| it.at_ms + it.down_ms < at_ms || it.at_ms > at_ms + MIRROR_PAUSE_MS);
            compaction.mirror_pause_at_ms = Some(at_ms);
            // A mirror can miss a deletion only if it has copied the value before its pause.
            if rng.random_bool(0.6) {
                mirroring.destination.faults.retain(|planned| planned.at_ms > at_ms + MIRROR_PAUSE_MS);
            }
        }
        Plan { compaction: Some(compaction), ..self }
    }

    /// Postpones all faults, so that many passes keep up with a fast producer. The partition stays far below its size
    /// limit, although the segments hold more than that. A suspended mirror finds all its keys overwritten.
    fn with_calm_start(mut self) -> Plan {
        let mut compaction = Compaction {
            tombstone_retention_ms: 300,
            retention_bytes: 15_000,
            pause_ms_mean: 50,
            has_readers: true,
            ..Compaction::default()
        };
        self.postpone_faults(CALM_MS);

        // Nothing holds back a pass, or purges the segments that it has compacted.
        self.limits.extents = 0;
        self.workload.trim_ms_mean = 0;
        self.workload.retention_ms_mean = 0;
        self.buggify.retain(|it| !["late_compaction", "stale_compaction", "early_relocation"].contains(&&*it.point));
        self.set_point("eager_compaction", 1_000);

        if let Some(mirroring) = &mut self.mirror {
            mirroring.destination.postpone_faults(CALM_MS);
            for crash in &mut mirroring.crashes {
                crash.at_ms += CALM_MS;
            }
            compaction.mirror_pause_at_ms = Some(CALM_MS - MIRROR_PAUSE_MS);
            // An expired tombstone would stop the single run.
            compaction.tombstone_retention_ms = MIRROR_PAUSE_MS;
        }
        Plan { compaction: Some(compaction), ..self }
    }

    pub(super) fn postpone_faults(&mut self, by_ms: u64) {
        self.trouble_ms += by_ms;
        for planned in &mut self.faults {
            planned.at_ms += by_ms;
        }
    }

    pub(super) fn set_point(&mut self, point: &str, per_mille: u32) {
        self.buggify.retain(|it| it.point != point);
        self.buggify.push(Buggified { point: point.to_owned(), per_mille });
    }

    /// Whether a pass that is due must begin soon. Otherwise the leader may rest for minutes after a slow pass, or may
    /// lack extents.
    pub fn compacts_promptly(&self) -> bool {
        let is_eager = self.buggify.iter().any(|it| it.point == "eager_compaction" && it.per_mille == 1_000);
        self.compaction.is_some() && is_eager && self.limits.extents == 0
    }
}
