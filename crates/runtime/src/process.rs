//! What the operating system knows about this process.

use std::time::Duration;

const PARENT_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Sends this process SIGTERM when its parent, `parent_pid`, has ended in any way. Only Linux has an event for that.
pub async fn end_with_parent(parent_pid: u32) {
    while std::os::unix::process::parent_id() == parent_pid {
        crate::clock::sleep(PARENT_CHECK_INTERVAL).await;
    }
    // SAFETY: the calls take and return only numbers.
    unsafe { libc::kill(libc::getpid(), libc::SIGTERM) };
}

/// The numbers that Prometheus' own client libraries show for each process.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ProcessNumbers {
    pub cpu_seconds: f64,
    pub resident_bytes: u64,
    pub open_files: u64,
    pub open_files_max: u64,
    pub threads: u64,
    /// Unix time.
    pub started_s: f64,
}

/// Reads the numbers now. `None` if the operating system does not report them.
#[cfg(all(target_os = "linux", not(madsim)))]
pub fn process_numbers() -> Option<ProcessNumbers> {
    use procfs::process::Process;
    let process = Process::myself().ok()?;
    let stat = process.stat().ok()?;
    let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
    Some(ProcessNumbers {
        cpu_seconds: seconds(stat.utime + stat.stime),
        resident_bytes: stat.rss * procfs::page_size(),
        open_files: process.fd_count().ok()? as u64,
        open_files_max: crate::disk::open_files_max().ok()?,
        threads: u64::try_from(stat.num_threads).ok()?,
        started_s: procfs::boot_time_secs().ok()? as f64 + seconds(stat.starttime),
    })
}

#[cfg(not(all(target_os = "linux", not(madsim))))]
pub fn process_numbers() -> Option<ProcessNumbers> {
    None
}

#[cfg(all(test, target_os = "linux", not(madsim)))]
mod tests {
    use super::*;
    use crate::clock;

    #[test]
    fn the_numbers_are_those_of_this_process() {
        let before = process_numbers().unwrap();
        let memory = vec![1_u8; 64 << 20];
        let file = std::fs::File::open("/dev/null").unwrap();
        let after = process_numbers().unwrap();
        assert!(after.resident_bytes >= before.resident_bytes + (32 << 20), "{before:?}, {after:?}");
        assert!(after.cpu_seconds >= before.cpu_seconds);
        assert!((3..=after.open_files_max).contains(&after.open_files) && after.threads > 0, "{after:?}");
        let now = clock::wall_ms() as f64 / 1000.0;
        assert!((now - 3600.0..now + 2.0).contains(&after.started_s), "{after:?}, and it is {now}");
        drop((memory, file));
    }
}
