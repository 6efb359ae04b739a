//! The state that the log store, the writer and the readers of a node share: the positions of the log, the applied
//! state, and the disk operations in progress, which are tracked to detect a stalled disk.

use super::recent_entries::RecentEntries;
use crate::telemetry::trace_events::TraceEventBuffer;
use crate::telemetry::write_metrics::WritePathMetrics;
use crate::types::{LogId, Vote};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::disk::ReadCounter;
use seedlog_runtime::{Mutex, RwLock, blocking, watch};
use seedlog_state::checkpoint::Checkpoint;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// The state at the last applied entry. [`AppliedSummary`](super::applied::AppliedSummary) has the part that is
/// read often. A reader that panics does not poison this kind of lock, and so does not stop the state machine.
pub type SharedState = Arc<RwLock<Checkpoint>>;

/// What the log store and the writer share.
pub struct SharedLog {
    pub(super) recent: Mutex<RecentEntries>,
    /// Publishes [`RecentEntries::durable_end`].
    pub(super) durable_end: watch::Sender<u64>,
    /// The vote on the disk.
    pub(super) vote: Mutex<Option<Vote>>,
    /// The term of the newest vote, which may still be on its way to the disk.
    pub(super) term: Mutex<u64>,
    pub(super) committed: Mutex<Option<LogId>>,
    /// The index of the first entry that still has a file.
    pub(super) first_on_disk: watch::Sender<u64>,
    /// The writer's current disk operation.
    writer_io: Mutex<Option<StallDetector>>,
    /// The reads and removals of files that other threads run now.
    background_io: Mutex<Vec<StallDetector>>,
    pub trace_events: TraceEventBuffer,
    pub write_metrics: WritePathMetrics,
}

/// Detects that one disk operation has stalled. An operation may consist of thousands of reads, so the timeout restarts
/// whenever the number of reads has changed.
struct StallDetector {
    reads: ReadCounter,
    /// The number of reads at the last check. `since` is when this value was first seen.
    last_read_count: u64,
    since: Instant,
}

impl StallDetector {
    fn new(reads: &ReadCounter) -> StallDetector {
        StallDetector { reads: reads.clone(), last_read_count: 0, since: clock::now() }
    }

    fn is_stalled(&mut self, timeout: Duration) -> bool {
        if self.reads.get() != self.last_read_count {
            self.last_read_count = self.reads.get();
            self.since = clock::now();
        }
        self.since.elapsed() > timeout
    }
}

/// A disk operation of the writer. Drop this value when the operation has ended.
pub struct WriterIoGuard {
    shared: Arc<SharedLog>,
    pub reads: ReadCounter,
}

impl Drop for WriterIoGuard {
    fn drop(&mut self) {
        *self.shared.writer_io.lock() = None;
    }
}

/// Marks a disk operation outside the writer, such as a read or a file removal, as in progress until it is dropped.
pub struct BackgroundIoGuard {
    shared: Arc<SharedLog>,
    reads: ReadCounter,
}

impl BackgroundIoGuard {
    /// Runs the call on this thread.
    pub fn run<T>(self, call: impl FnOnce() -> T) -> T {
        self.reads.count_reads_during(call)
    }
}

impl Drop for BackgroundIoGuard {
    fn drop(&mut self) {
        self.shared.background_io().retain(|call| !call.reads.is_same(&self.reads));
    }
}

impl SharedLog {
    pub fn new(recent: RecentEntries, vote: Option<Vote>, committed: Option<LogId>) -> SharedLog {
        SharedLog {
            durable_end: watch::channel(recent.durable_end()).0,
            first_on_disk: watch::channel(recent.purged().map_or(0, |purged| purged.index + 1)).0,
            recent: Mutex::new(recent),
            vote: Mutex::new(vote),
            term: Mutex::new(vote.map_or(0, |vote| vote.leader_id.term)),
            committed: Mutex::new(committed),
            writer_io: Mutex::new(None),
            background_io: Mutex::default(),
            trace_events: TraceEventBuffer::default(),
            write_metrics: WritePathMetrics::default(),
        }
    }

    /// Sets the buffer in which trace events are recorded.
    pub fn with_trace_events(self, trace_events: TraceEventBuffer) -> SharedLog {
        SharedLog { trace_events, ..self }
    }

    pub fn recent(&self) -> MutexGuard<'_, RecentEntries> {
        self.recent.lock()
    }

    pub fn begin_writer_io(self: &Arc<SharedLog>) -> WriterIoGuard {
        let reads = ReadCounter::default();
        *self.writer_io.lock() = Some(StallDetector::new(&reads));
        WriterIoGuard { shared: self.clone(), reads }
    }

    /// Whether the writer waits for the disk, and has done so for longer than `timeout`.
    pub fn is_writer_io_stalled(&self, timeout: Duration) -> bool {
        self.writer_io.lock().as_mut().is_some_and(|wait| wait.is_stalled(timeout))
    }

    /// Runs a read of the disk on a blocking thread. [`SharedLog::is_background_io_stalled`] notices if it does not
    /// end.
    pub async fn read<T: Send + 'static>(self: &Arc<SharedLog>, read: impl FnOnce() -> T + Send + 'static) -> T {
        let call = self.begin_background_io();
        blocking(move || call.run(read)).await
    }

    /// Notes that another task than the writer waits for the disk, until the result is dropped.
    pub fn begin_background_io(self: &Arc<SharedLog>) -> BackgroundIoGuard {
        let reads = ReadCounter::default();
        self.background_io().push(StallDetector::new(&reads));
        BackgroundIoGuard { shared: self.clone(), reads }
    }

    pub fn is_background_io_stalled(&self, timeout: Duration) -> bool {
        self.background_io().iter_mut().any(|wait| wait.is_stalled(timeout))
    }

    fn background_io(&self) -> MutexGuard<'_, Vec<StallDetector>> {
        self.background_io.lock()
    }

    /// Notes that the entries up to `upto`, appended in `epoch`, are durable.
    pub fn mark_synced(&self, upto: u64, epoch: u64) {
        let mut recent = self.recent();
        recent.mark_synced(upto, epoch);
        self.publish(&recent);
    }

    pub fn first_on_disk(&self) -> u64 {
        *self.first_on_disk.borrow()
    }

    pub fn set_first_on_disk(&self, first_on_disk: u64) {
        self.first_on_disk.send(first_on_disk);
    }

    /// The index after the last durable entry, as published to readers.
    pub fn durable_end(&self) -> u64 {
        *self.durable_end.borrow()
    }

    pub fn committed(&self) -> Option<LogId> {
        *self.committed.lock()
    }

    /// Publishes the durable end of `recent`, and wakes the tasks that wait for it.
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
        let timeout = Duration::from_secs(9);
        let reads = ReadCounter::default();
        let mut wait = StallDetector { since: clock::now() - 2 * timeout, ..StallDetector::new(&reads) };
        assert!(wait.is_stalled(timeout));

        let file = RealDisk.open(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml").as_ref(), OpenMode::Read).unwrap();
        reads.count_reads_during(|| file.read_at(&mut [0], 0)).unwrap();
        assert!(!wait.is_stalled(timeout));
    }
}
