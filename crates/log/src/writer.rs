//! Appends batches of entries to the newest segment, and opens the next segment when it is full.
//!
//! The writer writes a batch only after the previous batch is synced. So at most one batch is unsynced, and recovery
//! can tell a torn tail from damage.

use crate::config::Config;
use crate::deferred::DeferredWrite;
use crate::error::WriteError;
use crate::offset_table::row::{OffsetTable, SegmentTimestamps};
use crate::segment::encode::{self, BatchContext, EncodedBatch};
use crate::segment::files::{Segment, mark_closed, state_body, write_state_body};
use crate::segment::format::{BATCH_HEADER_BYTES, FRAME_HEADER_BYTES, STORE_HEADER_BYTES, padded};
use crate::segments::Segments;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::{Disk, File};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The only writer of the log's files. All methods block. After an error, the writer refuses everything and returns the
/// same error again.
pub struct Writer {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: PathBuf,
    pub(crate) config: Config,
    pub(crate) segments: Arc<Segments>,
    pub(crate) active: Arc<Segment>,
    /// Position of the next batch in the active store.
    pub(crate) end: u64,
    /// Length of the active store, including the zeros written ahead.
    pub(crate) allocated: u64,
    /// The state after the last entry written. It provides the offsets, record counts and append times of new entries.
    pub(crate) checkpoint: Checkpoint,
    /// The largest timestamps in the active segment.
    pub(crate) timestamps: SegmentTimestamps,
    /// The write of the newest `.state` file, until the caller takes it.
    pub(crate) deferred: Option<DeferredWrite>,
    /// The write of the file `start` for the last purge.
    pub(crate) start_write: DeferredWrite,
    /// The number of the next write batch.
    pub(crate) next_batch: u64,
    /// Index of the last durable entry.
    pub(crate) synced: Option<u64>,
    /// The file `synced_to`, if it is open.
    pub(crate) synced_to_file: Option<Arc<dyn File>>,
    pub(crate) committed: Option<u64>,
    /// The last batch is not synced yet.
    pub(crate) needs_sync: bool,
    /// The last batch with entries has no batch after it, so damage in it would look like a torn tail.
    pub(crate) needs_seal: bool,
    pub(crate) failed: Option<WriteError>,
}

const CREATE: &str = "create a segment in";

/// For batches up to this size, the writer writes zeros ahead. For larger batches this would only double the bytes.
const PREWRITE_BATCH_BYTES_MAX: Threshold = Threshold::new(64 << 10, "small_writes", 1 << 10);

impl Writer {
    /// Writes `entries` as one batch, but does not sync it. Opens a new segment first if the entries do not fit.
    /// Readers see the entries at once.
    ///
    /// # Errors
    /// See [`Writer`].
    ///
    /// # Panics
    /// If the previous batch is not synced.
    pub fn write(&mut self, entries: &[Entry]) -> Result<(), WriteError> {
        self.check_not_failed()?;
        assert!(!self.needs_sync, "batch {} issued before the one before it was synced", self.next_batch);
        if entries.is_empty() {
            return Ok(());
        }

        self.run_guarded(|writer| {
            writer.roll_unless_fits(entries)?;
            writer.write_batch(entries)
        })
    }

    /// Makes the last batch durable.
    ///
    /// # Errors
    /// See [`Writer`]. A failed sync is final: a second sync could succeed although the disk has lost the bytes.
    pub fn sync(&mut self) -> Result<(), WriteError> {
        self.run_guarded(|writer| {
            writer.active.file.sync_data().map_err(io_error_at("sync", &writer.active.store_path))?;
            writer.check_store_is_in_place()?;

            writer.needs_sync = false;
            writer.synced = writer.checkpoint.last.map(|last| last.index);
            writer.note_synced();
            Ok(())
        })
    }

    /// Checks that the active store has not been removed or replaced. Writes to it would still succeed, but would be
    /// lost at the next restart.
    pub(crate) fn check_store_is_in_place(&self) -> Result<(), WriteError> {
        let Segment { file, store_path, .. } = &*self.active;
        if file.is_at(store_path).map_err(io_error_at("find", store_path))? {
            return Ok(());
        }

        let gone = io::Error::new(io::ErrorKind::NotFound, "another program has removed or replaced the file");
        Err(io_error_at("find", store_path)(gone))
    }

    /// Writes and syncs an empty batch. After this, damage in the batch before it can be told from a torn tail.
    ///
    /// # Errors
    /// See [`Writer`].
    pub fn seal(&mut self) -> Result<(), WriteError> {
        self.check_not_failed()?;
        assert!(!self.needs_sync, "sealed before the batch was synced");

        self.run_guarded(|writer| writer.write_batch(&[]))?;
        self.sync()?;
        self.needs_seal = false;
        Ok(())
    }

    /// Whether the last batch with entries still lacks its seal.
    pub fn needs_seal(&self) -> bool {
        self.needs_seal
    }

    /// Records the committed index. The next batch header contains it, or the last synced index if that one is lower.
    pub fn set_committed(&mut self, index: u64) {
        self.committed = self.committed.max(Some(index));
    }

    /// The last entry written.
    pub fn last(&self) -> Option<EntryId> {
        self.checkpoint.last
    }

    /// The state after the last entry written.
    pub fn state(&self) -> &seedlog_state::State {
        &self.checkpoint.state
    }

    /// The payload of the last membership entry written.
    pub fn membership(&self) -> &[u8] {
        &self.checkpoint.membership
    }

    /// See [`Checkpoint::reset_transactions_entry`].
    pub fn reset_transactions_entry(&self) -> Option<Entry> {
        self.checkpoint.reset_transactions_entry()
    }

    /// See [`Checkpoint::trim_missing_records_entry`].
    pub fn trim_missing_records_entry(&self) -> Option<Entry> {
        self.checkpoint.trim_missing_records_entry(self.segments.table().first.outline())
    }

    /// Index of the last durable entry.
    pub fn synced(&self) -> Option<u64> {
        self.synced
    }

    /// The write of a new segment's `.state` file, which the caller should finish on another thread. See
    /// [`Config::deferred_checkpoint_bytes_min`]. After a crash, recovery computes the file from the segment before.
    pub fn take_deferred(&mut self) -> Option<DeferredWrite> {
        self.deferred.take()
    }

    /// Returns when all deferred writes are durable.
    ///
    /// # Errors
    /// If one of them has failed.
    pub fn finish_deferred(&self) -> Result<(), WriteError> {
        self.segments.finish_state()?;
        self.start_write.finish()
    }

    pub(crate) fn defers_checkpoints(&self) -> bool {
        self.segments.checkpoint_size.bytes() >= self.config.deferred_checkpoint_bytes_min
    }

    /// Updates the estimated size of the next checkpoint. Must be called after each change of the state.
    pub(crate) fn estimate_checkpoint(&self) {
        self.segments.checkpoint_size.estimated.store(self.checkpoint.state.estimated_bytes(), Ordering::Relaxed);
    }

    fn segment_bytes(&self) -> u64 {
        self.config.segment_bytes(self.segments.checkpoint_size.bytes())
    }

    pub(crate) fn check_not_failed(&self) -> Result<(), WriteError> {
        match &self.failed {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Runs `step`, unless an earlier step failed. The writer keeps the first error and returns it from all later
    /// calls.
    pub(crate) fn run_guarded<R>(
        &mut self,
        step: impl FnOnce(&mut Writer) -> Result<R, WriteError>,
    ) -> Result<R, WriteError> {
        self.check_not_failed()?;

        let result = step(self);
        match &result {
            Ok(_) => self.assert_invariants(),
            Err(error) => self.failed = Some(error.clone()),
        }
        result
    }

    /// These invariants hold after recovery, and after each successful write, sync, roll, truncation, purge or repair.
    pub(crate) fn assert_invariants(&self) {
        let Writer { end, allocated, synced, needs_sync, .. } = *self;
        assert!(end >= STORE_HEADER_BYTES, "write position {end} is inside the store header");
        assert!(end <= allocated, "write position {end} is past the {allocated} allocated bytes");
        assert!(end.is_multiple_of(8), "write position {end} is not aligned");

        let readable = self.active.next_index();
        let applied = self.checkpoint.next_index();
        assert!(readable == applied, "the active segment ends at index {readable}, but the state at index {applied}");

        let written = self.last().map(|last| last.index);
        assert!(synced <= written, "synced index {synced:?} is past the last written index {written:?}");
        assert!(
            needs_sync || synced == written,
            "no sync is pending, but index {written:?} is past the synced {synced:?}"
        );
    }

    fn roll_unless_fits(&mut self, entries: &[Entry]) -> Result<(), WriteError> {
        let frames: usize = entries.iter().map(|entry| FRAME_HEADER_BYTES + padded(entry.payload.len())).sum();
        let end = self.end + (BATCH_HEADER_BYTES + frames) as u64;
        let rows = self.active.entry_count() as usize + entries.len();
        // While the store is small enough, a full index grows instead of ending the segment.
        let may_grow = end <= self.config.grown_bytes(self.segments.checkpoint_size.bytes());
        if may_grow && rows > self.active.index.rows() as usize {
            self.replace_active((rows as u32).saturating_add(self.config.index_rows_max))?;
        }

        let index_has_room = rows <= self.active.index.rows() as usize;
        let store_has_room = end <= self.segment_bytes() && !entries[0].begins_segment();
        // An empty segment takes a batch of any size if its index has enough rows.
        let is_empty = self.active.entry_count() == 0;
        if index_has_room && (store_has_room || is_empty) {
            return Ok(());
        }

        self.roll(self.config.index_rows_max.max(entries.len() as u32))
    }

    /// Closes the active segment and opens the next one, with an index of `rows` rows.
    pub(crate) fn roll(&mut self, rows: u32) -> Result<(), WriteError> {
        assert!(!self.needs_sync, "rolled at index {} before the last batch was synced", self.checkpoint.next_index());

        let old = self.active.clone();
        if old.entry_count() == 0 {
            // The segment is empty, but its index is too short: open the same segment again with a longer index.
            return self.replace_active(rows);
        }

        // Remove the zeros written ahead. The new length need not be durable.
        old.file.set_len(self.end).map_err(io_error_at("truncate", &old.store_path))?;
        // Finish the previous `.state` file first, so that at most one is missing after a crash.
        self.segments.finish_state()?;

        let first_index = self.checkpoint.next_index();
        Segment::create_store(&*self.disk, &self.dir, first_index, &self.config)
            .map_err(io_error_at(CREATE, &self.dir))?;
        mark_closed(&*self.disk, &self.dir, old.first_index).map_err(io_error_at("close", &old.store_path))?;

        // Both branches sync the directory, so the mark is durable before the new segment has an entry.
        let timestamps = std::mem::replace(&mut self.timestamps, SegmentTimestamps::from_index(first_index));
        let preceding = Arc::new(timestamps);
        let state_write = self.state_write(preceding.clone());
        if self.defers_checkpoints() {
            self.disk.sync_dir(&self.dir).map_err(io_error_at("sync", &self.dir))?;
            self.deferred = Some(state_write.clone());
        } else {
            state_write.finish()?;
        }

        let segment = Segment::open(&*self.disk, &self.dir, first_index, self.config.salt, rows);
        let active = Arc::new(segment.map_err(io_error_at(CREATE, &self.dir))?);
        let offsets = OffsetTable { topics: self.checkpoint.state.topics.clone(), preceding: Some(preceding) };
        self.segments.begin(&active, offsets, state_write, self.end);
        self.activate_empty(active);
        Ok(())
    }

    /// Returns a deferred write that flushes the active segment's index and writes the next segment's `.state` file.
    fn state_write(&self, preceding: Arc<SegmentTimestamps>) -> DeferredWrite {
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let closed = self.active.clone();
        let checkpoint = self.checkpoint.clone();
        let size = self.segments.checkpoint_size.clone();

        DeferredWrite::new(move || {
            closed.index.flush().map_err(io_error_at("flush the index of", &closed.store_path))?;
            let body = state_body(&checkpoint, Some(preceding));
            size.written.store(body.len() as u64, Ordering::Relaxed);
            write_state_body(&*disk, &dir, checkpoint.next_index(), &body).map_err(io_error_at(CREATE, &dir))
        })
    }

    /// Opens the active segment again, with an index of `rows` rows.
    fn replace_active(&mut self, rows: u32) -> Result<(), WriteError> {
        let Segment { first_index, salt, ref store_path, .. } = *self.active;
        let segment = Segment::open(&*self.disk, &self.dir, first_index, salt, rows);
        let active = Arc::new(segment.map_err(io_error_at("reopen", store_path))?);

        active.publish(self.active.entry_count());
        self.segments.change(|table| table.active = active.clone());
        self.active = active;
        Ok(())
    }

    /// Makes a segment without entries the active one.
    pub(crate) fn activate_empty(&mut self, active: Arc<Segment>) {
        self.end = STORE_HEADER_BYTES;
        self.allocated = self.end;
        self.timestamps = SegmentTimestamps::from_index(active.first_index);
        self.active = active;
    }

    fn write_batch(&mut self, entries: &[Entry]) -> Result<(), WriteError> {
        let context = BatchContext {
            salt: self.active.salt,
            position: self.end,
            number: self.next_batch,
            committed: self.committed.min(self.synced),
        };
        // After an error, the state includes a part of the batch. This is harmless, because the writer then stops.
        let EncodedBatch { parts, length, rows } = encode::batch(&context, &mut self.checkpoint, entries)?;

        let end = self.end + length as u64;
        if self.config.prewrite_bytes > 0 && end > self.allocated && length <= PREWRITE_BATCH_BYTES_MAX.get() {
            self.preallocate(end)?;
        }
        let active = &self.active;
        active.file.write_all_parts_at(&parts, self.end).map_err(io_error_at("write", &active.store_path))?;

        let first_row = active.entry_count();
        for (at, row) in rows.iter().enumerate() {
            active.index.put(first_row + at as u32, *row);
            self.timestamps.observe(row.partition, &entries[at].payload);
        }
        active.publish(first_row + rows.len() as u32);

        self.end = end;
        self.allocated = self.allocated.max(end);
        self.next_batch += 1;
        self.needs_sync = true;
        self.needs_seal |= !entries.is_empty();
        self.estimate_checkpoint();
        Ok(())
    }

    /// Writes zeros ahead, beyond a batch that ends at the position `batch_end`.
    fn preallocate(&mut self, batch_end: u64) -> Result<(), WriteError> {
        let length_max = self.segment_bytes().max(batch_end);
        let length = (batch_end + self.config.prewrite_bytes).min(length_max);
        match self.active.file.allocate(length) {
            Ok(()) => self.allocated = length,
            // Writing ahead only saves time. If the batch itself does not fit on the disk, its own write fails.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {}
            Err(error) => return Err(io_error_at("write zeros to", &self.active.store_path)(error)),
        }
        Ok(())
    }
}

pub(crate) fn io_error_at(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WriteError {
    move |error| WriteError::Io { what, path: path.to_owned(), error: Arc::new(error) }
}
