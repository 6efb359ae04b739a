//! The empty file `used_tls` in a data directory says that the node has run with TLS and access control. It keeps a node
//! that has lost these settings from serving its data to everyone.

use seedlog_runtime::disk::{Disk, OpenMode, RealDisk};
use seedlog_runtime::{blocking, clock};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

const FILE_NAME: &str = "used_tls";
/// Signals are not handled during an update, so a disk that hangs must not hold it up forever.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(10);

pub async fn exists(data_dir: &Path) -> io::Result<bool> {
    let path = data_dir.join(FILE_NAME);
    match blocking(move || RealDisk::new().exists(&path)).await {
        // The node cannot open such a directory either, and explains why.
        Err(error) if matches!(error.kind(), ErrorKind::NotADirectory | ErrorKind::PermissionDenied) => Ok(false),
        found => found,
    }
}

/// Marks the data directory `to` if `from` is marked.
pub fn copy(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    store(disk, to, disk.exists(&from.join(FILE_NAME))?)
}

/// Creates or removes the mark, once the node holds the lock of `data_dir`. A failure is only logged, because a node
/// must be able to start on a full disk. The next start tries again.
pub async fn update(data_dir: &Path, has_tls: bool) {
    let dir = data_dir.to_owned();
    let updated = blocking(move || store(&RealDisk::new(), &dir, has_tls));
    if let Err(error) = clock::timeout(UPDATE_TIMEOUT, updated).await.unwrap_or(Err(ErrorKind::TimedOut.into())) {
        tracing::error!("cannot record in {} whether the node uses TLS: {error}", data_dir.display());
    }
}

pub fn store(disk: &dyn Disk, data_dir: &Path, has_tls: bool) -> io::Result<()> {
    let path = data_dir.join(FILE_NAME);
    match (has_tls, disk.exists(&path)?) {
        (true, false) => drop(disk.open(&path, OpenMode::CreateNew)?),
        (false, true) => disk.remove(&path)?,
        _ => return Ok(()),
    }
    disk.sync_dir(data_dir)
}
