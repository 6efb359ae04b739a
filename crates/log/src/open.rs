//! Opens a log: checks its files, cuts off a torn tail, and refuses a damaged log.
//!
//! Nothing on the disk changes before all checks have passed. At the end, the last batch is written again and synced.
//! After a kill or a failed sync, this batch may exist only in the page cache.

use crate::check::{CheckedLog, CheckedSegment, LogFiles, TornTail};
use crate::config::Config;
use crate::deferred::DeferredWrite;
use crate::error::OpenError;
use crate::purge::{StartFile, start_after};
use crate::reader::Reader;
use crate::repair::damaged_from;
use crate::segment::files::{Segment, mark_closed, read_state_again, unreadable_state_error, write_state};
use crate::segment::name::path;
use crate::segment::scan::{StoreScan, read_store, scan};
use crate::segment_table::{SegmentInfo, SegmentTable};
use crate::segments::Segments;
use crate::writer::Writer;
use bytes::Bytes;
use seedlog_runtime::disk::Disk;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::EntryId;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub struct OpenedLog {
    pub writer: Writer,
    pub reader: Reader,
    pub recovered: RecoverySummary,
}

/// What [`open`] found in the log, and what it corrected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoverySummary {
    /// The last purged entry: the one before the log's first entry.
    pub last_purged: Option<EntryId>,
    /// The last entry, which is durable now. If the log has no entries, the last purged entry.
    pub last: Option<EntryId>,
    /// The newest entry that is known to be committed. At or before `last`.
    pub committed: Option<EntryId>,
    /// The newest checkpoint at or before `committed`. The replay of the committed entries starts here.
    pub checkpoint: Checkpoint,
    pub torn: Option<TornTail>,
    /// The damaged `.state` files, each with its damage. Recovery computed them from the entries before them, and wrote
    /// them again.
    pub rewritten_states: Vec<(PathBuf, String)>,
}

/// Opens the log in `dir`. Creates the log if there is none and [`Config::create`] is set.
///
/// # Errors
/// - [`OpenError::Damaged`] and [`OpenError::DamagedFile`]: synced bytes have changed. Nothing on the disk was changed.
/// - [`OpenError::Lost`]: there is no log, and [`Config::create`] is not set.
/// - [`OpenError::Foreign`]: a store belongs to another node.
/// - [`OpenError::TooLarge`]: a store does not fit into [`Config::memory_bytes`].
/// - [`OpenError::Io`]: a file cannot be read or written.
pub fn open(disk: Arc<dyn Disk>, dir: &Path, config: Config) -> Result<OpenedLog, OpenError> {
    let io = |what| move |error| OpenError::Io { what, path: dir.to_owned(), error };
    if !config.create && !disk.exists(dir).map_err(io("look for"))? {
        return Err(OpenError::Lost { path: dir.to_owned() });
    }
    disk.create_dir_all(dir).map_err(io("create"))?;

    let files = LogFiles::read(&*disk, dir)?;
    check_stores(&files, dir, &config)?;

    if let Some(StartFile { installing: true, before: checkpoint }) = &files.start {
        // The next `open` removes the files of the old log.
        drop(start_after(&disk, dir, checkpoint, &config).map_err(io("install the snapshot in"))?);
        return open(disk, dir, config);
    }
    if files.segments.is_empty() {
        if !config.create {
            return Err(OpenError::Lost { path: dir.to_owned() });
        }
        Segment::create(&*disk, dir, &Checkpoint::default(), &config, config.index_rows_max)
            .map_err(io("create the first segment in"))?;
        return open(disk, dir, config);
    }

    let first_damaged = damaged_from::read(&*disk, dir);
    let checked = files.check(&*disk, dir, config.start_check_bytes_max, first_damaged)?;
    let opened = checked.finish(disk.clone(), dir, config, &files)?;
    if first_damaged.is_some() {
        damaged_from::clear(&*disk, dir).map_err(io("remove the file `damaged_from` in"))?;
    }
    Ok(opened)
}

/// Checks that all stores belong to this node and fit into its memory.
fn check_stores(files: &LogFiles, dir: &Path, config: &Config) -> Result<(), OpenError> {
    for segment in &files.segments {
        let store = path(dir, segment.first_index(), "store");
        config.owner.check_owner(&store, segment.store.header.owner)?;
    }

    let max = config.memory_bytes / 5 * 2;
    let largest = files.segments.iter().max_by_key(|segment| segment.store.bytes);
    if let Some(largest) = largest
        && largest.store.bytes > max
    {
        let path = path(dir, largest.first_index(), "store");
        return Err(OpenError::TooLarge { path, bytes: largest.store.bytes, max });
    }
    Ok(())
}

impl CheckedLog {
    /// Prepares the files for the writer: removes leftovers, completes missing files, and makes the last batch durable.
    /// Returns the active segment.
    fn prepare_files(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        config: &Config,
        files: &LogFiles,
    ) -> Result<Segment, OpenError> {
        for leftover in &files.leftovers {
            disk.remove_if_exists(leftover).map_err(io_error_at("remove", leftover))?;
        }

        let mut active = None;
        for (at, checked) in self.segments.iter().enumerate() {
            if checked.state_missing {
                self.write_state(disk, dir, at)?;
            }
            active = checked.open_if_scanned(disk, dir, config.index_rows_max)?;
        }
        let active = active.expect("the last segment is always scanned");

        rewrite_last_batch(&active, &self.tail_bytes, self.tail())
            .map_err(io_error_at("rewrite the last batch of", &active.store_path))?;
        for closed in files.segments.iter().rev().skip(1).filter(|closed| !closed.is_marked_closed) {
            mark_closed(disk, dir, closed.first_index()).map_err(io_error_at("close a segment in", dir))?;
        }
        disk.sync_dir(dir).map_err(io_error_at("sync", dir))?;
        Ok(active)
    }

    /// Prepares the files, and creates the reader and the writer.
    fn finish(self, disk: Arc<dyn Disk>, dir: &Path, config: Config, files: &LogFiles) -> Result<OpenedLog, OpenError> {
        let active = Arc::new(self.prepare_files(&*disk, dir, &config, files)?);

        let segments = &self.segments;
        let committed = self.committed;
        let before = |at: usize| segments[at].before.clone().expect("the checks needed it");
        let infos = segments.iter().map(|segment| segment.info).collect();
        let table = SegmentTable::new(before(0), infos, active.clone());
        let shared = Arc::new(Segments::new(disk.clone(), dir, &config, table));
        let reader = Reader { segments: shared.clone() };

        let tail = self.tail();
        let last = tail.after.last;
        let checkpoint = before(self.replay_start_segment());
        let recovered = RecoverySummary {
            rewritten_states: files.segments.iter().filter_map(|segment| segment.damaged_state(dir)).collect(),
            last_purged: before(0).last,
            last,
            committed: committed_id(&reader, committed, &checkpoint)?,
            checkpoint,
            torn: self.torn.clone(),
        };

        let last_batches = segments.iter().filter_map(|segment| segment.scanned.as_ref()?.last_batch);
        let next_batch = last_batches.map(|batch| batch.number + 1).max().unwrap_or(1);
        let writer = Writer {
            disk,
            dir: dir.to_owned(),
            config,
            segments: shared,
            active,
            end: tail.end,
            allocated: tail.end,
            checkpoint: tail.after.clone(),
            timestamps: tail.timestamps.clone(),
            deferred: None,
            start_write: DeferredWrite::default(),
            next_batch,
            synced: last.map(|last| last.index),
            synced_to_file: None,
            committed,
            needs_sync: false,
            needs_seal: last.is_some(),
            failed: None,
        };
        writer.assert_invariants();
        writer.estimate_checkpoint();
        Ok(OpenedLog { writer, reader, recovered })
    }

    /// Writes the state of the segment with the number `at`. The states of the earlier segments must be sound.
    fn write_state(&self, disk: &dyn Disk, dir: &Path, at: usize) -> Result<(), OpenError> {
        let before = match &self.segments[at].before {
            Some(before) => before.clone(),
            None => {
                let SegmentInfo { first_index, salt, .. } = self.segments[at - 1].info;
                let store = read_store(disk, &path(dir, first_index, "store"))?;
                let previous = read_state_again(disk, dir, first_index)?;
                scan(&store, salt, &previous, None).after
            }
        };

        let first_index = self.segments[at].info.first_index;
        // The store may have been damaged since the check.
        if before.next_index() != first_index {
            return Err(unreadable_state_error(dir, first_index));
        }
        write_state(disk, dir, &before).map_err(io_error_at("write", &path(dir, first_index, "state")))
    }
}

impl CheckedSegment {
    /// If the store was scanned, opens the segment and corrects its index.
    fn open_if_scanned(&self, disk: &dyn Disk, dir: &Path, index_rows_max: u32) -> Result<Option<Segment>, OpenError> {
        let SegmentInfo { first_index, salt, .. } = self.info;
        let Some(scan) = &self.scanned else { return Ok(None) };
        let scanned = scan.rows.len() as u32;
        let rows = self.entries_if_closed.unwrap_or(index_rows_max.max(scanned));

        let index_path = path(dir, first_index, "index");
        let segment = Segment::open(disk, dir, first_index, salt, rows)
            .map_err(io_error_at("open the segment with", &index_path))?;
        segment.correct_rows(&scan.rows);
        segment.publish(scanned);
        Ok(Some(segment))
    }
}

fn io_error_at(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> OpenError {
    move |error| OpenError::Io { what, path: path.to_owned(), error }
}

/// Cuts off the torn tail and writes the last batch again, because the page cache may contain bytes that the disk
/// lacks.
fn rewrite_last_batch(active: &Segment, bytes: &Bytes, tail: &StoreScan) -> io::Result<()> {
    active.file.set_len(tail.end)?;
    if let Some(batch) = tail.last_batch {
        // These are the bytes that are already there, so a torn write does no harm.
        active.file.write_all_at(&bytes[batch.position as usize..tail.end as usize], batch.position)?;
    }
    active.file.sync_data()
}

fn committed_id(
    reader: &Reader,
    committed: Option<u64>,
    checkpoint: &Checkpoint,
) -> Result<Option<EntryId>, OpenError> {
    let Some(index) = committed else { return Ok(None) };
    if let Some(last) = checkpoint.last.filter(|last| last.index == index) {
        return Ok(Some(last));
    }
    match reader.entries(index, index + 1, 1) {
        Ok(entries) => Ok(entries.first().map(|entry| entry.id)),
        Err(crate::ReadError::Damaged(damage)) => Err(OpenError::Damaged(damage)),
        Err(crate::ReadError::Io { path, error, .. }) => {
            Err(OpenError::Io { what: "read", path, error: io::Error::new(error.kind(), error.to_string()) })
        }
        Err(crate::ReadError::Purged { .. } | crate::ReadError::Trimmed { .. }) => Ok(None),
    }
}
