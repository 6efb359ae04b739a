//! What Linux reports about the machine. Other systems report none of it.

#![allow(clippy::disallowed_methods, reason = "these are no files of the log")]

use std::path::{Path, PathBuf};

/// The most memory mappings of one process.
pub fn maps_max() -> Option<u64> {
    std::fs::read_to_string("/proc/sys/vm/max_map_count").ok()?.trim().parse().ok()
}

/// Whether the kernel says that nothing synchronises its clock.
#[cfg(target_os = "linux")]
pub fn is_clock_unsynchronised() -> bool {
    // SAFETY: all fields are numbers, for which zero is valid.
    let mut time: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: `time` is valid and outlives the call. Without modes, the call only reads.
    unsafe { libc::adjtimex(&mut time) == libc::TIME_ERROR }
}

#[cfg(not(target_os = "linux"))]
pub fn is_clock_unsynchronised() -> bool {
    false
}

/// The kernel's name for the type of the file system of `path`.
pub fn file_system(path: &Path) -> Option<String> {
    let mounts = std::fs::read_to_string("/proc/self/mounts").ok()?;
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        Some((PathBuf::from(fields.next()?), fields.next()?))
    });
    // The innermost mount point, and of several mounts there the last.
    let above = mounts.filter(|(point, _)| path.starts_with(point));
    above.max_by_key(|(point, _)| point.components().count()).map(|(_, kind)| kind.to_owned())
}
