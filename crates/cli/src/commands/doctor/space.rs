//! Reports a disk that is full, that will fill up within a day at the rate of the last hour, or that holds no reserve.

use crate::args::size::Size;
use seedlog_agent::finding;
use seedlog_client::{Certainty, Finding};
use seedlog_runtime::disk::{Disk as _, RealDisk, is_reserve_sparse, reserved_bytes};
use seedlog_runtime::{Mutex, clock};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
const SAMPLES_MAX: usize = 60;
/// A disk is reported if it is predicted to be full in fewer hours than this.
const HOURS_LEFT_MIN: u64 = 24;
/// A prediction requires samples from at least this many minutes.
const SAMPLED_MINUTES_MIN: u64 = 10;
/// A node refuses a request that would not leave the reserve free. This is the largest request.
const REQUEST_BYTES_MAX: u64 = 8 << 20;

/// The free disk space in bytes, sampled once a minute over the last hour, oldest first.
#[derive(Debug, Default)]
pub struct FreeSpaceHistory(Mutex<VecDeque<u64>>);

impl FreeSpaceHistory {
    /// Measures until the result is dropped.
    pub fn start(dir: &Path) -> Arc<FreeSpaceHistory> {
        let history = Arc::new(FreeSpaceHistory::default());
        let samples = Arc::downgrade(&history);
        let dir = dir.to_owned();
        let sample = move || sample_periodically(samples.clone(), dir.clone());
        seedlog_runtime::supervisor::spawn_restarting("free space history", sample);
        history
    }

    fn push(&self, free: u64) {
        let mut samples = self.0.lock();
        samples.push_back(free);
        if samples.len() > SAMPLES_MAX {
            samples.pop_front();
        }
    }

    /// Returns the oldest sample and its age in minutes, or `None` if there are too few samples.
    fn oldest(&self) -> Option<(u64, u64)> {
        let samples = self.0.lock();
        let minutes = samples.len() as u64;
        samples.front().map(|free| (*free, minutes)).filter(|_| minutes >= SAMPLED_MINUTES_MIN)
    }
}

async fn sample_periodically(history: Weak<FreeSpaceHistory>, dir: std::path::PathBuf) {
    loop {
        let measured = dir.clone();
        let free = seedlog_runtime::blocking(move || free_bytes(&measured)).await;
        let Some(history) = history.upgrade() else { return };
        if let Ok(free) = free {
            history.push(free);
        }
        drop(history);
        clock::sleep(SAMPLE_INTERVAL).await;
    }
}

/// The free space including the node's reserve file, which is how the node itself counts it.
fn free_bytes(dir: &Path) -> std::io::Result<u64> {
    Ok(RealDisk::new().free_bytes(dir)?.saturating_add(reserved_bytes(&RealDisk::new(), dir)))
}

/// Checks the free space of the disk that holds `dir`, with blocking I/O.
pub fn findings(dir: &Path, reserve: u64, history: Option<&FreeSpaceHistory>) -> Option<Finding> {
    // A file system that does not report its free space counts as unlimited.
    let free = free_bytes(dir).ok()?;
    space_finding(free, reserve, history.and_then(FreeSpaceHistory::oldest))
}

/// Checks that the file system of `dir` holds space for the reserve, with blocking I/O.
pub fn reserve_finding(dir: &Path) -> Option<Finding> {
    let what = "the file system holds no space for seedlog.reserve, so the node may be unable to start or to delete \
                records once another program has filled the disk";
    let advice = "use ext4 or XFS, or give the data directory a volume or a ZFS reservation of its own";
    is_reserve_sparse(&RealDisk::new(), dir).then(|| finding("NO_RESERVE", Certainty::Certain, what.to_owned(), advice))
}

/// Decides whether the free space warrants a finding. `before` is an earlier sample and its age in minutes.
fn space_finding(free: u64, reserve: u64, before: Option<(u64, u64)>) -> Option<Finding> {
    const ADVICE: &str = "free some space, use a larger disk, or limit the large topics: see `seedlog topic list` and \
                          `seedlog topic set`";
    let whole_mib = |bytes: u64| Size(bytes >> 20 << 20);
    if free < reserve + REQUEST_BYTES_MAX {
        let free = whole_mib(free);
        let reserve = whole_mib(reserve);
        let what = format!("the disk is full: {free} are free, and {reserve} must stay free (reserve-bytes)");
        return Some(finding("DISK_FULL", Certainty::Certain, what, ADVICE));
    }

    let (before, minutes) = before?;
    let used = before.saturating_sub(free);
    let hours = ((free - reserve) * minutes / 60).checked_div(used).filter(|hours| *hours < HOURS_LEFT_MIN)?;
    let free = whole_mib(free);
    let used = whole_mib(used);
    let what = format!(
        "the disk will be full in about {hours} hours: {free} are free, and the last {minutes} minutes have used {used}"
    );
    Some(finding("DISK_FILLS", Certainty::Likely, what, ADVICE))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn a_disk_that_will_be_full_within_a_day_is_reported() {
        let reason = |free, before| space_finding(free, GIB, before).map(|found| (found.reason, found.what));
        assert_eq!(reason(10 * GIB, None), None);
        assert_eq!(reason(10 * GIB, Some((10 * GIB, 60))), None);
        assert_eq!(reason(10 * GIB, Some((5 * GIB, 60))), None, "space was freed");
        assert_eq!(reason(25 * GIB, Some((26 * GIB, 60))), None);
        assert_eq!(reason(25 * GIB, Some((26 * GIB, 30))).map(|(reason, _)| reason), Some("DISK_FILLS".to_owned()));
        let (fills, what) = reason(10 * GIB, Some((12 * GIB, 60))).unwrap();
        assert_eq!(fills, "DISK_FILLS");
        assert!(what.contains("in about 4 hours: 10GiB are free, and the last 60 minutes have used 2GiB"), "{what}");
        assert!(reason(GIB + REQUEST_BYTES_MAX, None).is_none());
        let (full, what) = reason(GIB + 1, None).unwrap();
        assert_eq!(full, "DISK_FULL");
        assert!(what.contains("1GiB are free, and 1GiB must stay free"), "{what}");
    }

    #[test]
    fn the_history_has_one_hour() {
        let history = FreeSpaceHistory::default();
        assert_eq!(history.oldest(), None);
        (0..9).for_each(|free| history.push(free));
        assert_eq!(history.oldest(), None);
        (9..70).for_each(|free| history.push(free));
        assert_eq!(history.oldest(), Some((10, 60)));
    }
}
