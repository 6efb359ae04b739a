//! The file `restored`, which marks the first node of a cluster that was created from an old log, until this cluster
//! has enough voters; see `founders.rs`.

use seedlog_log::{OpenError, atomic_file};
use seedlog_runtime::disk::Disk;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const MAGIC: [u8; 8] = *b"SLRESTO1";

/// ```text
/// | records that had been appended to the old log u64 |
/// ```
#[derive(Clone)]
pub(crate) struct RestoredFile {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl RestoredFile {
    pub fn new(disk: Arc<dyn Disk>, dir: &Path) -> RestoredFile {
        RestoredFile { disk, dir: dir.to_owned() }
    }

    fn path(&self) -> PathBuf {
        self.dir.join("restored")
    }

    /// The number of restored records; `None` if there is no file. With a damaged file, all records count as restored.
    pub fn read(&self) -> Result<Option<u64>, OpenError> {
        match atomic_file::read(&*self.disk, &self.path(), MAGIC) {
            Err(OpenError::DamagedFile { .. }) => Ok(Some(u64::MAX)),
            body => Ok(body?.map(|body| body.try_into().map_or(u64::MAX, u64::from_le_bytes))),
        }
    }

    pub fn write(&self, restored_records: u64) -> Result<(), OpenError> {
        let written = atomic_file::replace(&*self.disk, &self.path(), MAGIC, &restored_records.to_le_bytes());
        written.map_err(|error| OpenError::Io { what: "write", path: self.path(), error })
    }

    pub fn remove(&self) -> io::Result<()> {
        self.disk.remove_if_exists(&self.path())?;
        self.disk.sync_dir(&self.dir)
    }
}
