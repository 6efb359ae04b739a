//! The file `synced_to`: an index before which all entries were synced. Without the file, a start cannot tell a store
//! that was cut short, or whose last batch is damaged, from a write that a power loss interrupted.
//!
//! The writer overwrites the file after each sync of the store, but syncs the file only at a clean stop. So the index is
//! exact after a crash of the process. After a power loss it may be lower or unreadable, but it is never too high.

use crate::atomic_file;
use crate::writer::Writer;
use seedlog_runtime::disk::{Disk, File, OpenMode};
use std::io;
use std::path::Path;
use std::sync::Arc;

const NAME: &str = "synced_to";
const MAGIC: [u8; 8] = *b"SLSYNCT1";

/// 0 if the file does not exist or cannot be read.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> u64 {
    let body = atomic_file::read(disk, &dir.join(NAME), MAGIC).ok().flatten();
    body.and_then(|body| body.try_into().ok()).map_or(0, u64::from_le_bytes)
}

/// Removes the file, durably. The caller must do this before each change that makes the log shorter.
pub(crate) fn clear(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    disk.remove_if_exists(&dir.join(NAME))?;
    disk.sync_dir(dir)
}

fn open(disk: &dyn Disk, dir: &Path, bytes: u64) -> io::Result<Arc<dyn File>> {
    let path = dir.join(NAME);
    let file = disk.open(&path, if disk.exists(&path)? { OpenMode::ReadWrite } else { OpenMode::CreateNew })?;
    // Bytes that another program has appended would make each later index unreadable.
    if file.len()? > bytes {
        file.set_len(bytes)?;
    }
    Ok(file)
}

impl Writer {
    /// Notes where the synced entries end. After an error, the next start only knows less.
    pub(crate) fn note_synced(&mut self) {
        let bytes = atomic_file::encode(MAGIC, &self.synced_end().to_le_bytes());
        let file = self.synced_to.take().or_else(|| open(&*self.disk, &self.dir, bytes.len() as u64).ok());
        self.synced_to = file.filter(|file| file.write_all_at(&bytes, 0).is_ok());
    }

    /// Notes durably where the log ends, so that [`open`](crate::open()) notices a shorter log after a power loss, too.
    ///
    /// # Errors
    /// If the file `synced_to` cannot be written. The log stays valid.
    pub fn note_stop(&mut self) -> io::Result<()> {
        self.synced_to = None;
        atomic_file::replace(&*self.disk, &self.dir.join(NAME), MAGIC, &self.synced_end().to_le_bytes())
    }

    fn synced_end(&self) -> u64 {
        self.synced.map_or(0, |index| index + 1)
    }
}
