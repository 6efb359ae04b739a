//! The file `restored`, which marks the first node of a cluster that was created from an old log, until this cluster
//! has enough voters; see `founders.rs`.

use bytes::Buf as _;
use seedlog_log::{OpenError, atomic_file};
use seedlog_runtime::disk::Disk;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const MAGIC: [u8; 8] = *b"SLRESTO1";

/// ```text
/// | records u64 | voters u32, which version 0.3 did not write |
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RestoredLog {
    /// The records that had been appended to the old log.
    pub records: u64,
    /// Writes wait for a majority of this many voters.
    pub voters: u32,
}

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

    /// `None` if there is no file. With a damaged file, all records count as restored.
    pub fn read(&self) -> Result<Option<RestoredLog>, OpenError> {
        let decode = |mut body: &[u8]| RestoredLog {
            records: body.try_get_u64_le().unwrap_or(u64::MAX),
            voters: body.try_get_u32_le().unwrap_or(1),
        };
        match atomic_file::read(&*self.disk, &self.path(), MAGIC) {
            Err(OpenError::DamagedFile { .. }) => Ok(Some(decode(&[]))),
            body => Ok(body?.as_deref().map(decode)),
        }
    }

    pub fn write(&self, RestoredLog { records, voters }: RestoredLog) -> Result<(), OpenError> {
        let body = [&records.to_le_bytes()[..], &voters.to_le_bytes()].concat();
        let written = atomic_file::replace(&*self.disk, &self.path(), MAGIC, &body);
        written.map_err(|error| OpenError::Io { what: "write", path: self.path(), error })
    }

    pub fn remove(&self) -> io::Result<()> {
        self.disk.remove_if_exists(&self.path())?;
        self.disk.sync_dir(&self.dir)
    }
}
