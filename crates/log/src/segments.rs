//! The segments of a log in use, shared by the writer and all readers.
//!
//! A reader works with a snapshot of the [`SegmentTable`], and retries if a purge, truncation or repair has made it
//! stale. Closed segments are opened on demand, and only the most recently used ones stay open.

use crate::config::Config;
use crate::deferred::DeferredWrite;
use crate::error::{Damage, ReadError, WriteError};
use crate::offset_table::lookup::OffsetTables;
use crate::offset_table::row::{OffsetTable, PartitionEnd};
use crate::segment::files::{Segment, read_state, read_state_lazily};
use crate::segment::index::ROW_BYTES;
use crate::segment::name::path;
use crate::segment::partition_rows::SORTED_ROW_BYTES;
use crate::segment::scan::{StoreScan, scan_file};
use crate::segment::window::FailedRead;
use crate::segment_table::{SegmentInfo, SegmentTable};
use seedlog_runtime::disk::{Disk, OpenMode};
use seedlog_runtime::{Mutex, RwLock};
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use seedlog_state::topics::PartitionId;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard};

pub(crate) struct Segments {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    table: RwLock<Arc<SegmentTable>>,
    /// Closed segments with open files. The last one was used last.
    open_segments: Mutex<Vec<OpenSegment>>,
    open_segments_max: usize,
    /// The limit for the total size of the open segments' indexes.
    open_bytes_max: u64,
    /// Held while the files of a closed segment are opened, replaced or removed. A read that opened them meanwhile
    /// could combine old and new files, or create an index for a segment that is gone.
    files_lock: Mutex<()>,
    /// The newest checkpoint that was chosen for a purge.
    purge_checkpoint: Mutex<Option<LazyCheckpoint>>,
    offset_tables: OffsetTables,
    newest_state: Mutex<NewestState>,
    pub checkpoint_size: Arc<CheckpointSize>,
}

struct OpenSegment {
    info: SegmentInfo,
    files: Arc<Segment>,
}

/// The last segment that the writer began, and the write of its `.state` file.
#[derive(Clone, Default)]
struct NewestState {
    first_index: u64,
    write: DeferredWrite,
}

/// The approximate size of the next checkpoint.
#[derive(Default)]
pub(crate) struct CheckpointSize {
    /// The length of the last `.state` file that the writer has written.
    pub written: AtomicU64,
    /// An estimate from the current state, which may have grown considerably since that file was written.
    pub estimated: AtomicU64,
}

impl CheckpointSize {
    pub fn bytes(&self) -> u64 {
        self.written.load(Ordering::Relaxed).max(self.estimated.load(Ordering::Relaxed))
    }
}

impl Segments {
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, config: &Config, table: SegmentTable) -> Segments {
        Segments {
            disk,
            dir: dir.to_owned(),
            table: RwLock::new(Arc::new(table)),
            open_segments: Mutex::default(),
            open_segments_max: config.open_segments_max,
            files_lock: Mutex::default(),
            purge_checkpoint: Mutex::default(),
            open_bytes_max: config.memory_bytes / 16,
            offset_tables: OffsetTables::new(config.memory_bytes),
            newest_state: Mutex::default(),
            checkpoint_size: Arc::default(),
        }
    }

    /// The current table. The call copies a pointer and not the table, because every read needs it.
    pub fn table(&self) -> Arc<SegmentTable> {
        self.table.read().clone()
    }

    /// Changes the table, and closes the files of segments that are not in it any more. A read that uses such files
    /// keeps them open until it is done.
    pub fn change(&self, change: impl FnOnce(&mut SegmentTable)) {
        let mut current = self.table.write();
        change(Arc::make_mut(&mut current));
        drop(current);

        let table = self.table();
        self.open_segments.lock().retain(|open| table.position(&open.info).is_some());
    }

    /// Closes the last segment, whose store has `closed_bytes`, and continues with `active`.
    pub fn begin(&self, active: &Arc<Segment>, offsets: OffsetTable, state_write: DeferredWrite, closed_bytes: u64) {
        let old = self.table();
        let old_end = old.next_index();
        let first_index = active.first_index;
        assert!(first_index == old_end, "segment {first_index} follows a segment that ends at index {old_end}");

        *self.newest_state.lock() = NewestState { first_index, write: state_write };
        self.change(|table| {
            let at = table.segments.len();
            table.segments[at - 1].bytes = closed_bytes;
            table.replace_from(at, SegmentInfo::new(first_index, active.salt, 0), active);
            self.offset_tables.set_newest(table.segments[at].key(), offsets);
        });

        let closed = old.segments[old.segments.len() - 1];
        self.keep_open(closed, &old.active);
    }

    /// Returns when the `.state` file of the newest segment is durable.
    pub fn finish_state(&self) -> Result<(), WriteError> {
        let newest = self.newest_state.lock().clone();
        newest.write.finish()
    }

    /// Waits for a deferred write of this segment's `.state` file. If the file is missing afterwards, it was lost.
    pub fn wait_for_state(&self, first_index: u64) {
        let newest = self.newest_state.lock().clone();
        if newest.first_index == first_index {
            // The writer reports a failure.
            let _ = newest.write.finish();
        }
    }

    /// No other thread opens the files of a closed segment until the result is dropped.
    pub fn lock_files(&self) -> MutexGuard<'_, ()> {
        self.files_lock.lock()
    }

    /// Opens the last segment for which `at_or_before` holds. `None` if there is none.
    ///
    /// # Errors
    /// [`ReadError::Io`] if a file of the segment cannot be opened.
    pub fn find(&self, at_or_before: impl Fn(&SegmentInfo) -> bool) -> Result<Option<Arc<Segment>>, ReadError> {
        loop {
            let table = self.table();
            let Some(at) = table.segments.partition_point(&at_or_before).checked_sub(1) else { return Ok(None) };
            if at + 1 == table.segments.len() {
                return Ok(Some(table.active.clone()));
            }
            // If the segment was purged, truncated or replaced meanwhile, try again with the new table.
            if let Some(segment) = self.open_closed(&table.segments[at], table.end_of(at))? {
                return Ok(Some(segment));
            }
        }
    }

    /// Returns `None` if the log does not have these files of the segment any more.
    fn open_closed(&self, segment: &SegmentInfo, end: u64) -> Result<Option<Arc<Segment>>, ReadError> {
        if let Some(open) = self.get_if_open(segment) {
            return Ok(Some(open));
        }

        let _files = self.lock_files();
        if let Some(open) = self.get_if_open(segment) {
            return Ok(Some(open));
        }
        let is_there = || self.table().position(segment).is_some();
        if !is_there() {
            return Ok(None);
        }

        let entries = (end - segment.first_index) as u32;
        match Segment::open(&*self.disk, &self.dir, segment.first_index, segment.salt, entries) {
            Ok(open) => {
                open.publish(entries);
                let open = Arc::new(open);
                self.keep_open(*segment, &open);
                Ok(Some(open))
            }
            // A purge removes files without waiting for reads. The segment is trimmed, and not damaged.
            Err(_) if !is_there() => Ok(None),
            Err(error) => {
                let path = path(&self.dir, segment.first_index, "store");
                Err(ReadError::Io { path, position: 0, error: Arc::new(error) })
            }
        }
    }

    /// The segment, if its files are open.
    pub fn get_if_open(&self, segment: &SegmentInfo) -> Option<Arc<Segment>> {
        let mut open_segments = self.open_segments.lock();
        let position = open_segments.iter().rposition(|open| open.info.key() == segment.key())?;
        // Move it to the end, as the most recently used one.
        open_segments[position..].rotate_left(1);
        open_segments.last().map(|open| open.files.clone())
    }

    /// Adds a segment to the open ones, and closes the least recently used ones beyond the limits. One always stays.
    fn keep_open(&self, info: SegmentInfo, files: &Arc<Segment>) {
        let mut open_segments = self.open_segments.lock();
        if self.table().position(&info).is_none() {
            return;
        }

        open_segments.push(OpenSegment { info, files: files.clone() });

        let mut bytes = 0;
        let mut fitting = 0;
        for open in open_segments.iter().rev().take(self.open_segments_max) {
            bytes += u64::from(open.files.index.rows()) * (ROW_BYTES + SORTED_ROW_BYTES) as u64;
            if bytes > self.open_bytes_max {
                break;
            }
            fitting += 1;
        }
        let excess = open_segments.len() - fitting.max(1);
        open_segments.drain(..excess);
    }

    /// The checkpoint before the segment with the number `at`. If its `.state` file is damaged or missing, the
    /// checkpoint is computed from the segment before.
    ///
    /// # Errors
    /// [`ReadError::Purged`] if the log does not have the segment any more. Other errors name the file of an earlier
    /// segment that cannot be read.
    pub fn checkpoint(&self, table: &SegmentTable, at: usize) -> Result<Checkpoint, ReadError> {
        self.wait_for_state(table.segments[at].first_index);

        let (from, mut checkpoint) = self.last_readable_checkpoint(table, at);
        for before in from..at {
            match self.scan(&table.segments[before], &checkpoint, table.end_of(before)) {
                Ok(scan) => checkpoint = scan.after,
                Err(error) => return Err(self.purged_error(&table.segments[at]).unwrap_or(error)),
            }
        }
        Ok(checkpoint)
    }

    /// The number of the last segment up to `upto` whose checkpoint can be read, and this checkpoint.
    fn last_readable_checkpoint(&self, table: &SegmentTable, upto: usize) -> (usize, Checkpoint) {
        for at in (1..=upto).rev() {
            if let Ok(Some(checkpoint)) = read_state(&*self.disk, &self.dir, table.segments[at].first_index) {
                return (at, checkpoint);
            }
        }
        (0, table.first.decode())
    }

    /// The end of a partition before the segment with the number `at`.
    ///
    /// # Errors
    /// The same as for [`Segments::checkpoint`].
    pub fn end_before(
        &self,
        table: &SegmentTable,
        at: usize,
        partition: PartitionId,
    ) -> Result<PartitionEnd, ReadError> {
        if at == 0 {
            return Ok(OffsetTable::of(&table.first.outline().state.topics).end(partition));
        }

        let key = table.segments[at].key();
        let open = || self.disk.open(&path(&self.dir, key.first_index, "state"), OpenMode::Read).ok();
        if let Some(end) = self.offset_tables.end(key, partition, open) {
            return Ok(end);
        }

        let computed = OffsetTable::of(&self.checkpoint(table, at)?.state.topics);
        self.offset_tables.insert_computed(key, computed.clone());
        Ok(computed.end(partition))
    }

    /// Runs `read` with the current table. Retries if it fails and a purge, truncation or repair has changed the table.
    pub fn with_table<T>(&self, read: impl Fn(&SegmentTable) -> Result<T, ReadError>) -> Result<T, ReadError> {
        loop {
            let table = self.table();
            let result = read(&table);
            if result.is_ok() || table.segments.iter().all(|segment| self.purged_error(segment).is_none()) {
                return result;
            }
        }
    }

    /// The error for a segment that the log does not have any more. `None` if it is still there.
    fn purged_error(&self, segment: &SegmentInfo) -> Option<ReadError> {
        let table = self.table();
        let gone = table.position(segment).is_none();
        gone.then(|| ReadError::Purged { index: segment.first_index, first_index: table.first_index() })
    }

    /// Like [`Segments::checkpoint`], but caches the result. The purge that follows a trim requests the same
    /// checkpoint, and must get it even if the files have been damaged in between.
    pub fn checkpoint_for_purge(&self, table: &SegmentTable, at: usize) -> Result<LazyCheckpoint, ReadError> {
        let first_index = table.segments[at].first_index;
        let mut chosen = self.purge_checkpoint.lock();
        if let Some(chosen) = &*chosen
            && chosen.next_index() == first_index
        {
            return Ok(chosen.clone());
        }

        self.wait_for_state(first_index);
        let checkpoint = match read_state_lazily(&*self.disk, &self.dir, first_index) {
            Some(stored) => stored,
            None => self.checkpoint(table, at)?.into(),
        };
        *chosen = Some(checkpoint.clone());
        Ok(checkpoint)
    }

    /// Scans the entries of a segment before the entry `end`.
    ///
    /// # Errors
    /// If one of them is damaged or cannot be read.
    pub fn scan(&self, segment: &SegmentInfo, before: &Checkpoint, end: u64) -> Result<StoreScan, ReadError> {
        let store = path(&self.dir, segment.first_index, "store");
        let file =
            self.disk.open(&store, OpenMode::Read).map_err(|error| FailedRead { position: 0, error }.at(&store))?;
        let entries = end - segment.first_index;
        let scan =
            scan_file(&*file, segment.salt, before, Some(entries)).map_err(|unreadable| unreadable.at(&store))?;
        if scan.after.next_index() == end {
            return Ok(scan);
        }

        Err(ReadError::Damaged(Damage {
            file: store,
            position: scan.end,
            what: scan.bad.map_or("entries are missing", |bad| bad.what),
            first_index: scan.after.next_index(),
            next_index: None,
        }))
    }

    /// Rebuilds the index rows of an open segment from its store. Returns the damage that ended the scan, if any.
    ///
    /// # Errors
    /// If the store, or an earlier one that is needed to check it, cannot be read.
    pub fn correct_rows(&self, segment: &Segment) -> Result<Option<Damage>, ReadError> {
        let table = self.table();
        let found = table.find(segment.first_index);
        let Some(at) = found.filter(|at| table.segments[*at].first_index == segment.first_index) else {
            return Err(ReadError::Purged { index: segment.first_index, first_index: table.first_index() });
        };

        let before = self.checkpoint(&table, at)?;
        let scan = segment.scan(&before).map_err(|unreadable| unreadable.at(&segment.store_path))?;
        let readable = scan.rows.len().min(segment.entry_count() as usize);
        segment.correct_rows(&scan.rows[..readable]);
        Ok(scan.damage(&segment.store_path, Some(segment.next_index())))
    }
}
