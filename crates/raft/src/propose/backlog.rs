//! [`Backlog`]: limits the uncommitted entries that a node has proposed or forwarded, to what is committed in a given
//! time.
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
const LIMIT_LEAST: usize = 512 << 10;

pub(crate) struct Backlog {
    /// Has `bytes_max` permits. An entry takes the part of them that its bytes are of the limit.
    shares: Arc<Semaphore>,
    bytes: AtomicUsize,
    limit: AtomicUsize,
    bytes_max: usize,
    target: Duration,
}

/// The place of an uncommitted entry in the backlog.
pub(crate) struct Place {
    backlog: Arc<Backlog>,
    bytes: usize,
    /// The bytes of this entry and of those before it.
    queued_bytes: usize,
    since: Instant,
    _share: OwnedSemaphorePermit,
}

impl Backlog {
    /// The backlog never has more than `bytes_max`. An entry should be committed within `target`.
    pub fn new(bytes_max: usize, target: Duration) -> Arc<Backlog> {
        let shares = Arc::new(Semaphore::new(bytes_max));
        Arc::new(Backlog { shares, bytes: 0.into(), limit: bytes_max.into(), bytes_max, target })
    }

    /// Waits until the entry fits. An entry that is larger than the limit waits until the backlog is empty.
    pub async fn enter(self: &Arc<Backlog>, bytes: usize) -> Place {
        let share = (bytes.saturating_mul(self.bytes_max) / self.limit.load(Relaxed)).min(self.bytes_max);
        let share = self.shares.clone().acquire_many_owned(share as u32).await.expect("it is never closed");
        let queued_bytes = self.bytes.fetch_add(bytes, Relaxed) + bytes;
        Place { backlog: self.clone(), bytes, queued_bytes, since: clock::now(), _share: share }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    fn adapt(&self, queued_bytes: usize, took: Duration) {
        let fitting = (queued_bytes as f64 * self.target.div_duration_f64(took)) as usize;
        let fitting = fitting.clamp(LIMIT_LEAST.min(self.bytes_max / 8), self.bytes_max);
        // A short queue that is fast does not show how long the queue may be.
        if took > self.target {
            self.limit.store(fitting, Relaxed);
        } else {
            self.limit.fetch_max(fitting, Relaxed);
        }
    }
}

impl Place {
    pub fn committed(self) {
        self.backlog.adapt(self.queued_bytes, self.since.elapsed());
    }
}

impl Drop for Place {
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
            backlog.adapt(queued_mib * MIB, Duration::from_millis(took_ms));
            Vec::from_iter(std::iter::from_fn(|| backlog.enter(MIB).now_or_never())).len()
        };
        assert_eq!(fitting_after(1, 1000), 32);
        assert_eq!(fitting_after(32, 24_000), 4);
        assert_eq!(fitting_after(1, 60_000), 1);
        assert_eq!(fitting_after(1, 10), 32);
        assert_eq!(backlog.bytes(), 0);
    }
}
