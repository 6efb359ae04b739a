//! What the log store, the writer and the readers of a node share: the positions of the log, and the state at the last
//! applied entry.

use super::recent_entries::RecentEntries;
use crate::telemetry::journal::Journal;
use crate::telemetry::measures::Measures;
use crate::types::{LogId, Vote};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::disk::ReadCounter;
use seedlog_runtime::{Mutex, blocking, watch};
use seedlog_state::checkpoint::Checkpoint;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// The state at the last applied entry. [`Applied`](super::applied::Applied) has the part that is read often.
pub type SharedState = Arc<Mutex<Checkpoint>>;

/// What the log store and the writer share.
pub struct SharedLog {
    pub(super) recent: Mutex<RecentEntries>,
    /// Publishes [`RecentEntries::durable_end`].
    pub(super) durable_end: watch::Sender<u64>,
    /// The vote on the disk.
    pub(super) vote: Mutex<Option<Vote>>,
    pub(super) committed: Mutex<Option<LogId>>,
    /// The index of the first entry that still has a file.
    pub(super) first_on_disk: watch::Sender<u64>,
    /// The writer's current disk operation.
    disk_operation: Mutex<Option<Wait>>,
    /// The reads and removals of files that other threads run now.
    calls: Mutex<Vec<Wait>>,
    pub journal: Journal,
    pub measures: Measures,
}

/// A step that uses the disk. It may make thousands of reads, so only the time since the last one shows a stall.
struct Wait {
    reads: ReadCounter,
    /// The count at the last look, and since when it has had this value.
    seen: u64,
    since: Instant,
}

impl Wait {
    fn new(reads: &ReadCounter) -> Wait {
        Wait { reads: reads.clone(), seen: 0, since: clock::now() }
    }

    fn is_stalled(&mut self, longest: Duration) -> bool {
        if self.reads.get() != self.seen {
            self.seen = self.reads.get();
            self.since = clock::now();
        }
        self.since.elapsed() > longest
    }
}

/// A disk operation of the writer. Drop this value when the operation has ended.
pub struct DiskOperation {
    shared: Arc<SharedLog>,
    pub reads: ReadCounter,
}

impl Drop for DiskOperation {
    fn drop(&mut self) {
        *self.shared.disk_operation.lock() = None;
    }
}

/// A read or the removal of a file, which has not ended.
pub struct DiskCall {
    shared: Arc<SharedLog>,
    reads: ReadCounter,
}

impl DiskCall {
    /// Runs the call on this thread.
    pub fn run<T>(self, call: impl FnOnce() -> T) -> T {
        self.reads.counting(call)
    }
}

impl Drop for DiskCall {
    fn drop(&mut self) {
        self.shared.calls().retain(|call| !call.reads.is_same(&self.reads));
    }
}

impl SharedLog {
    pub fn new(recent: RecentEntries, vote: Option<Vote>, committed: Option<LogId>) -> SharedLog {
        SharedLog {
            durable_end: watch::channel(recent.durable_end()).0,
            first_on_disk: watch::channel(recent.purged().map_or(0, |purged| purged.index + 1)).0,
            recent: Mutex::new(recent),
            vote: Mutex::new(vote),
            committed: Mutex::new(committed),
            disk_operation: Mutex::new(None),
            calls: Mutex::default(),
            journal: Journal::default(),
            measures: Measures::default(),
        }
    }

    /// The same log, whose steps are noted in `journal`.
    pub fn with_journal(self, journal: Journal) -> SharedLog {
        SharedLog { journal, ..self }
    }

    pub fn recent(&self) -> MutexGuard<'_, RecentEntries> {
        self.recent.lock()
    }

    pub fn begin_disk_operation(self: &Arc<SharedLog>) -> DiskOperation {
        let reads = ReadCounter::default();
        *self.disk_operation.lock() = Some(Wait::new(&reads));
        DiskOperation { shared: self.clone(), reads }
    }

    /// Whether the writer waits for the disk, and has done so for longer than `longest`.
    pub fn is_disk_stalled(&self, longest: Duration) -> bool {
        self.disk_operation.lock().as_mut().is_some_and(|wait| wait.is_stalled(longest))
    }

    /// Runs a read of the disk on a blocking thread. [`SharedLog::is_call_stalled`] notices if it does not end.
    pub async fn read<T: Send + 'static>(self: &Arc<SharedLog>, read: impl FnOnce() -> T + Send + 'static) -> T {
        let call = self.begin_call();
        blocking(move || call.run(read)).await
    }

    /// Notes that another task than the writer waits for the disk, until the result is dropped.
    pub fn begin_call(self: &Arc<SharedLog>) -> DiskCall {
        let reads = ReadCounter::default();
        self.calls().push(Wait::new(&reads));
        DiskCall { shared: self.clone(), reads }
    }

    pub fn is_call_stalled(&self, longest: Duration) -> bool {
        self.calls().iter_mut().any(|wait| wait.is_stalled(longest))
    }

    fn calls(&self) -> MutexGuard<'_, Vec<Wait>> {
        self.calls.lock()
    }

    /// Notes that the entries up to `upto`, appended in `epoch`, are durable.
    pub fn synced(&self, upto: u64, epoch: u64) {
        let mut recent = self.recent();
        recent.synced(upto, epoch);
        self.publish(&recent);
    }

    pub fn freed(&self, first_on_disk: u64) {
        self.first_on_disk.send(first_on_disk);
    }

    /// The index up to which readers take the entries to be durable.
    pub fn durable_end(&self) -> u64 {
        *self.durable_end.borrow()
    }

    pub fn committed(&self) -> Option<LogId> {
        *self.committed.lock()
    }

    pub fn publish(&self, recent: &RecentEntries) {
        let end = recent.durable_end();
        assert!(end <= recent.next_index(), "the log is durable up to index {end}, past its end");
        self.durable_end.send_if_modified(|current| std::mem::replace(current, end) != end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::disk::{Disk as _, OpenMode, RealDisk};

    #[tokio::test]
    async fn a_long_search_is_no_stall_while_its_reads_finish() {
        let longest = Duration::from_secs(9);
        let reads = ReadCounter::default();
        let mut wait = Wait { since: clock::now() - 2 * longest, ..Wait::new(&reads) };
        assert!(wait.is_stalled(longest));

        let file = RealDisk.open(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml").as_ref(), OpenMode::Read).unwrap();
        reads.counting(|| file.read_at(&mut [0], 0)).unwrap();
        assert!(!wait.is_stalled(longest));
    }
}
