//! Measures at each start how long a sync takes, and compares it with the heartbeat. A follower acknowledges
//! new entries only after a sync. If a sync takes most of a heartbeat, a healthy leader can look dead. A slow disk
//! does not prevent the start: the node logs a warning and shows the value in its status.

use seedlog_runtime::disk::{Disk, File, OpenMode};
use seedlog_runtime::{blocking, clock};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How many syncs are measured. The result is their median.
const SAMPLE_COUNT: usize = 5;
/// Each sync writes one block.
const BLOCK_BYTES: usize = 4096;
/// The file is in the log's directory. After a crash, the next start removes it, like every file with this ending.
const SCRATCH_FILE_NAME: &str = "sync-time.tmp";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyncLatency {
    pub heartbeat: Duration,
    /// How long a sync takes. `None` if it could not be measured.
    pub sync: Option<Duration>,
}

impl SyncLatency {
    /// Measures the disk that contains `dir`.
    pub async fn measure(disk: Arc<dyn Disk>, dir: &Path, heartbeat: Duration) -> SyncLatency {
        let sync = match median_sync(disk, dir.join(SCRATCH_FILE_NAME)).await {
            Ok(sync) => Some(sync),
            Err(error) => {
                tracing::warn!(%error, "cannot measure how long a sync takes");
                None
            }
        };
        SyncLatency { heartbeat, sync }
    }

    /// The smallest heartbeat that suits this disk: the time of two syncs, which leaves room for the way to the
    /// follower and back. `None` if the current heartbeat is long enough.
    pub fn recommended_heartbeat(&self) -> Option<Duration> {
        let least = self.sync? * 2;
        // Rounded up to 10 ms.
        let least_ms = u64::try_from(least.as_millis()).unwrap_or(u64::MAX).div_ceil(10) * 10;
        (least > self.heartbeat).then_some(Duration::from_millis(least_ms))
    }
}

/// Each step is a blocking call of its own, timed with the node's clock. So the simulation can delay each step.
async fn median_sync(disk: Arc<dyn Disk>, path: PathBuf) -> io::Result<Duration> {
    let opened = disk.clone();
    let at = path.clone();
    let file = blocking(move || opened.open(&at, OpenMode::CreateNew)).await?;
    let times = sync_times(&file).await;
    drop(file);
    // The removal need not be durable.
    blocking(move || disk.remove(&path)).await?;
    let mut times = times?;
    times.sort();
    Ok(times[SAMPLE_COUNT / 2])
}

async fn sync_times(file: &Arc<dyn File>) -> io::Result<[Duration; SAMPLE_COUNT]> {
    let mut times = [Duration::ZERO; SAMPLE_COUNT];
    for (round, time) in times.iter_mut().enumerate() {
        let written = file.clone();
        let synced = file.clone();
        blocking(move || written.write_all_at(&[round as u8; BLOCK_BYTES], 0)).await?;
        let began = clock::now();
        blocking(move || synced.sync_data()).await?;
        *time = began.elapsed();
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::disk::SimDisk;
    use seedlog_runtime::disk::sim::{Fault, FaultKind};

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_heartbeat_shorter_than_two_syncs_is_reported_with_a_sufficient_one() {
        let least = |heartbeat, sync: Option<Duration>| SyncLatency { heartbeat, sync }.recommended_heartbeat();
        assert_eq!(least(150 * MS, Some(75 * MS)), None);
        assert_eq!(least(150 * MS, Some(76 * MS)), Some(160 * MS));
        assert_eq!(least(150 * MS, Some(Duration::from_secs(3))), Some(Duration::from_secs(6)));
        assert_eq!(least(150 * MS, None), None);
    }

    #[tokio::test]
    async fn the_disk_is_timed_and_nothing_stays_behind() {
        let disk = Arc::new(SimDisk::new(1));
        let dir = Path::new("/raft/0");
        disk.create_dir_all(dir).unwrap();
        let sync_latency = SyncLatency::measure(disk.clone(), dir, 150 * MS).await;
        assert!(sync_latency.sync.is_some(), "{sync_latency:?}");
        assert_eq!(disk.list(dir).unwrap(), Vec::<String>::new());
    }

    #[tokio::test]
    async fn a_disk_that_fails_meanwhile_is_no_reason_not_to_start() {
        let disk = Arc::new(SimDisk::new(1));
        let dir = Path::new("/raft/0");
        disk.create_dir_all(dir).unwrap();
        disk.inject(Fault {
            kind: FaultKind::SyncError,
            path_suffix: Some(SCRATCH_FILE_NAME.into()),
            skip: 2,
            times: 1,
        });
        let sync_latency = SyncLatency::measure(disk.clone(), dir, 150 * MS).await;
        assert_eq!((sync_latency.sync, disk.list(dir).unwrap().len()), (None, 0));
    }
}
