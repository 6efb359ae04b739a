//! The file `stopped_at`: the index after the last entry at the last clean stop. The file stays until the log is cut
//! back, because a start may be interrupted before the node can write it again.
//!
//! Without the file, a start cannot tell a store that was cut short, or whose end became zeros, from a shorter log.

use crate::atomic_file;
use crate::writer::Writer;
use seedlog_runtime::disk::Disk;
use std::io;
use std::path::{Path, PathBuf};

const NAME: &str = "stopped_at";
const MAGIC: [u8; 8] = *b"SLSTOPA1";

fn stopped_at_path(dir: &Path) -> PathBuf {
    dir.join(NAME)
}

/// 0 if the file does not exist or cannot be read. The start then knows as little as after a crash.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> u64 {
    let body = atomic_file::read(disk, &stopped_at_path(dir), MAGIC).ok().flatten();
    body.and_then(|body| body.try_into().ok()).map_or(0, u64::from_le_bytes)
}

/// Removes the file. The caller must do this before each change that makes the log shorter.
pub(crate) fn clear(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let path = stopped_at_path(dir);
    if disk.exists(&path)? { disk.remove(&path).and_then(|()| disk.sync_dir(dir)) } else { Ok(()) }
}

impl Writer {
    /// Notes where the log ends, so that the next [`open`](crate::open()) notices a shorter log.
    ///
    /// # Errors
    /// If the file `stopped_at` cannot be written. The log stays valid.
    pub fn note_stop(&self) -> io::Result<()> {
        let next_index = self.synced.map_or(0, |index| index + 1);
        atomic_file::replace(&*self.disk, &stopped_at_path(&self.dir), MAGIC, &next_index.to_le_bytes())
    }
}
