//! [`Measures`]: what a node measures while it writes, commits and applies entries, for the metrics. They begin empty
//! at each start of a node.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::histogram::Histogram;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Each sync counts for this part of the average.
const RECENT_SYNCS: u64 = 16;

pub struct Measures {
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

impl Default for Measures {
    fn default() -> Measures {
        Measures {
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

impl Measures {
    /// How often this node has seen another leader than before.
    pub fn leader_changes(&self) -> u64 {
        self.leader_changes.load(Ordering::Relaxed)
    }

    /// How many requests wait for the disk writer.
    pub fn queued(&self) -> u64 {
        self.queued.load(Ordering::Relaxed)
    }

    /// Only the disk writer calls this.
    pub(crate) fn synced(&self, took: Duration) {
        self.syncs.took(took);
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

    pub(crate) fn leader_changed(&self) {
        self.leader_changes.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that openraft has appended the entries from `first` to `last`. They replace any later ones.
    pub(crate) fn appended(&self, first: u64, last: u64) {
        let mut appended = self.appended.lock();
        while appended.pop_back_if(|(before, _)| *before >= first).is_some() {}
        appended.push_back((last, clock::now()));
    }

    /// Notes that all entries up to `last` are applied. They were committed at `began`. `proposed_here`: this node has
    /// proposed them as leader.
    pub(crate) fn applied(&self, last: u64, began: Instant, proposed_here: bool) {
        self.applies.took(began.elapsed());
        let mut appended = self.appended.lock();
        while let Some((_, since)) = appended.pop_front_if(|(upto, _)| *upto <= last) {
            if proposed_here {
                self.commits.took(began - since);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_recent_syncs_forget_a_slow_start() {
        let measures = Measures::default();
        assert_eq!(measures.recent_sync(), None);
        let ms = Duration::from_millis;
        measures.synced(ms(250));
        assert_eq!(measures.recent_sync(), Some(ms(250)));
        for _ in 0..100 {
            measures.synced(ms(5));
        }
        assert!((ms(5)..ms(6)).contains(&measures.recent_sync().unwrap()), "{:?}", measures.recent_sync());
        for _ in 0..100 {
            measures.synced(ms(260));
        }
        assert!((ms(255)..ms(261)).contains(&measures.recent_sync().unwrap()), "{:?}", measures.recent_sync());
    }

    #[tokio::test]
    async fn the_leader_measures_each_append_once_when_all_its_entries_are_committed() {
        let measures = Measures::default();
        let committed = || measures.commits.now().count();
        measures.appended(1, 3);
        measures.appended(4, 4);
        let later = clock::now() + Duration::from_secs(3);
        measures.applied(2, later, true);
        assert_eq!(committed(), 0);
        measures.applied(4, later, true);
        assert_eq!(committed(), 2);
        assert!(measures.commits.now().sum >= 6.0);
        measures.applied(4, later, true);
        assert_eq!((committed(), measures.applies.now().count()), (2, 3));
    }

    #[tokio::test]
    async fn entries_that_another_leader_replaced_are_not_measured() {
        let measures = Measures::default();
        measures.appended(1, 2);
        measures.appended(3, 9);
        measures.appended(3, 3);
        measures.applied(9, clock::now(), true);
        assert_eq!(measures.commits.now().count(), 2);
        measures.appended(10, 10);
        measures.applied(10, clock::now(), false);
        assert_eq!(measures.commits.now().count(), 2, "a follower measures no commits");
    }
}
