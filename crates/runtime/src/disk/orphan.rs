//! Finds out whether anybody else can still read a removed file.
#![allow(clippy::disallowed_types, reason = "this is a part of the real disk")]

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;

/// From `asm-generic/fcntl.h`. The crate `libc` lacks it.
const F_SETSIG: libc::c_int = 10;

/// Whether `file` has no name, and is open only through this handle. False if the file system cannot tell.
///
/// Linux grants a write lease only while no other handle of the file exists, in any process. Source: fcntl(2).
pub(super) fn is_sole_handle_of_orphan(file: &File) -> bool {
    // SAFETY: these commands take an open file and a number, and touch no memory of this process.
    let succeeds = |command, argument: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } == 0;

    file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
        // An `open` during the lease sends a signal. SIGURG is ignored, while the default would end the process.
        && succeeds(F_SETSIG, libc::SIGURG)
        && succeeds(libc::F_SETLEASE, libc::F_WRLCK)
        && succeeds(libc::F_SETLEASE, libc::F_UNLCK)
}
