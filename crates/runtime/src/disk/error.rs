//! Adds the operation and the path to an I/O error. The text keeps the errno. The kind stays the same, except that an
//! exceeded quota is a full disk.

use std::io;
use std::path::{Path, PathBuf};

/// The error of a [`super::Disk`]: `sync /data/raft/0/7.store: .. (os error 5)`.
#[derive(Debug, thiserror::Error)]
#[error("{operation} {}: {cause}", path.display())]
pub struct DiskError {
    pub operation: &'static str,
    pub path: PathBuf,
    #[source]
    pub cause: io::Error,
}

impl DiskError {
    /// Whether the device has failed (EIO), as opposed to a lack of space or of file descriptors, for example.
    pub fn is_device_error(error: &io::Error) -> bool {
        let disk_error = error.get_ref().and_then(|inner| inner.downcast_ref::<DiskError>());
        disk_error.is_some_and(|disk_error| disk_error.cause.raw_os_error() == Some(libc::EIO))
    }
}

pub(super) fn with_context(operation: &'static str, path: &Path, cause: io::Error) -> io::Error {
    let kind = match cause.kind() {
        io::ErrorKind::QuotaExceeded => io::ErrorKind::StorageFull,
        kind => kind,
    };
    io::Error::new(kind, DiskError { operation, path: path.to_owned(), cause })
}

/// Refuses a rename across directories. After such a rename, a power loss could leave both names or neither, whichever
/// directory is synced first.
pub(super) fn check_same_directory(from: &Path, to: &Path) -> io::Result<()> {
    if from.parent() == to.parent() { Ok(()) } else { Err(io::ErrorKind::CrossesDevices.into()) }
}
