//! The file `synced_to`: an index before which all entries were synced. Without the file, recovery cannot tell a store
//! that was cut short, or whose last batch is damaged, from a write that a power loss interrupted.
//!
//! The writer overwrites the file after each sync of the store, but syncs the file only at a clean stop. So the index
//! is exact after a crash of the process. After a power loss it may be lower or unreadable, but it is never too high.
//!
//! Recovery cannot refuse an unreadable file, because a power loss can leave one. So the file has the index twice, each
//! in the format of [`atomic_file`] with a u64 as its body, and a flipped bit does not hide a lost end of the log.

use crate::atomic_file;
use crate::writer::Writer;
use seedlog_runtime::disk::{Disk, File, OpenMode};
use std::io;
use std::path::Path;
use std::sync::Arc;

const NAME: &str = "synced_to";
const MAGIC: [u8; 8] = *b"SLSYNCT1";
const COPY_BYTES: usize = 24;
const COPIES: usize = 2;

/// 0 if the file does not exist, cannot be read, or has no sound copy.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> u64 {
    let bytes = read_copies(disk, dir).unwrap_or_default();
    let index = |copy| {
        let body = atomic_file::decode(Some(MAGIC), copy).ok()?;
        body.try_into().ok().map(u64::from_le_bytes)
    };
    bytes.chunks(COPY_BYTES).filter_map(index).max().unwrap_or(0)
}

fn read_copies(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open(&dir.join(NAME), OpenMode::Read)?;
    let mut bytes = vec![0; file.len()?.min((COPIES * COPY_BYTES) as u64) as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

/// Removes the file, durably. The caller must do this before each change that makes the log shorter.
pub(crate) fn clear(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    disk.remove_if_exists(&dir.join(NAME))?;
    disk.sync_dir(dir)
}

fn open(disk: &dyn Disk, dir: &Path, bytes: u64) -> io::Result<Arc<dyn File>> {
    let path = dir.join(NAME);
    let mode = if disk.exists(&path)? { OpenMode::ReadWrite } else { OpenMode::CreateNew };
    let file = disk.open(&path, mode)?;
    // Another program may have appended bytes.
    if file.len()? > bytes {
        file.set_len(bytes)?;
    }
    Ok(file)
}

impl Writer {
    /// Records where the synced entries end. Errors are ignored, because a stale index only weakens the next recovery's
    /// check for a lost tail.
    pub(crate) fn note_synced(&mut self) {
        let bytes = self.synced_to_bytes();
        if self.synced_to_file.is_none() {
            self.synced_to_file = open(&*self.disk, &self.dir, bytes.len() as u64).ok();
        }

        let Some(file) = &self.synced_to_file else { return };
        if file.write_all_at(&bytes, 0).is_err() {
            self.synced_to_file = None;
        }
    }

    /// Notes durably where the log ends, so that [`open`](crate::open()) notices a shorter log after a power loss, too.
    ///
    /// # Errors
    /// If the file `synced_to` cannot be written. The log stays valid.
    pub fn note_stop(&mut self) -> io::Result<()> {
        self.synced_to_file = None;
        atomic_file::replace_bytes(&*self.disk, &self.dir.join(NAME), &self.synced_to_bytes())
    }

    fn synced_to_bytes(&self) -> Vec<u8> {
        let end = self.synced.map_or(0, |index| index + 1);
        atomic_file::encode(MAGIC, &end.to_le_bytes()).repeat(COPIES)
    }
}
