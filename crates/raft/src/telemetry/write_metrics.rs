//! Histograms and counters for writing, committing and applying entries. The server exports them as metrics. They are
//! reset when the node starts.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::histogram::Histogram;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Each new sync has a weight of `1 / RECENT_SYNCS` in the moving average of the sync time.
const RECENT_SYNCS: u64 = 16;

pub struct WritePathMetrics {
    /// How many entries a write batch has.
    pub batch_entries: Histogram,
    /// How long the write of a write batch takes, without its sync.
    pub writes: Histogram,
    /// How long the sync of a write batch takes.
    pub syncs: Histogram,
    /// The average of the recent syncs in nanoseconds; 0 before the first one.
    recent_sync: AtomicU64,
    /// How long entries take from the leader's log until they are committed. Only the leader measures it.
    pub commits: Histogram,
    /// How long it takes to apply one group of committed entries.
    pub applies: Histogram,
    leader_changes: AtomicU64,
    /// The requests that wait for the disk writer.
    pub(crate) queued: AtomicU64,
    /// The last index of each append that is not applied yet, and when openraft appended it.
    appended: Mutex<VecDeque<(u64, Instant)>>,
}

impl Default for WritePathMetrics {
    fn default() -> WritePathMetrics {
        WritePathMetrics {
            batch_entries: Histogram::of_counts(),
            writes: Histogram::of_durations(),
            syncs: Histogram::of_durations(),
            recent_sync: AtomicU64::new(0),
            commits: Histogram::of_durations(),
            applies: Histogram::of_durations(),
            leader_changes: AtomicU64::new(0),
            queued: AtomicU64::new(0),
            appended: Mutex::default(),
        }
    }
}

impl WritePathMetrics {
    /// How many changes of the leader this node has seen.
    pub fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// How many requests wait for the disk writer.
    pub fn queued(&self) -> u64 {
        self.queued.load(Ordering::Relaxed)
    }

    /// Records the duration of a sync. Only the writer calls this, so the average need not be updated atomically.
    pub(crate) fn record_sync(&self, took: Duration) {
        self.syncs.record_duration(took);
        let took = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX).max(1);
        let before = self.recent_sync.load(Ordering::Relaxed);
        let now = if before == 0 { took } else { before - before / RECENT_SYNCS + took / RECENT_SYNCS };
        self.recent_sync.store(now.max(1), Ordering::Relaxed);
    }

    /// The average of the recent syncs. `None` before the first one.
    pub fn recent_sync(&self) -> Option<Duration> {
        let nanos = self.recent_sync.load(Ordering::Relaxed);
        (nanos > 0).then_some(Duration::from_nanos(nanos))
    }

    pub(crate) fn record_leader_change(&self) {
        self.leader_changes.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that openraft has appended the entries from `first` to `last`. They replace any later ones.
    pub(crate) fn record_append(&self, first: u64, last: u64) {
        let mut appended = self.appended.lock();
        while appended.pop_back_if(|(before, _)| *before >= first).is_some() {}
        appended.push_back((last, clock::now()));
    }

    /// Notes that all entries up to `last` are applied. They were committed at `began`. `proposed_here`: this node has
    /// proposed them as leader.
    pub(crate) fn record_apply(&self, last: u64, began: Instant, proposed_here: bool) {
        self.applies.record_duration(began.elapsed());
        let mut appended = self.appended.lock();
        while let Some((_, since)) = appended.pop_front_if(|(upto, _)| *upto <= last) {
            if proposed_here {
                self.commits.record_duration(began - since);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_recent_syncs_forget_a_slow_start() {
        let metrics = WritePathMetrics::default();
        assert_eq!(metrics.recent_sync(), None);
        let ms = Duration::from_millis;
        metrics.record_sync(ms(250));
        assert_eq!(metrics.recent_sync(), Some(ms(250)));
        for _ in 0..100 {
            metrics.record_sync(ms(5));
        }
        assert!((ms(5)..ms(6)).contains(&metrics.recent_sync().unwrap()), "{:?}", metrics.recent_sync());
        for _ in 0..100 {
            metrics.record_sync(ms(260));
        }
        assert!((ms(255)..ms(261)).contains(&metrics.recent_sync().unwrap()), "{:?}", metrics.recent_sync());
    }

    #[tokio::test]
    async fn the_leader_measures_each_append_once_when_all_its_entries_are_committed() {
        let metrics = WritePathMetrics::default();
        let committed = || metrics.commits.now().count();
        metrics.record_append(1, 3);
        metrics.record_append(4, 4);
        let later = clock::now() + Duration::from_secs(3);
        metrics.record_apply(2, later, true);
        assert_eq!(committed(), 0);
        metrics.record_apply(4, later, true);
        assert_eq!(committed(), 2);
        assert!(metrics.commits.now().sum >= 6.0);
        metrics.record_apply(4, later, true);
        assert_eq!((committed(), metrics.applies.now().count()), (2, 3));
    }

    #[tokio::test]
    async fn entries_that_another_leader_replaced_are_not_measured() {
        let metrics = WritePathMetrics::default();
        metrics.record_append(1, 2);
        metrics.record_append(3, 9);
        metrics.record_append(3, 3);
        metrics.record_apply(9, clock::now(), true);
        assert_eq!(metrics.commits.now().count(), 2);
        metrics.record_append(10, 10);
        metrics.record_apply(10, clock::now(), false);
        assert_eq!(metrics.commits.now().count(), 2, "a follower measures no commits");
    }
}
