//! The counters of repairs and scrubs, for the metrics. They begin at 0 at each start of a node.
//!
//! The counters exist before the [`Node`](crate::Node), because the start-up repair counts, too.

use seedlog_log::ScrubOutcome;
use seedlog_runtime::{Mutex, clock};
use std::sync::{Arc, MutexGuard};

/// The counters of one node. Cheap to clone.
#[derive(Clone, Default)]
pub struct RepairCounters {
    counts: Arc<Mutex<RepairCounts>>,
}

/// The values of [`RepairCounters`] at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RepairCounts {
    /// Whether the start-up repair is in progress.
    pub is_repairing: bool,
    /// Entries that peers sent for the start-up repair, used or not.
    pub repaired_entries: u64,
    /// Entries that this node sent to peers for their repairs.
    pub served_entries: u64,
    /// How many bytes of store files scrubs read and found sound.
    pub scrubbed_bytes: u64,
    /// Completed scrubs.
    pub scrub_passes: u64,
    /// Damaged segments that scrubs found. A segment that stays damaged counts in each scrub.
    pub scrub_damaged_segments: u64,
    /// When the last scrub ended, by the wall clock. `None` before the first.
    pub scrub_ended_ms: Option<u64>,
}

impl RepairCounters {
    pub fn now(&self) -> RepairCounts {
        *self.lock()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, RepairCounts> {
        self.counts.lock()
    }

    /// Counts one step of a scrub.
    pub(crate) fn record_scrub_step(&self, step: &ScrubOutcome) {
        let mut counts = self.lock();
        match step {
            ScrubOutcome::Sound { bytes } => counts.scrubbed_bytes += bytes,
            ScrubOutcome::Damaged { .. } => counts.scrub_damaged_segments += 1,
            ScrubOutcome::End => {
                counts.scrub_ended_ms = Some(clock::wall_ms());
                counts.scrub_passes += 1;
            }
        }
    }
}
