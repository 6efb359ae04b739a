//! Limits the rate at which a mirror copies.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use std::num::NonZeroU64;
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct RateLimit {
    bytes_per_second: NonZeroU64,
    /// When the bytes that were counted so far are paid for.
    paid_at: Mutex<Instant>,
}

impl RateLimit {
    pub fn new(bytes_per_second: NonZeroU64) -> RateLimit {
        RateLimit { bytes_per_second, paid_at: Mutex::new(clock::now()) }
    }

    /// The size of a read, such that `concurrency` of them take about a second.
    pub fn read_bytes_max(&self, concurrency: usize) -> usize {
        self.bytes_per_second.get() as usize / concurrency
    }

    /// Counts `bytes`, and waits until the rate allows them.
    pub async fn pay(&self, bytes: usize) {
        let cost = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second.get() as f64);
        let paid_at = {
            let mut paid_at = self.paid_at.lock();
            *paid_at = clock::now().max(*paid_at) + cost;
            *paid_at
        };
        clock::sleep_until(paid_at).await;
    }
}
