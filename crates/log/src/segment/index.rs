//! The `.index` file of a segment: a memory-mapped array with one row per entry. A row is only a hint. Readers use the
//! frame at its position only if the frame contains the right entry.
//!
//! ```text
//! row: | position in the store / 8 u32 | partition id u32 | first offset u64 |   little endian
//! ```

use bytes::Buf;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::{Disk, File, Map, OpenMode};
use seedlog_state::topics::{PartitionId, Placement};
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(crate) const ROW_BYTES: usize = 16;

/// The smallest page size. It also works with larger pages, because the kernel always loads a page as a whole.
const PAGE_BYTES: usize = 4 << 10;
const READ_BYTES: Threshold = Threshold::new(64 << 10, "small_file_blocks", PAGE_BYTES);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IndexRow {
    pub position: u64,
    pub partition: PartitionId,
    pub first_offset: u64,
}

impl IndexRow {
    pub fn new(position: u64, Placement { partition, first_offset, .. }: Placement) -> IndexRow {
        IndexRow { position, partition, first_offset }
    }
}

pub(crate) struct Index {
    map: Arc<dyn Map>,
}

impl Index {
    /// Opens or creates the file, with space for `rows` rows. Existing rows stay, unless the file cannot be read. Then
    /// a new file replaces it, and the caller or the first reader fills in the rows.
    pub fn open(disk: &dyn Disk, path: &Path, rows: u32) -> io::Result<Index> {
        let bytes = rows.max(1) as usize * ROW_BYTES;
        let file = match disk.open(path, OpenMode::ReadWrite) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => disk.open(path, OpenMode::CreateNew)?,
            file => {
                let file = file?;
                match check_readable(&*file, bytes as u64) {
                    Ok(()) => file,
                    Err(error) => {
                        tracing::warn!(%error, "an index file cannot be read; rebuilding it from the store");
                        disk.remove(path)?;
                        disk.open(path, OpenMode::CreateNew)?
                    }
                }
            }
        };

        // Write the bytes instead of only setting the length. If the disk is full, a write through the map would
        // otherwise end the process with SIGBUS.
        file.allocate(bytes as u64)?;
        Ok(Index { map: disk.map(path, bytes)? })
    }

    pub fn rows(&self) -> u32 {
        (self.map.len() / ROW_BYTES) as u32
    }

    /// # Panics
    /// If `row` is not below [`Index::rows`].
    #[inline]
    pub fn get(&self, row: u32) -> IndexRow {
        let mut bytes = [0; ROW_BYTES];
        self.map.read(row as usize * ROW_BYTES, &mut bytes);
        let mut fields = &bytes[..];
        let position = u64::from(fields.get_u32_le()) * 8;
        IndexRow { position, partition: fields.get_u32_le(), first_offset: fields.get_u64_le() }
    }

    /// Reads only the partition of a row, so that a search can cheaply skip the rows of other partitions.
    pub fn partition(&self, row: u32) -> PartitionId {
        self.map.read_u32(row as usize * ROW_BYTES + 4)
    }

    /// # Panics
    /// If `row` is not below [`Index::rows`].
    pub fn put(&self, row: u32, value: IndexRow) {
        let mut bytes = [0; ROW_BYTES];
        bytes[..4].copy_from_slice(&((value.position / 8) as u32).to_le_bytes());
        bytes[4..8].copy_from_slice(&value.partition.to_le_bytes());
        bytes[8..].copy_from_slice(&value.first_offset.to_le_bytes());
        self.map.write(row as usize * ROW_BYTES, &bytes);
    }

    pub fn flush(&self) -> io::Result<()> {
        self.map.flush()
    }
}

/// Reads all pages of the first `bytes` bytes. If one of them cannot be read, an access through a map would end the
/// process with SIGBUS, and again after each restart.
fn check_readable(file: &dyn File, bytes: u64) -> io::Result<()> {
    let mut buffer = vec![0; READ_BYTES.get().min((bytes as usize).next_multiple_of(PAGE_BYTES))];
    let mut position = 0;
    while position < bytes {
        match file.read_at(&mut buffer, position)? {
            0 => break,
            read => position += read as u64,
        }
    }
    Ok(())
}
