//! Notices a log that stays larger than its documented bound.

use crate::cleaner::held_back::{CleanerObstacle, HeldBackSpace};
use seedlog_log::SpaceUsage;
use seedlog_runtime::clock::{self, Instant};
use std::time::Duration;

/// The documented bound of the log is 2.5 times the live bytes, plus this many segments.
const BOUND_SEGMENTS: u64 = 19;
/// A log may exceed its bound for this many retention checks before that is reported.
const OVERSIZE_CHECKS_MAX: u32 = 30;

#[derive(Default)]
pub(super) struct SizeBoundCheck {
    oversize: Option<OversizedLog>,
}

struct OversizedLog {
    since: Instant,
    report: HeldBackSpace,
}

impl SizeBoundCheck {
    /// Compares a measurement of the log with the bound.
    pub fn note(&mut self, &SpaceUsage { live_bytes, dead_bytes, .. }: &SpaceUsage, segment_bytes: u64) {
        let bound_bytes = (live_bytes / 2).saturating_mul(5).saturating_add(BOUND_SEGMENTS * segment_bytes);
        let log_bytes = live_bytes.saturating_add(dead_bytes);

        let since = self.oversize.take().map_or_else(clock::now, |oversize| oversize.since);
        let report = HeldBackSpace::new(CleanerObstacle::TooSlow { log_bytes, bound_bytes }, dead_bytes);
        self.oversize = (log_bytes > bound_bytes).then_some(OversizedLog { since, report });
    }

    /// `Some` if the log has exceeded its bound for more than [`OVERSIZE_CHECKS_MAX`] checks.
    pub fn report(&self, check_interval: Duration) -> Option<HeldBackSpace> {
        let oversize = self.oversize.as_ref()?;
        let has_lasted = oversize.since.elapsed() > OVERSIZE_CHECKS_MAX * check_interval;
        has_lasted.then(|| oversize.report.clone())
    }
}
