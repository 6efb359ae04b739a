//! Creates, opens and reads the files of one segment. [`Segment`] holds the open store and index. The free functions
//! handle the `.state` file, the `.closed` marker and the store's header.

use crate::atomic_file;
use crate::config::Config;
use crate::error::{OpenError, ReadError};
use crate::offset_table::format::{self as offset_table, TableDirectory};
use crate::offset_table::row::{OffsetTable, SegmentTimestamps};
use crate::segment::format::{STORE_HEADER_BYTES, StoreHeader};
use crate::segment::index::{Index, IndexRow};
use crate::segment::name::path;
use crate::segment::partition_rows::PartitionRows;
use crate::segment::scan::{StoreScan, scan_file};
use crate::segment::window::FailedRead;
use bytes::Bytes;
use seedlog_runtime::Mutex;
use seedlog_runtime::disk::{Disk, File, OpenMode};
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use seedlog_state::topics::PartitionId;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, MutexGuard};

pub(crate) const STATE_MAGIC: [u8; 8] = *b"SLSTATE2";

pub(crate) struct Segment {
    pub first_index: u64,
    pub salt: u64,
    pub store_path: PathBuf,
    pub file: Arc<dyn File>,
    pub index: Index,
    /// Number of readable entries. Their frames and index rows are complete.
    entry_count: AtomicU32,
    partition_rows: Mutex<PartitionRows>,
}

impl Segment {
    /// Creates the files of the segment after `before`, durably: first the store with its header, then the state. If a
    /// crash comes between the two, recovery computes the missing state. A state without a store always means that a
    /// store was lost.
    pub fn create(disk: &dyn Disk, dir: &Path, before: &Checkpoint, config: &Config, rows: u32) -> io::Result<Segment> {
        Segment::create_store(disk, dir, before.next_index(), config)?;
        write_state(disk, dir, before)?;
        Segment::open(disk, dir, before.next_index(), config.salt, rows)
    }

    /// The first step of [`Segment::create`].
    pub fn create_store(disk: &dyn Disk, dir: &Path, first_index: u64, config: &Config) -> io::Result<()> {
        let header = StoreHeader { first_index, salt: config.salt, owner: config.owner };
        let store_path = path(dir, first_index, "store");
        let temporary = atomic_file::temporary_path(&store_path);
        if disk.exists(&temporary)? {
            disk.remove(&temporary)?;
        }

        let file = disk.open(&temporary, OpenMode::CreateNew)?;
        file.write_all_at(&header.encode(), 0)?;
        file.sync_data()?;

        disk.rename(&temporary, &store_path)?;
        disk.sync_dir(dir)
    }

    /// Opens the files of a segment, with an index of `rows` rows. No entry is readable before [`Segment::publish`].
    pub fn open(disk: &dyn Disk, dir: &Path, first_index: u64, salt: u64, rows: u32) -> io::Result<Segment> {
        let store_path = path(dir, first_index, "store");
        Ok(Segment {
            first_index,
            salt,
            file: disk.open(&store_path, OpenMode::ReadWrite)?,
            store_path,
            index: Index::open(disk, &path(dir, first_index, "index"), rows)?,
            entry_count: AtomicU32::new(0),
            partition_rows: Mutex::default(),
        })
    }

    pub fn entry_count(&self) -> u32 {
        self.entry_count.load(Ordering::Acquire)
    }

    /// Makes exactly the first `entries` entries visible to readers.
    pub fn publish(&self, entries: u32) {
        assert!(entries <= self.index.rows(), "{entries} entries do not fit {} rows", self.index.rows());
        self.entry_count.store(entries, Ordering::Release);
    }

    /// Index after the last readable entry.
    pub fn next_index(&self) -> u64 {
        self.first_index + u64::from(self.entry_count())
    }

    /// Corrects index rows that differ from `rows`.
    pub fn correct_rows(&self, rows: &[IndexRow]) {
        for (at, row) in rows.iter().enumerate().take(self.index.rows() as usize) {
            if self.index.get(at as u32) != *row {
                self.index.put(at as u32, *row);
            }
        }
        *self.partition_rows.lock() = PartitionRows::default();
    }

    /// The readable rows of the partition, according to the index.
    pub fn rows_of(&self, partition: PartitionId) -> Vec<u32> {
        self.updated_partition_rows().all(&self.index, partition)
    }

    /// As [`Segment::rows_of`], but at most `count_max` rows, from the last one that begins at or before `offset`.
    pub fn rows_starting_at(&self, partition: PartitionId, offset: u64, count_max: usize) -> Vec<u32> {
        self.updated_partition_rows().starting_at(&self.index, partition, offset, count_max)
    }

    fn updated_partition_rows(&self) -> MutexGuard<'_, PartitionRows> {
        let mut rows = self.partition_rows.lock();
        rows.update(&self.index, self.entry_count());
        rows
    }

    /// The distance from the frame in `row` to the next one, according to the index. It can include batch headers.
    /// `None` for the last row.
    pub fn frame_distance(&self, row: u32) -> Option<u64> {
        let next = Some(row + 1).filter(|next| *next < self.entry_count())?;
        Some(self.index.get(next).position.saturating_sub(self.index.get(row).position))
    }

    /// Length of the store, including the zeros written ahead.
    pub fn bytes(&self) -> Result<u64, ReadError> {
        let at = |error| ReadError::Io { path: self.store_path.clone(), position: 0, error: Arc::new(error) };
        self.file.len().map_err(at)
    }

    /// Scans the whole store. `before` is the checkpoint before its first entry.
    pub fn scan(&self, before: &Checkpoint) -> Result<StoreScan, FailedRead> {
        scan_file(&*self.file, self.salt, before, None)
    }
}

/// Writes the `.state` file of the segment that starts after `state`, durably.
pub(crate) fn write_state(disk: &dyn Disk, dir: &Path, state: &Checkpoint) -> io::Result<()> {
    write_state_body(disk, dir, state.next_index(), &state_body(state, None))
}

pub(crate) fn write_state_body(disk: &dyn Disk, dir: &Path, first_index: u64, body: &[u8]) -> io::Result<()> {
    atomic_file::replace(disk, &path(dir, first_index, "state"), STATE_MAGIC, body)
}

/// The body of a `.state` file: `| offset table | checkpoint |`.
pub(crate) fn state_body(state: &Checkpoint, preceding: Option<Arc<SegmentTimestamps>>) -> Vec<u8> {
    let checkpoint = state.encode();
    let table = OffsetTable { topics: state.state.topics.clone(), preceding };
    let table = offset_table::encode(&table, state.next_index(), &checkpoint);
    // The checkpoint's buffer is reused, because new memory costs more than the move.
    let mut body = Vec::from(checkpoint);
    body.splice(..0, table);
    body
}

/// Creates the empty file `.closed`, which says that a later segment exists. So recovery notices if all files of the
/// newest segment are gone. The caller must sync the directory before it writes an entry to the later segment.
pub(crate) fn mark_closed(disk: &dyn Disk, dir: &Path, first_index: u64) -> io::Result<()> {
    disk.open(&path(dir, first_index, "closed"), OpenMode::CreateNew).map(drop)
}

/// Removes the file `.closed` of these segments, durably. This must come before the removal of their successors.
pub(crate) fn unmark_closed(disk: &dyn Disk, dir: &Path, first_indexes: impl Iterator<Item = u64>) -> io::Result<()> {
    for first_index in first_indexes {
        disk.remove_if_exists(&path(dir, first_index, "closed"))?;
    }
    disk.sync_dir(dir)
}

/// Reads the `.state` file of the segment that starts at `first_index`; `None` if the file does not exist.
///
/// # Errors
/// [`OpenError::DamagedFile`] if the content has changed since it was written, [`OpenError::Io`] if it cannot be read.
pub(crate) fn read_state(disk: &dyn Disk, dir: &Path, first_index: u64) -> Result<Option<Checkpoint>, OpenError> {
    let path = path(dir, first_index, "state");
    let Some(body) = atomic_file::read(disk, &path, STATE_MAGIC)? else { return Ok(None) };
    let checkpoint =
        TableDirectory::decode(&body).and_then(|directory| body.get(directory.table_bytes()..)).unwrap_or_default();
    OpenError::check_level(&path, Checkpoint::level(checkpoint).unwrap_or_default())?;
    match Checkpoint::decode(checkpoint) {
        Ok(state) if state.next_index() == first_index => Ok(Some(state)),
        Ok(_) => Err(OpenError::DamagedFile { path, what: "it is the state of another segment" }),
        Err(_) => Err(OpenError::DamagedFile { path, what: "it does not decode" }),
    }
}

/// As [`read_state`], but decodes only a part of the checkpoint. `None` if the file is missing or damaged.
pub(crate) fn read_state_lazily(disk: &dyn Disk, dir: &Path, first_index: u64) -> Option<LazyCheckpoint> {
    let body = Bytes::from(atomic_file::read(disk, &path(dir, first_index, "state"), STATE_MAGIC).ok()??);
    let checkpoint = body.get(TableDirectory::decode(&body)?.table_bytes()..)?;
    LazyCheckpoint::from_verified(body.slice_ref(checkpoint)).filter(|state| state.next_index() == first_index)
}

/// Checks a `.state` file without decoding its checkpoint. Returns its length, or `None` if it is missing or damaged.
pub(crate) fn check_state(disk: &dyn Disk, dir: &Path, first_index: u64) -> Option<u64> {
    let body = atomic_file::read(disk, &path(dir, first_index, "state"), STATE_MAGIC).ok()??;
    (TableDirectory::decode(&body)?.first_index == first_index).then_some(body.len() as u64)
}

/// As [`read_state`], for a file that was sound a moment ago.
pub(crate) fn read_state_again(disk: &dyn Disk, dir: &Path, first_index: u64) -> Result<Checkpoint, OpenError> {
    read_state(disk, dir, first_index).ok().flatten().ok_or_else(|| unreadable_state_error(dir, first_index))
}

/// The error for a state that a check could read or compute, and a later step cannot. The next check sees the damage.
pub(crate) fn unreadable_state_error(dir: &Path, first_index: u64) -> OpenError {
    let error = io::Error::other("it was readable a moment ago");
    OpenError::Io { what: "read", path: path(dir, first_index, "state"), error }
}

/// The header and the length of a store.
pub(crate) struct StoreMetadata {
    pub header: StoreHeader,
    pub bytes: u64,
}

/// Reads the header and the length of a store, and checks the header against the file's name.
pub(crate) fn read_store_metadata(disk: &dyn Disk, path: &Path, first_index: u64) -> Result<StoreMetadata, OpenError> {
    let io = |error| OpenError::Io { what: "read", path: path.to_owned(), error };
    let file = disk.open(path, OpenMode::Read).map_err(io)?;
    let mut bytes = [0; STORE_HEADER_BYTES as usize];
    match file.read_exact_at(&mut bytes, 0) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
        result => result.map_err(io)?,
    }

    let header = StoreHeader::decode(&bytes)
        .filter(|header| header.first_index == first_index)
        .ok_or(OpenError::DamagedFile { path: path.to_owned(), what: "its header is damaged" })?;
    Ok(StoreMetadata { header, bytes: file.len().map_err(io)? })
}

/// Reads the header of a store, and checks it against the file's name.
pub(crate) fn read_store_header(disk: &dyn Disk, path: &Path, first_index: u64) -> Result<StoreHeader, OpenError> {
    read_store_metadata(disk, path, first_index).map(|start| start.header)
}
