//! openraft's log store. It reads new entries from memory ([`RecentEntries`]) and older ones from the disk, and gives
//! all writes to the writer.

use crate::peer::budget::{self, entries_bytes_max};
use crate::repair::queue::{RepairError, RepairQueue};
use crate::storage::deferred_payloads::without_payload;
use crate::storage::entry_reservation::EntryReservation;
use crate::storage::recent_entries::{RecentEntries, SplitRead};
use crate::storage::shared::SharedLog;
use crate::storage::writer::{WriterQueue, WriterRequest};
use crate::telemetry::trace_events::TraceEventKind;
use crate::types::{self, LogId, Payload, RaftEntry, TypeConfig, Vote};
use futures_util::stream::{self, Stream, StreamExt};
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use seedlog_log::{ReadError, Reader};
use seedlog_runtime::{buggify, clock};
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use seedlog_state::entry::Entry;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// How many repairs one read waits for.
const REPAIRS_MAX: u32 = 3;
/// How long an append waits for the installation of the snapshot before it.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a read has failed, although it waits for the repair of damage.
#[derive(Debug, thiserror::Error)]
pub enum StoreReadError {
    #[error(transparent)]
    Read(ReadError),
    #[error(transparent)]
    Repair(RepairError),
    #[error("entry {index} is not on the disk")]
    NotOnDisk { index: u64 },
}

#[derive(Clone)]
pub struct LogStore {
    shared: Arc<SharedLog>,
    queue: WriterQueue,
    reader: Reader,
    repair_queue: RepairQueue,
}

impl LogStore {
    pub fn new(shared: Arc<SharedLog>, queue: WriterQueue, reader: Reader, repair_queue: RepairQueue) -> LogStore {
        LogStore { shared, queue, reader, repair_queue }
    }

    pub fn vote(&self) -> Option<Vote> {
        *self.shared.vote.lock()
    }

    /// The term of the newest vote, even if [`LogStore::vote`] does not return it yet.
    pub fn term(&self) -> u64 {
        *self.shared.term.lock()
    }

    pub fn shared(&self) -> &Arc<SharedLog> {
        &self.shared
    }

    pub fn recent(&self) -> MutexGuard<'_, RecentEntries> {
        self.shared.recent()
    }

    pub fn committed(&self) -> Option<LogId> {
        self.shared.committed()
    }

    pub fn repair_queue(&self) -> &RepairQueue {
        &self.repair_queue
    }

    /// Returns when this node's disk has all entries up to `index`. Only then does a read from the disk return the
    /// committed entries, and not those that a pending truncation removes.
    pub async fn wait_until_durable(&self, index: u64) {
        let mut end = self.shared.durable_end.subscribe();
        // The channel cannot close, because `shared` has the sender.
        let _ = end.wait_for(|end| *end > index).await;
    }

    /// Closes the newest segment if it contains the entry `index`. A failure stops the node.
    pub async fn close_segment(&self, index: u64) {
        drop(self.queue.ask(|done| WriterRequest::Close { index, done }).await);
    }

    /// The newest checkpoint on the disk that is before all trim points and covers only applied, durable entries. A
    /// checkpoint after them could contain entries that were never committed and that a pending truncation removes.
    ///
    /// # Errors
    /// If the checkpoint is damaged, and so are the entries from which it is computed, and no peer has them.
    pub async fn checkpoint_for_trim(
        &self,
        topics: &Arc<seedlog_state::topics::Topics>,
        applied_index: u64,
    ) -> Result<Option<LazyCheckpoint>, StoreReadError> {
        let Some(durable) = self.recent().durable_end().checked_sub(1) else { return Ok(None) };
        let last = applied_index.min(durable);
        let mut repairs = 0;
        loop {
            let reader = self.reader.clone();
            let topics = topics.clone();
            match self.shared.read(move || reader.checkpoint_for_trim(&topics, last)).await {
                Ok(chosen) => return Ok(chosen),
                Err(error) => self.wait_for_repair(&error, &mut repairs).await?,
            }
        }
    }

    /// Returns when the files of all entries up to `index` are removed.
    pub async fn wait_until_freed(&self, index: u64) {
        let mut first = self.shared.first_on_disk.subscribe();
        // The channel cannot close, because `shared` has the sender.
        let _ = first.wait_for(|first| *first > index).await;
    }

    pub fn reader(&self) -> &Reader {
        &self.reader
    }

    /// Makes the log start after `checkpoint`. The change is durable when this function returns.
    pub async fn install(&self, checkpoint: Checkpoint) -> io::Result<()> {
        let last = checkpoint.last;
        self.queue.ask(|done| WriterRequest::Install { checkpoint: Box::new(checkpoint), done }).await?;
        let mut recent = self.shared.recent();
        if let Some(last) = last {
            recent.install(last);
        }
        self.shared.publish(&recent);
        Ok(())
    }

    async fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<RaftEntry>> {
        to_raft_entries(self.log_entries(range, bytes_max).await?)
    }

    /// Returns entries from the start of `range` on: at least one if the log has any in the range, and no more than fit
    /// into `bytes_max` bytes of a message.
    pub async fn log_entries(&self, mut range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let mut repairs = 0;
        loop {
            let SplitRead { disk, mut memory, epoch } = self.shared.recent().split_read(range.clone(), bytes_max);
            if disk.is_empty() {
                budget::truncate_to_fit(&mut memory, bytes_max);
                return Ok(memory);
            }

            let reader = self.reader.clone();
            let wanted = disk.clone();
            let read = self.shared.read(move || reader.entries(wanted.start, wanted.end, bytes_max)).await;
            if self.shared.recent().epoch() != epoch {
                // After a truncation, these entries may not belong to the log any more.
                continue;
            }

            let mut entries = match read {
                Ok(entries) => entries,
                // A purge or a snapshot has overtaken this read, perhaps beyond the end of its range.
                Err(ReadError::Purged { first_index, .. }) if first_index > disk.start => {
                    range.start = first_index;
                    continue;
                }
                Err(error) => {
                    self.wait_for_repair(&error, &mut repairs).await.map_err(|_| io::Error::other(error))?;
                    continue;
                }
            };
            match entries.last() {
                None => return Err(io::Error::other(format!("entry {} is not on the disk", disk.start))),
                // The entries in memory follow only if the byte limit has not cut the read short.
                Some(last) if last.id.index + 1 == disk.end => entries.extend(memory),
                Some(_) => {}
            }
            // Each part keeps to the limit, but not both together.
            budget::truncate_to_fit(&mut entries, bytes_max);
            return Ok(entries);
        }
    }

    /// The append time of a committed and durable entry. An entry in memory has the time of its proposal instead, which
    /// is 0 for a blank entry.
    pub async fn append_time_ms(&self, index: u64) -> Result<u64, StoreReadError> {
        let mut repairs = 0;
        loop {
            let reader = self.reader.clone();
            match self.shared.read(move || reader.entries(index, index + 1, 0)).await {
                Ok(read) => return read.first().map(|it| it.time_ms).ok_or(StoreReadError::NotOnDisk { index }),
                Err(error) => self.wait_for_repair(&error, &mut repairs).await?,
            }
        }
    }

    /// Waits for the live repair of the entry that could not be read. Then the caller reads again. `repairs` counts the
    /// repairs of one read.
    ///
    /// # Errors
    /// If the entry cannot be repaired, or the read already waited for [`REPAIRS_MAX`] repairs.
    pub async fn wait_for_repair(&self, error: &ReadError, repairs: &mut u32) -> Result<(), StoreReadError> {
        *repairs += 1;
        match error.damaged_index() {
            Some(index) if *repairs <= REPAIRS_MAX => {
                self.repair_queue.repair(index).await.map_err(StoreReadError::Repair)
            }
            _ => Err(StoreReadError::Read(error.clone())),
        }
    }

    /// The part of `range` that the log contains.
    fn clip(&self, range: &impl RangeBounds<u64>) -> Range<u64> {
        let recent = self.shared.recent();
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };

        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        let end = end.min(recent.next_index());
        let start = start.max(recent.first_index()).min(end);
        start..end
    }
}

fn into_reservation(entry: RaftEntry) -> EntryReservation {
    match entry.payload {
        Payload::Normal(proposal) => proposal.reserved,
        Payload::Blank | Payload::Membership(_) => EntryReservation::default(),
    }
}

fn to_raft_entries(entries: Vec<Entry>) -> io::Result<Vec<RaftEntry>> {
    entries.into_iter().map(types::from_log).collect::<Result<_, _>>().map_err(io::Error::other)
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let recent = self.shared.recent();
        Ok(LogState {
            last_purged_log_id: recent.purged().map(types::log_id),
            last_log_id: recent.last().map(types::log_id),
        })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        *self.shared.term.lock() = vote.leader_id.term;
        self.queue.ask(|done| WriterRequest::Vote { vote: *vote, done }).await?;
        *self.shared.vote.lock() = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let before = std::mem::replace(&mut *self.shared.committed.lock(), committed);
        assert!(before <= committed, "the committed entry went back from {before:?} to {committed:?}");

        let now = clock::now();
        self.shared.trace_events.note(committed.as_ref().map(types::entry_id), [(TraceEventKind::Commit, now, now)]);
        match committed {
            Some(committed) => self.queue.send(WriterRequest::Committed { index: committed.index }),
            None => Ok(()),
        }
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.committed())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (entries, reserved): (Vec<Entry>, Vec<EntryReservation>) =
            entries.into_iter().map(|entry| (types::to_log(&entry), into_reservation(entry))).unzip();

        let mut durable_end = self.shared.durable_end.subscribe();
        loop {
            let gap = {
                // The lock covers both steps, so that the writer's queue has the same order as `recent`.
                let mut recent = self.shared.recent();
                match recent.append(&entries) {
                    Ok(()) => {
                        if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
                            self.shared.write_metrics.record_append(first.id.index, last.id.index);
                        }
                        return self.queue.send(WriterRequest::Append {
                            entries,
                            reserved,
                            epoch: recent.epoch(),
                            flushed,
                        });
                    }
                    Err(gap) => gap,
                }
            };

            // openraft installs a snapshot in one task and appends the entries after it in another. So entries beyond
            // the end of the log wait for the snapshot that closes the gap.
            let next_index = gap.last.map_or(0, |last| last.index + 1);
            let is_ahead = gap.found.index > next_index;
            let installed =
                clock::timeout(SNAPSHOT_INSTALL_TIMEOUT, durable_end.wait_for(|end| gap.found.index <= *end));
            if !is_ahead || installed.await.is_err() {
                return Err(io::Error::other(gap));
            }
        }
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let mut recent = self.shared.recent();
        if let Some(from) = recent.truncate_after(last.as_ref().map(types::entry_id)) {
            let committed = self.committed().map(|committed| committed.index);
            assert!(committed < Some(from), "the log is cut at index {from}, and committed up to {committed:?}");
            self.shared.publish(&recent);
            self.queue.send(WriterRequest::Truncate { from })?;
        }
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let mut recent = self.shared.recent();
        let upto = types::entry_id(&upto);
        if recent.next_index() <= upto.index {
            // A snapshot that ends after the log is installed first, and moves the start of the log.
            return Err(io::Error::other(format!("purge up to {upto}, after the log's end")));
        }
        recent.purge(upto);
        self.queue.send(WriterRequest::Purge { upto: upto.index })
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<RaftEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let Range { mut start, end } = self.clip(&range);
        let mut all = Vec::new();
        while start < end {
            let entries = self.read(start..end, entries_bytes_max()).await?;
            let Some(last) = entries.last() else { break };
            start = last.index() + 1;
            all.extend(entries);
        }
        Ok(all)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.vote())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        let bytes_max = if buggify!("few_entries") { 1 } else { entries_bytes_max() };
        let mut entries = self.read(start..end, bytes_max).await?;
        if entries.first().is_some_and(|first| first.index() != start) {
            // The first entries were purged, and openraft would take later entries for the requested ones. An error
            // would stop the node.
            entries.clear();
        }
        Ok(entries)
    }

    /// Yields entries for the state machine, [`without_payload`]. openraft collects the whole stream.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<RaftEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let range = self.clip(&range);
        let parts = stream::unfold((self.clone(), range), |(store, range)| async move {
            if range.is_empty() {
                return None;
            }

            let read = store.read(range.clone(), entries_bytes_max()).await;
            let next = match read.as_deref() {
                Ok([.., last]) => last.index() + 1,
                Ok([]) | Err(_) => range.end,
            };
            Some((read, (store, next..range.end)))
        });
        Box::pin(parts.flat_map(flatten).map(|entry| entry.map(without_payload)))
    }
}

fn flatten<E: Send>(part: Result<Vec<RaftEntry>, E>) -> impl Stream<Item = Result<RaftEntry, E>> + Send {
    let (entries, error) = match part {
        Ok(entries) => (entries, None),
        Err(error) => (Vec::new(), Some(Err(error))),
    };
    stream::iter(entries.into_iter().map(Ok).chain(error))
}

#[cfg(test)]
mod tests;
