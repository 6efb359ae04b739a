//! What the log store, the writer and the readers of a node share: the positions of the log, and the state at the last
//! applied entry.

use super::recent_entries::RecentEntries;
use crate::journal::Journal;
use crate::measures::Measures;
use crate::types::{LogId, Vote};
use seedlog_log::Checkpoint;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, watch};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The fold at the last applied entry. [`Applied`](super::applied::Applied) has the part that is read often.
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
    /// When the writer began its current disk operation. `None` between two operations.
    disk_operation: Mutex<Option<Instant>>,
    /// When each read or removal of a file began that a thread runs now.
    calls: Mutex<Vec<Instant>>,
    pub journal: Journal,
    pub measures: Measures,
}

/// A disk operation of the writer. Drop this value when the operation has ended.
pub struct DiskOperation {
    shared: Arc<SharedLog>,
}

impl Drop for DiskOperation {
    fn drop(&mut self) {
        *self.shared.disk_operation.lock().expect("no holder panics") = None;
    }
}

/// A read or the removal of a file, which has not ended.
pub struct DiskCall {
    shared: Arc<SharedLog>,
    began: Instant,
}

impl Drop for DiskCall {
    fn drop(&mut self) {
        let mut calls = self.shared.calls();
        if let Some(at) = calls.iter().position(|began| *began == self.began) {
            calls.remove(at);
        }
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
        self.recent.lock().expect("no holder panics")
    }

    pub fn begin_disk_operation(self: &Arc<SharedLog>) -> DiskOperation {
        *self.disk_operation.lock().expect("no holder panics") = Some(clock::now());
        DiskOperation { shared: self.clone() }
    }

    /// Whether the writer waits for the disk, and has done so for longer than `longest`.
    pub fn is_disk_stalled(&self, longest: Duration) -> bool {
        self.disk_operation.lock().expect("no holder panics").is_some_and(|since| since.elapsed() > longest)
    }

    /// Runs a read of the disk on a blocking thread. [`SharedLog::is_call_stalled`] notices if it does not end.
    pub async fn read<T: Send + 'static>(self: &Arc<SharedLog>, read: impl FnOnce() -> T + Send + 'static) -> T {
        let call = self.begin_call();
        blocking(move || (read(), drop(call)).0).await
    }

    /// Notes that another task than the writer waits for the disk, until the result is dropped.
    pub fn begin_call(self: &Arc<SharedLog>) -> DiskCall {
        let mut calls = self.calls();
        let began = clock::now();
        calls.push(began);
        DiskCall { shared: self.clone(), began }
    }

    pub fn is_call_stalled(&self, longest: Duration) -> bool {
        self.calls().first().is_some_and(|began| began.elapsed() > longest)
    }

    fn calls(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.calls.lock().expect("no holder panics")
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
        *self.committed.lock().expect("no holder panics")
    }

    pub fn publish(&self, recent: &RecentEntries) {
        let end = recent.durable_end();
        assert!(end <= recent.next_index(), "the log is durable up to index {end}, past its end");
        self.durable_end.send_if_modified(|current| std::mem::replace(current, end) != end);
    }
}
