//! Describes the machine and the program that were measured.

use crate::error::{BenchError, io};
use serde::Serialize;
use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

#[derive(Debug, Serialize)]
pub struct Machine {
    pub cpu: String,
    pub cpus: usize,
    pub kernel: String,
    pub file_system: String,
    pub seedlog: String,
    /// The load average of one minute, before and after the measurements.
    pub load: [String; 2],
}

impl Machine {
    /// Creates `dir` if it is missing.
    ///
    /// # Errors
    /// If `dir` is on a file system where a sync does nothing.
    pub fn inspect(dir: &Path) -> Result<Machine, BenchError> {
        std::fs::create_dir_all(dir).map_err(io(dir.display()))?;
        let file_system = stdout_of(Command::new("df").arg("--output=fstype").arg(dir));
        let file_system = file_system.lines().last().unwrap_or("unknown").to_owned();
        if matches!(file_system.as_str(), "tmpfs" | "ramfs") {
            return Err(BenchError::NoDisk { dir: dir.to_owned(), kind: file_system });
        }

        let cpu = read("/proc/cpuinfo");
        let cpu = cpu.lines().find_map(|line| line.strip_prefix("model name")).unwrap_or("unknown");
        Ok(Machine {
            cpu: cpu.trim_start_matches([' ', '\t', ':']).to_owned(),
            cpus: std::thread::available_parallelism().map_or(0, usize::from),
            kernel: read("/proc/sys/kernel/osrelease"),
            file_system,
            seedlog: commit(),
            load: [load(), String::new()],
        })
    }

    /// The first line above a table, without its full stop.
    pub fn summary(&self) -> String {
        let Machine { cpu, cpus, file_system, seedlog, load: [before, after], .. } = self;
        format!("{cpu}, {cpus} processors; {file_system}; load {before} before, {after} after; seedlog {seedlog}")
    }

    pub fn inspect_again(&mut self) {
        self.load[1] = load();
    }
}

fn commit() -> String {
    match stdout_of(Command::new("git").args(["describe", "--always", "--dirty", "--abbrev=12"])) {
        commit if commit.is_empty() => env!("CARGO_PKG_VERSION").to_owned(),
        commit => commit,
    }
}

fn load() -> String {
    read("/proc/loadavg").split(' ').next().unwrap_or_default().to_owned()
}

/// Empty if the file does not exist, since the value is only for the reader of the table.
fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default().trim_end().to_owned()
}

fn stdout_of(command: &mut Command) -> String {
    let output = command.output().map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&output).trim_end().to_owned()
}

pub fn free_bytes(dir: &Path) -> Result<u64, BenchError> {
    let path = CString::new(dir.as_os_str().as_bytes()).expect("a path that was opened has no NUL");
    let mut stat = std::mem::MaybeUninit::<libc::statvfs>::uninit();
    // SAFETY: `path` is a NUL-terminated string and `stat` has room for what the call fills in.
    if unsafe { libc::statvfs(path.as_ptr(), stat.as_mut_ptr()) } != 0 {
        return Err(io(dir.display())(std::io::Error::last_os_error()));
    }
    // SAFETY: the call succeeded, so `stat` is filled in.
    let stat = unsafe { stat.assume_init() };
    #[allow(clippy::useless_conversion, clippy::unnecessary_cast, reason = "the types differ between platforms")]
    Ok((stat.f_bavail as u64).saturating_mul(stat.f_frsize as u64))
}

/// Removes all files below `dir` from the page cache.
pub fn forget_pages(dir: &Path) -> Result<(), BenchError> {
    use std::os::fd::AsRawFd;
    for entry in std::fs::read_dir(dir).map_err(io(dir.display()))? {
        let path = entry.map_err(io(dir.display()))?.path();
        if path.is_dir() {
            forget_pages(&path)?;
            continue;
        }
        let file = std::fs::File::open(&path).map_err(io(path.display()))?;
        // Pages that are not synced would stay in the cache.
        file.sync_all().map_err(io(path.display()))?;
        // SAFETY: the descriptor is open; the call is advice.
        unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) };
    }
    Ok(())
}
