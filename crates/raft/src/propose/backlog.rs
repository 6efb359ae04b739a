//! Backpressure for proposals. The backlog consists of the uncommitted entries that a node has proposed or forwarded.
//! Its size is limited to what the cluster can commit within a target latency.
//!
//! A caller's memory becomes free when the caller gives up, but its entry stays in the queue to the other nodes.
//! Without this limit, writers that are faster than the network would make the queue longer until every write times
//! out.
//!
//! The limit follows from Little's law: if an entry with `n` bytes in the queue took the time `t`, the queue may have
//! `n * target / t` bytes.

use seedlog_runtime::clock::{self, Instant};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The limit stays above this size, because a shorter queue does not help against a long round trip or a slow sync.
const LIMIT_BYTES_MIN: usize = 512 << 10;

pub(crate) struct Backlog {
    /// Has a fixed total of `bytes_max` permits. An entry takes `bytes * bytes_max / limit` of them, so the limit can
    /// change without resizing the semaphore.
    shares: Arc<Semaphore>,
    bytes: AtomicUsize,
    limit: AtomicUsize,
    bytes_max: usize,
    target_latency: Duration,
}

/// Counts an uncommitted entry towards the backlog until it is dropped.
pub(crate) struct BacklogPermit {
    backlog: Arc<Backlog>,
    bytes: usize,
    /// The bytes of this entry and of those before it.
    queued_bytes: usize,
    since: Instant,
    _share: OwnedSemaphorePermit,
}

impl Backlog {
    /// The backlog never has more than `bytes_max`. An entry should be committed within `target_latency`.
    pub fn new(bytes_max: usize, target_latency: Duration) -> Arc<Backlog> {
        let shares = Arc::new(Semaphore::new(bytes_max));
        Arc::new(Backlog { shares, bytes: 0.into(), limit: bytes_max.into(), bytes_max, target_latency })
    }

    /// Waits until the entry fits. An entry that is larger than the limit waits until the backlog is empty.
    pub async fn enter(self: &Arc<Backlog>, bytes: usize) -> BacklogPermit {
        let share = (bytes.saturating_mul(self.bytes_max) / self.limit.load(Relaxed)).min(self.bytes_max);
        let share = self.shares.clone().acquire_many_owned(share as u32).await.expect("it is never closed");
        let queued_bytes = self.bytes.fetch_add(bytes, Relaxed) + bytes;
        BacklogPermit { backlog: self.clone(), bytes, queued_bytes, since: clock::now(), _share: share }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    fn adjust_limit(&self, queued_bytes: usize, latency: Duration) {
        let new_limit = (queued_bytes as f64 * self.target_latency.div_duration_f64(latency)) as usize;
        let new_limit = new_limit.clamp(LIMIT_BYTES_MIN.min(self.bytes_max / 8), self.bytes_max);
        // A fast commit never lowers the limit, because the queue may just have been short.
        if latency > self.target_latency {
            self.limit.store(new_limit, Relaxed);
        } else {
            self.limit.fetch_max(new_limit, Relaxed);
        }
    }
}

impl BacklogPermit {
    /// Releases the permit, and adjusts the limit to the time that the commit took.
    pub fn note_committed(self) {
        self.backlog.adjust_limit(self.queued_bytes, self.since.elapsed());
    }
}

impl Drop for BacklogPermit {
    fn drop(&mut self) {
        self.backlog.bytes.fetch_sub(self.bytes, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[tokio::test]
    async fn the_backlog_takes_what_the_leader_commits_within_the_target() {
        const MIB: usize = 1 << 20;
        let backlog = Backlog::new(32 * MIB, Duration::from_secs(3));
        let fitting_after = |queued_mib: usize, took_ms| {
            backlog.adjust_limit(queued_mib * MIB, Duration::from_millis(took_ms));
            Vec::from_iter(std::iter::from_fn(|| backlog.enter(MIB).now_or_never())).len()
        };
        assert_eq!(fitting_after(1, 1000), 32);
        assert_eq!(fitting_after(32, 24_000), 4);
        assert_eq!(fitting_after(1, 60_000), 1);
        assert_eq!(fitting_after(1, 10), 32);
        assert_eq!(backlog.bytes(), 0);
    }
}
