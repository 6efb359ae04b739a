//! The only task that appends to the log, truncates it and saves the vote. It takes these requests from a queue, in
//! their order.
//!
//! The writer writes all queued appends as one batch and syncs once. Meanwhile the next batch gathers in the queue. A
//! failed write or sync is final: the writer tries nothing again, and all later requests fail with the same reason.

use crate::stop::StopSignal;
use crate::storage::disk_space::DiskSpace;
use crate::storage::entry_reservation::EntryReservation;
use crate::storage::removal::FileRemover;
use crate::storage::shared::SharedLog;
use crate::storage::vote::VoteFile;
use crate::telemetry::trace_events::TraceEventKind;
use crate::types::{TypeConfig, Vote};
use openraft::storage::IOFlushed;
use seedlog_log::{PurgedFiles, Reader, WriteError};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::{BlockingThread, blocking, buggify, clock, spawn};
use seedlog_state::entry::Entry;
use std::collections::VecDeque;
use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;

mod queue;

pub use queue::{ReplySender, WriterQueue, WriterRequest};

/// About how many bytes of payload one batch contains at most.
const BATCH_BYTES_MAX: Threshold = Threshold::new(8 << 20, "small_writes", 16 << 10);
/// After this time without a batch, the writer seals the last one.
const SEAL_AFTER_IDLE: Duration = Duration::from_millis(100);

/// What the writer needs.
pub struct WriterContext {
    pub log: seedlog_log::Writer,
    pub reader: Reader,
    pub vote: VoteFile,
    pub shared: Arc<SharedLog>,
    pub disk_space: Arc<DiskSpace>,
    pub stop: StopSignal,
}

/// Starts the writer's task. The task ends on [`WriterRequest::Shutdown`], or when the last sender is dropped.
pub fn start(context: WriterContext) -> WriterQueue {
    let (sender, requests) = mpsc::unbounded_channel();
    let WriterContext { log, reader, vote, shared, disk_space, stop } = context;
    let queue = WriterQueue { requests: sender, shared: shared.clone() };
    let writer = Writer {
        log: Some(log),
        thread: BlockingThread::start(),
        reader,
        removal: FileRemover::start(shared.clone(), disk_space.clone(), stop.clone()),
        vote,
        shared,
        disk_space,
        stop: stop.clone(),
        failure: None,
        requests,
        tick_sender: queue.requests.downgrade(),
        pending: VecDeque::new(),
        seal_timer: SealTimer { last_batch_at: clock::now(), is_scheduled: false, is_due: false },
    };
    stop.spawn_essential("log writer", writer.run());
    queue
}

/// Schedules the seal that follows the last batch when the log becomes idle.
struct SealTimer {
    last_batch_at: clock::Instant,
    /// A tick is scheduled. There is never more than one.
    is_scheduled: bool,
    /// A tick has arrived and has not been handled yet.
    is_due: bool,
}

/// The entries that one sync makes durable.
#[derive(Default)]
struct WriteBatch {
    entries: Vec<Entry>,
    /// The epoch in which the last entry was appended.
    epoch: u64,
    /// The appends whose last entry is in this batch.
    completions: Vec<AppendCompletion>,
}

struct AppendCompletion {
    flushed: IOFlushed<TypeConfig>,
    reserved: Vec<EntryReservation>,
}

struct Writer {
    /// `None` while a blocking step uses the log.
    log: Option<seedlog_log::Writer>,
    /// Writes do not share threads with reads, because many slow reads would delay them.
    thread: BlockingThread,
    reader: Reader,
    removal: FileRemover,
    vote: VoteFile,
    shared: Arc<SharedLog>,
    disk_space: Arc<DiskSpace>,
    stop: StopSignal,
    /// Why a write has failed. All later requests fail with this reason.
    failure: Option<String>,
    requests: mpsc::UnboundedReceiver<WriterRequest>,
    /// Sends to `requests`. It is weak, so that the writer ends when the other senders are gone.
    tick_sender: mpsc::WeakUnboundedSender<WriterRequest>,
    /// The requests that were received and not handled yet.
    pending: VecDeque<WriterRequest>,
    seal_timer: SealTimer,
}

impl Writer {
    async fn run(mut self) {
        self.schedule_tick();
        while let Some(request) = self.next_request().await {
            self.disk_space.update_log_sizes(&self.reader);
            if self.failure.is_some() {
                let is_shutdown = matches!(request, WriterRequest::Shutdown { .. });
                self.refuse(request);
                if is_shutdown {
                    return;
                }
                continue;
            }
            match request {
                WriterRequest::Append { .. } => {
                    self.put_back(request);
                    let batch = self.take_batch();
                    self.write_batch(batch).await;
                }
                WriterRequest::Committed { index } => self.log().set_committed(index),
                WriterRequest::Truncate { from } => drop(self.run_step(move |log| log.truncate_from(from)).await),
                WriterRequest::Purge { upto } => {
                    let purged = self.run_step(move |log| log.purge(upto)).await;
                    self.queue_removal(purged);
                }
                WriterRequest::Vote { vote, done } => {
                    self.save_vote(vote).await;
                    self.respond(done);
                }
                WriterRequest::Install { checkpoint, done } => {
                    let purged = self.run_step(move |log| log.install(&checkpoint)).await;
                    self.queue_removal(purged);
                    self.respond(done);
                }
                WriterRequest::Close { index, done } => {
                    self.run_step(move |log| log.close(index)).await;
                    self.respond(done);
                }
                WriterRequest::Adopt { repaired, done } => {
                    let adopted = self.run_step(move |log| log.adopt(&repaired)).await;
                    // The receiver may be gone.
                    let _ = done.send(self.outcome().map(|()| adopted.unwrap_or_default()));
                }
                WriterRequest::Tick => self.tick().await,
                WriterRequest::Shutdown { done } => {
                    self.close_log().await;
                    self.removal.finish().await;
                    drop(done);
                    return;
                }
            }
            self.start_deferred_checkpoint();
        }
    }

    async fn save_vote(&mut self, vote: Vote) {
        let file = self.vote.clone();
        let operation = self.shared.begin_writer_io();
        let saved = self.thread.run(move || file.save(&vote)).await;
        drop(operation);
        self.stop_on_error(saved);
    }

    async fn close_log(&mut self) {
        if self.log().needs_seal() {
            self.run_step(seedlog_log::Writer::seal).await;
        }
        // The inner error does not stop the node, because the note only saves time at the next start.
        if self.failure.is_none()
            && let Some(Err(error)) = self.run_step(|log| Ok(log.note_stop())).await
        {
            tracing::warn!(%error, "cannot record where the log ends; the next start will run crash recovery");
        }
        self.run_step(|log| log.finish_deferred()).await;
    }

    /// Lets another thread write the checkpoint of a new segment.
    fn start_deferred_checkpoint(&mut self) {
        let Some(deferred) = self.log().take_deferred() else { return };
        let call = self.shared.begin_background_io();
        let stop = self.stop.clone();
        self.stop.spawn_essential("checkpoint writer", async move {
            if buggify!("deferred_checkpoints") {
                clock::sleep(Duration::from_millis(300)).await;
            }
            if let Err(error) = blocking(move || call.run(|| deferred.finish())).await {
                stop.fail(error);
            }
        });
    }

    /// Returns the next request, after moving all queued requests to `pending`.
    async fn next_request(&mut self) -> Option<WriterRequest> {
        if self.pending.is_empty() && !self.seal_timer.is_due {
            let request = self.requests.recv().await?;
            self.add_pending(request);
        }

        while let Ok(request) = self.requests.try_recv() {
            self.add_pending(request);
        }
        if let Some(request) = self.pop_pending() {
            return Some(request);
        }
        self.seal_timer.is_due = false;
        Some(WriterRequest::Tick)
    }

    fn pop_pending(&mut self) -> Option<WriterRequest> {
        let request = self.pending.pop_front()?;
        self.shared.write_metrics.queued.fetch_sub(1, Ordering::Relaxed);
        Some(request)
    }

    fn put_back(&mut self, request: WriterRequest) {
        self.shared.write_metrics.queued.fetch_add(1, Ordering::Relaxed);
        self.pending.push_front(request);
    }

    /// Adds a request to `pending`. A tick only sets a flag, because it would split a batch if it were queued.
    fn add_pending(&mut self, request: WriterRequest) {
        match request {
            WriterRequest::Tick => {
                self.seal_timer.is_scheduled = false;
                self.seal_timer.is_due = true;
            }
            request => self.pending.push_back(request),
        }
    }

    /// Takes the appends at the front of the queue, as many as fit into one batch.
    fn take_batch(&mut self) -> WriteBatch {
        let mut batch = WriteBatch::default();
        let mut bytes = 0;
        while let Some(request) = self.pop_pending() {
            match request {
                WriterRequest::Append { mut entries, reserved, epoch, flushed } => {
                    assert!(batch.epoch <= epoch, "an append of epoch {epoch} is queued after epoch {}", batch.epoch);

                    let count = count_fitting(&entries, &mut bytes);
                    let rest = entries.split_off(count);
                    if count > 0 {
                        batch.epoch = epoch;
                    }
                    batch.entries.append(&mut entries);

                    if !rest.is_empty() {
                        self.put_back(WriterRequest::Append { entries: rest, reserved, epoch, flushed });
                        break;
                    }
                    batch.completions.push(AppendCompletion { flushed, reserved });
                    if buggify!("small_batch") {
                        break;
                    }
                }
                // No truncation lies between this request and the batch, so the index refers to the same log.
                WriterRequest::Committed { index } => self.log().set_committed(index),
                other => {
                    self.put_back(other);
                    break;
                }
            }
        }
        batch
    }

    /// Writes the batch, syncs once, and then acknowledges its appends.
    async fn write_batch(&mut self, batch: WriteBatch) {
        let WriteBatch { entries, epoch, completions } = batch;
        let last = entries.last().map(|entry| entry.id);
        self.shared.write_metrics.batch_entries.count(entries.len());

        let writing = self.shared.clone();
        let syncing = self.shared.clone();
        let disk_space = self.disk_space.clone();
        let log = self.log.take().expect("no step is under way");
        let began = clock::now();
        let write = move |log: &mut seedlog_log::Writer| writing.write_metrics.writes.time(|| log.write(&entries));
        let sync = move |log: &mut seedlog_log::Writer| {
            let written = clock::now();
            log.sync()?;
            let synced = clock::now();
            syncing.write_metrics.record_sync(synced - written);
            syncing
                .trace_events
                .note(last, [(TraceEventKind::Write, began, written), (TraceEventKind::Sync, written, synced)]);
            disk_space.measure();
            Ok(())
        };

        let operation = self.shared.begin_writer_io();
        let (log, result) = self.thread.run_two_steps(log, write, sync).await;
        drop(operation);
        self.log = Some(log);
        self.stop_on_error(result);

        if self.failure.is_none()
            && let Some(last) = last
        {
            self.shared.mark_synced(last.index, epoch);
        }

        for AppendCompletion { flushed, reserved } in completions {
            drop(reserved);
            flushed.io_completed(self.outcome());
        }
        self.seal_timer.last_batch_at = clock::now();
        self.schedule_tick();
    }

    async fn tick(&mut self) {
        if self.seal_timer.last_batch_at.elapsed() < SEAL_AFTER_IDLE && !buggify!("early_seal") {
            self.schedule_tick();
        } else if self.log().needs_seal() {
            self.run_step(seedlog_log::Writer::seal).await;
        }
    }

    /// Schedules a tick if there is a batch to seal.
    fn schedule_tick(&mut self) {
        if self.seal_timer.is_scheduled || self.failure.is_some() || !self.log().needs_seal() {
            return;
        }
        self.seal_timer.is_scheduled = true;
        let tick_sender = self.tick_sender.clone();
        let at = self.seal_timer.last_batch_at + SEAL_AFTER_IDLE;
        drop(spawn(async move {
            clock::sleep_until(at).await;
            if let Some(sender) = tick_sender.upgrade() {
                // The writer may have ended.
                let _ = sender.send(WriterRequest::Tick);
            }
        }));
    }

    /// Queues the purged files for removal. `purged` is `None` if the writer has failed.
    fn queue_removal(&self, purged: Option<PurgedFiles>) {
        if let Some(purged) = purged {
            self.removal.add(purged, self.reader.first_index());
        }
    }

    fn log(&mut self) -> &mut seedlog_log::Writer {
        self.log.as_mut().expect("no step is under way")
    }

    /// Runs one blocking step on the log. A failure is final.
    async fn run_step<F, R>(&mut self, step: F) -> Option<R>
    where
        F: FnOnce(&mut seedlog_log::Writer) -> Result<R, WriteError> + Send + 'static,
        R: Send + 'static,
    {
        let operation = self.shared.begin_writer_io();
        let reads = operation.reads.clone();
        let mut log = self.log.take().expect("no step is under way");
        let written = self.thread.run(move || {
            let result = reads.count_reads_during(|| step(&mut log));
            (log, result)
        });
        let (log, result) = written.await;
        self.log = Some(log);
        self.stop_on_error(result)
    }

    /// Returns the value. After an error, the node stops, and the writer refuses everything that follows.
    fn stop_on_error<R>(&mut self, result: Result<R, impl Display>) -> Option<R> {
        let error = match result {
            Ok(done) => return Some(done),
            Err(error) => error,
        };

        let reason = error.to_string();
        self.stop.fail(&reason);
        self.failure.get_or_insert(reason);
        None
    }

    fn outcome(&self) -> io::Result<()> {
        self.failure.as_ref().map_or(Ok(()), |reason| Err(io::Error::other(reason.clone())))
    }

    fn respond(&self, done: ReplySender) {
        // The receiver may be gone.
        let _ = done.send(self.outcome());
    }

    /// Responds to a request after a failure.
    fn refuse(&self, request: WriterRequest) {
        match request {
            WriterRequest::Append { flushed, .. } => flushed.io_completed(self.outcome()),
            WriterRequest::Vote { done, .. }
            | WriterRequest::Install { done, .. }
            | WriterRequest::Close { done, .. } => {
                self.respond(done);
            }
            // The receiver may be gone.
            WriterRequest::Adopt { done, .. } => drop(done.send(self.outcome().map(|()| false))),
            WriterRequest::Shutdown { done } => drop(done),
            WriterRequest::Committed { .. }
            | WriterRequest::Truncate { .. }
            | WriterRequest::Purge { .. }
            | WriterRequest::Tick => {}
        }
    }
}

/// How many of `entries` still fit into a batch of `bytes`, to which it adds their size. An empty batch accepts at
/// least one. An entry that begins a segment also begins a batch.
fn count_fitting(entries: &[Entry], bytes: &mut usize) -> usize {
    for (at, entry) in entries.iter().enumerate() {
        if *bytes > 0 && (*bytes + entry.payload.len() > BATCH_BYTES_MAX.get() || entry.begins_segment()) {
            return at;
        }
        *bytes += entry.payload.len();
    }
    entries.len()
}

#[cfg(test)]
mod tests;
