//! [`DiskFullLog`]: logs that the disk is full, and that it has space again. A disk that is too small alternates between
//! the two many times a second, so each is logged at most once a minute.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const INTERVAL_MIN: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct DiskFullLog {
    /// What the last line has said.
    is_full: AtomicBool,
    full_at: Mutex<Option<Instant>>,
}

impl DiskFullLog {
    pub fn note_full(&self, wanted_bytes: u64, free_bytes: u64, reserve_bytes: u64) {
        let mut full_at = self.full_at.lock();
        if full_at.is_none_or(|at| at.elapsed() >= INTERVAL_MIN) && !self.is_full.swap(true, Ordering::Relaxed) {
            *full_at = Some(clock::now());
            tracing::warn!(wanted_bytes, free_bytes, reserve_bytes, "the disk is full, so new records are refused");
        }
    }

    /// Call this when records were accepted.
    pub fn note_space(&self) {
        if self.is_full.load(Ordering::Relaxed) && self.is_full.swap(false, Ordering::Relaxed) {
            tracing::info!("the disk has space again, and new records are accepted");
        }
    }
}
