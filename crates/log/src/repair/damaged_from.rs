//! The file `damaged_from`: the first index of the first segment that was found damaged in use and is not repaired yet.
//! The next start checks the log from this segment on.

use crate::atomic_file;
use seedlog_runtime::disk::Disk;
use std::io;
use std::path::{Path, PathBuf};

const MAGIC: [u8; 8] = *b"SLDAMFR1";

fn damaged_from_path(dir: &Path) -> PathBuf {
    dir.join("damaged_from")
}

/// `None` if the file does not exist. If it cannot be read, the result is 0, so that recovery checks the whole log.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Option<u64> {
    let body = atomic_file::read(disk, &damaged_from_path(dir), MAGIC).transpose()?;
    Some(body.ok().and_then(|body| Some(u64::from_le_bytes(body.try_into().ok()?))).unwrap_or_default())
}

pub(crate) fn write(disk: &dyn Disk, dir: &Path, first_index: u64) -> io::Result<()> {
    atomic_file::replace(disk, &damaged_from_path(dir), MAGIC, &first_index.to_le_bytes())
}

pub(crate) fn clear(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    disk.remove_if_exists(&damaged_from_path(dir))?;
    disk.sync_dir(dir)
}
