//! The operating system's limits on the files of this process.

use std::io;

/// Raises the number of files that this process may have open to the hard limit, and returns it. Each connection takes
/// one, and so does each open segment of a log.
pub fn raise_open_files_max() -> io::Result<u64> {
    // On macOS, the hard limit is infinite, and a setting of the kernel is the real one.
    rlimit::increase_nofile_limit(u64::MAX)
}

/// From now on, a write beyond the limit of the file size (`ulimit -f`) fails. Without this call, the operating system
/// kills the process before it can log the reason.
pub fn fail_too_long_files() {
    // SAFETY: ignoring a signal runs no code. The call fails only for invalid signals.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
}

/// How many files this process may have open.
pub fn open_files_max() -> io::Result<u64> {
    rlimit::Resource::NOFILE.get_soft()
}

/// How large a file of this process may be (`ulimit -f`).
pub fn file_bytes_max() -> io::Result<u64> {
    rlimit::Resource::FSIZE.get_soft()
}
