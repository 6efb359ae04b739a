//! Backpressure for proposals. The backlog consists of the uncommitted entries that a node has proposed or forwarded.
//! Its size is limited to what the cluster can commit within a target latency.
//!
//! A caller's memory becomes free when the caller gives up, but its entry stays in the queue to the other nodes.
//! Without this limit, writers that are faster than the network would make the queue longer until every write times
//! out.
//!
//! The limit follows from Little's law: if an entry with `n` bytes in the queue took the time `t`, the queue may have
//! `n * target / t` bytes.
//!
//! Admission is fair, but an admitted entry still waits for all entries before it. So the target is much shorter while
//! several applications write.

use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{FairPermit, FairSemaphore, Mutex, ResourceOwner};
use seedlog_shares::BudgetUsage;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// The limit stays above this size, because a shorter queue does not help against a long round trip or a slow sync.
const LIMIT_BYTES_MIN: usize = 512 << 10;
/// The target latency while several applications write.
const SHARED_TARGET_LATENCY: Duration = Duration::from_millis(50);
/// The target is at least this multiple of the latency without a queue. Otherwise a long round trip or a slow sync
/// would keep the limit at its minimum.
const UNLOADED_LATENCY_FACTOR: u32 = 4;
/// A slower entry moves the latency without a queue by this fraction of the difference. One stall would otherwise raise
/// the target for good, because the longer queue then prevents another measurement.
const UNLOADED_RISE_DIVISOR: u32 = 16;
/// How long the backlog counts as shared after two applications have written in succession.
const SHARED_FOR: Duration = Duration::from_secs(10);

pub(crate) struct Backlog {
    /// Has a fixed total of `bytes_max` permits. An entry takes `bytes * bytes_max / limit` of them, so the limit can
    /// change without resizing the semaphore.
    shares: FairSemaphore,
    bytes: AtomicUsize,
    limit: AtomicUsize,
    bytes_max: usize,
    target_latency_max: Duration,
    recent: Mutex<RecentWrites>,
}

/// What the target latency depends on.
#[derive(Default)]
struct RecentWrites {
    last_owner: Option<ResourceOwner>,
    owner_changed_at: Option<Instant>,
    /// The latency of an entry that has almost no queue before it.
    unloaded_latency: Duration,
}

impl RecentWrites {
    fn note_latency(&mut self, latency: Duration, had_queue: bool) {
        if latency < self.unloaded_latency {
            self.unloaded_latency = latency;
        } else if !had_queue {
            self.unloaded_latency += (latency - self.unloaded_latency) / UNLOADED_RISE_DIVISOR;
        }
    }
}

/// Counts an uncommitted entry towards the backlog until it is dropped.
pub(crate) struct BacklogPermit {
    backlog: Arc<Backlog>,
    bytes: usize,
    /// The bytes of this entry and of those before it.
    queued_bytes: usize,
    since: Instant,
    _share: FairPermit,
}

impl Backlog {
    /// The backlog never has more than `bytes_max`. An entry should be committed within `target_latency_max`.
    pub fn new(bytes_max: usize, target_latency_max: Duration) -> Arc<Backlog> {
        Arc::new(Backlog {
            shares: FairSemaphore::new(bytes_max),
            bytes: 0.into(),
            limit: bytes_max.into(),
            bytes_max,
            target_latency_max,
            recent: Mutex::default(),
        })
    }

    /// Waits until the entry fits into the share of `owner`. An entry that is larger than the limit waits until the
    /// backlog is empty.
    pub async fn enter(self: &Arc<Backlog>, owner: &ResourceOwner, bytes: usize) -> BacklogPermit {
        self.note_writer(owner);
        let share = bytes.saturating_mul(self.bytes_max) / self.limit.load(Relaxed);
        let share = self.shares.acquire(owner, share).await;
        let queued_bytes = self.bytes.fetch_add(bytes, Relaxed) + bytes;
        BacklogPermit { backlog: self.clone(), bytes, queued_bytes, since: clock::now(), _share: share }
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// The bytes of each owner, and the current limit.
    pub fn usage(&self) -> BudgetUsage<ResourceOwner> {
        let limit = self.limit.load(Relaxed);
        let mut usage = BudgetUsage { budget: limit, ..self.shares.usage() };
        for (_, amount) in &mut usage.holdings {
            *amount = amount.saturating_mul(limit) / self.bytes_max;
        }
        usage
    }

    pub fn waiter_count_of(&self, owner: &ResourceOwner) -> usize {
        self.shares.waiter_count_of(owner)
    }

    fn note_writer(&self, owner: &ResourceOwner) {
        let mut recent = self.recent.lock();
        if recent.last_owner.replace(owner.clone()).is_some_and(|last| last != *owner) {
            recent.owner_changed_at = Some(clock::now());
        }
    }

    fn target_latency(&self) -> Duration {
        let recent = self.recent.lock();
        let is_shared = recent.owner_changed_at.is_some_and(|changed_at| changed_at.elapsed() < SHARED_FOR);
        if !is_shared {
            return self.target_latency_max;
        }
        SHARED_TARGET_LATENCY.max(recent.unloaded_latency * UNLOADED_LATENCY_FACTOR).min(self.target_latency_max)
    }

    /// Learns from the commit of an entry of `bytes` bytes. `queued_bytes` includes the entries before it.
    fn adjust_limit(&self, bytes: usize, queued_bytes: usize, latency: Duration) {
        let limit_min = LIMIT_BYTES_MIN.min(self.bytes_max / 8);
        let had_queue = queued_bytes > limit_min.max(bytes);
        self.recent.lock().note_latency(latency, had_queue);

        let target_latency = self.target_latency();
        let new_limit = (queued_bytes as f64 * target_latency.div_duration_f64(latency)) as usize;
        let new_limit = new_limit.clamp(limit_min, self.bytes_max);
        // A fast commit never lowers the limit, because the queue may just have been short.
        if latency > target_latency {
            self.limit.store(new_limit, Relaxed);
        } else {
            self.limit.fetch_max(new_limit, Relaxed);
        }
    }
}

impl BacklogPermit {
    /// Releases the permit, and adjusts the limit to the time that the commit took.
    pub fn note_committed(self) {
        self.backlog.adjust_limit(self.bytes, self.queued_bytes, self.since.elapsed());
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
    use seedlog_runtime::ids::NodeId;

    const MIB: usize = 1 << 20;
    const BACKFILL: ResourceOwner = ResourceOwner::Follower { node_id: NodeId(1) };
    const MODEST: ResourceOwner = ResourceOwner::Follower { node_id: NodeId(2) };

    fn fill(backlog: &Arc<Backlog>) -> Vec<BacklogPermit> {
        Vec::from_iter(std::iter::from_fn(|| backlog.enter(&BACKFILL, MIB).now_or_never()))
    }

    /// How many MiB one owner can add after the commit of an entry of 1 MiB.
    fn fitting_after(backlog: &Arc<Backlog>, queued_mib: usize, took_ms: u64) -> usize {
        backlog.adjust_limit(MIB, queued_mib * MIB, Duration::from_millis(took_ms));
        fill(backlog).len()
    }

    #[tokio::test]
    async fn the_backlog_takes_what_the_leader_commits_within_the_target() {
        let backlog = Backlog::new(32 * MIB, Duration::from_secs(3));
        assert_eq!(fitting_after(&backlog, 1, 1000), 28);
        assert_eq!(fitting_after(&backlog, 32, 12_000), 7);
        assert_eq!(fitting_after(&backlog, 1, 60_000), 1);
        assert_eq!(fitting_after(&backlog, 1, 10), 28);
        assert_eq!(backlog.bytes(), 0);
    }

    #[tokio::test]
    async fn a_second_writer_enters_at_once_and_shortens_the_queue() {
        let backlog = Backlog::new(32 * MIB, Duration::from_secs(3));
        assert_eq!(fitting_after(&backlog, 32, 1000), 28);
        let full = fill(&backlog);
        assert!(backlog.enter(&MODEST, MIB).now_or_never().is_some());
        drop(full);
        assert_eq!(fitting_after(&backlog, 32, 200), 7);
    }

    async fn shared_backlog() -> Arc<Backlog> {
        let backlog = Backlog::new(32 * MIB, Duration::from_secs(3));
        drop(backlog.enter(&MODEST, MIB).await);
        drop(backlog.enter(&BACKFILL, MIB).await);
        backlog
    }

    #[tokio::test]
    async fn a_long_round_trip_does_not_keep_a_shared_backlog_at_its_minimum() {
        let backlog = shared_backlog().await;
        assert_eq!(fitting_after(&backlog, 2, 500), 1);
        let fitting: Vec<usize> = (0..100).map(|_| fitting_after(&backlog, 1, 500)).collect();
        assert_eq!(fitting.last(), Some(&3));
        assert_eq!(fitting_after(&backlog, 3, 500), 10);
    }

    #[tokio::test]
    async fn one_stall_does_not_leave_a_shared_backlog_with_a_long_queue() {
        let backlog = shared_backlog().await;
        assert_eq!(fitting_after(&backlog, 1, 200), 1);
        assert_eq!(fitting_after(&backlog, 16, 200), 3);
    }
}
