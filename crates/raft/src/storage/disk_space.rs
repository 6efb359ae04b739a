//! Reserves disk space before an entry is written. A write that fails because the disk is full would stop the node. So
//! the node refuses records early, and keeps a reserve for votes, blank entries, membership changes and trims.
//!
//! A vote replaces the previous vote. Blank entries and membership changes use up the reserve: each new leader appends
//! one blank entry. So a follower also refuses them when only the last part of the reserve is left, and the leader
//! treats it like an unreachable node until there is space. A leader itself appends one entry of some hundred bytes for
//! each election that it wins, and the commands of administrators. [`WritePurpose`] says what each of them leaves free.
//! [`ReservingDisk`](seedlog_runtime::disk::ReservingDisk) keeps other programs from taking the reserve.

use super::reserve::{WritePurpose, reserve_with_room};
use seedlog_log::Reader;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::disk::{Disk, OpenMode};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;

/// How long a reservation may rely on a measurement. The writer measures after each batch, but other programs can fill
/// the disk, too.
const MEASUREMENT_AGE_MAX: Duration = Duration::from_millis(100);

/// The maximum age of a measurement that [`DiskSpace::recent_free_bytes`] returns.
const REPORTED_AGE_MAX: Duration = Duration::from_secs(60);

/// The pause between two probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// How many threads measure the free space for reservations at once.
const MEASURING_MAX: usize = 4;

/// This empty file says that the grown reserve has once fitted on the disk.
const RESERVE_GROWN_FILE: &str = "reserve_grown";

/// Tracks the free space of the data directory and the reservations against it.
pub struct DiskSpace {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    configured_reserve_bytes: u64,
    /// See [`DiskSpace::try_grow_reserve`].
    is_reserve_grown: AtomicBool,
    checkpoint_bytes: AtomicU64,
    relocation_copy_bytes_max: AtomicU64,
    relocation_overhead_bytes: AtomicU64,
    /// The size of the log, up to `relocation_copy_bytes_max`.
    relocation_copy_bytes: AtomicU64,
    measured: Mutex<Option<Measurement>>,
    overrun: Mutex<Option<ReserveOverrun>>,
    measuring: Arc<Semaphore>,
    /// When the running probe began.
    probe_started_at: Mutex<Option<Instant>>,
    /// The space that is reserved for entries that may not be written yet.
    total_reserved: Arc<AtomicU64>,
}

/// Space that is reserved for entries. Drop this value when the entries are on the disk, or will never be written.
pub struct DiskReservation {
    bytes: u64,
    total_reserved: Arc<AtomicU64>,
}

impl Drop for DiskReservation {
    fn drop(&mut self) {
        self.total_reserved.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[derive(Clone, Copy)]
struct Measurement {
    free_bytes: u64,
    at: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskFullError {
    /// The refused entries, and all that was reserved before them.
    pub wanted_bytes: u64,
    pub free_bytes: u64,
    pub reserve_bytes: u64,
}

/// The leader's last entries did not fit beside the reserve.
#[derive(Clone, Copy)]
struct ReserveOverrun {
    wanted_bytes: u64,
    has_refused: bool,
}

pub struct SpaceShortage {
    pub full: DiskFullError,
    /// Whether this node has refused the entries. Otherwise it has stored them in the reserve.
    pub has_refused: bool,
}

impl DiskSpace {
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf, reserve_bytes: u64) -> DiskSpace {
        DiskSpace {
            disk,
            dir,
            configured_reserve_bytes: reserve_bytes,
            is_reserve_grown: AtomicBool::new(false),
            checkpoint_bytes: AtomicU64::new(0),
            relocation_copy_bytes_max: AtomicU64::new(0),
            relocation_overhead_bytes: AtomicU64::new(0),
            relocation_copy_bytes: AtomicU64::new(0),
            measured: Mutex::new(None),
            overrun: Mutex::new(None),
            probe_started_at: Mutex::new(None),
            measuring: Arc::new(Semaphore::new(MEASURING_MAX)),
            total_reserved: Arc::default(),
        }
    }

    /// Relocation may have to copy up to `copy_bytes_max` before it frees a segment, and may grow the whole log by
    /// `overhead_bytes`.
    pub fn set_relocation_needs(&self, copy_bytes_max: u64, overhead_bytes: u64) {
        self.relocation_copy_bytes_max.store(copy_bytes_max, Ordering::Relaxed);
        self.relocation_overhead_bytes.store(overhead_bytes, Ordering::Relaxed);
    }

    /// Updates the sizes of the checkpoint and the log, on which the reserve depends. Reads no file.
    pub fn update_log_sizes(&self, log: &Reader) {
        self.checkpoint_bytes.store(log.checkpoint_bytes(), Ordering::Relaxed);

        let copy_bytes_max = self.relocation_copy_bytes_max.load(Ordering::Relaxed);
        let mut log_bytes = 0;
        for segment_bytes in log.segment_sizes() {
            log_bytes += segment_bytes;
            if log_bytes >= copy_bytes_max {
                break;
            }
        }
        self.relocation_copy_bytes.store(log_bytes.min(copy_bytes_max), Ordering::Relaxed);
    }

    /// The room that relocation needs to get past all segments, even if all their records are live.
    pub fn relocation_room_bytes(&self) -> u64 {
        self.relocation_copy_bytes.load(Ordering::Relaxed) + self.relocation_overhead_bytes.load(Ordering::Relaxed)
    }

    /// The reserve that includes [`DiskSpace::relocation_room_bytes`].
    pub fn grown_reserve_bytes(&self) -> u64 {
        reserve_with_room(self.relocation_room_bytes())
    }

    /// Switches to the grown reserve if it fits, or has fitted before, and returns whether it did. So an upgrade does
    /// not make a node read-only, and a restart does not give the reserve of a full disk to the clients. Blocking.
    pub fn try_grow_reserve(&self) -> bool {
        let marker = self.dir.join(RESERVE_GROWN_FILE);
        if !self.disk.exists(&marker).unwrap_or(false) {
            if self.measure() <= self.grown_reserve_bytes() {
                return false;
            }
            // Without the file, the next start only measures again.
            _ = self.disk.open(&marker, OpenMode::CreateNew);
        }
        self.is_reserve_grown.store(true, Ordering::Relaxed);
        true
    }

    /// The space set aside for two checkpoints. Any entry can cause a new segment and a purge, and each of them writes
    /// one.
    pub fn for_checkpoints_bytes(&self) -> u64 {
        2 * self.checkpoint_bytes.load(Ordering::Relaxed)
    }

    /// The space that records leave free. It grows with the checkpoints, so that a trim still fits after them.
    pub fn reserve_bytes(&self) -> u64 {
        let grown_bytes = if self.is_reserve_grown.load(Ordering::Relaxed) { self.grown_reserve_bytes() } else { 0 };
        self.configured_reserve_bytes.max(grown_bytes).max(2 * self.for_checkpoints_bytes())
    }

    /// Measures the free space, without that for checkpoints. Blocking. If the file system does not report it, the
    /// space counts as unlimited, and a write may fail.
    pub fn measure(&self) -> u64 {
        let free_bytes =
            self.disk.free_bytes(&self.dir).map_or(u64::MAX, |free| free.saturating_sub(self.for_checkpoints_bytes()));
        *self.measured.lock() = Some(Measurement { free_bytes, at: clock::now() });
        free_bytes
    }

    /// Measures the free space and [probes](Disk::probe) the disk repeatedly. Only this notices a disk that hangs
    /// or fails while no entry reaches the writer. Returns the error of a failed probe.
    pub async fn probe(self: Arc<DiskSpace>) -> std::io::Error {
        loop {
            *self.probe_started_at.lock() = Some(clock::now());
            let space = self.clone();
            let probe = move || {
                space.measure();
                space.disk.probe()
            };
            if let Err(error) = seedlog_runtime::blocking(probe).await {
                return error;
            }
            *self.probe_started_at.lock() = None;
            clock::sleep(PROBE_INTERVAL).await;
        }
    }

    /// Whether the probe has waited for the disk for longer than `timeout`.
    pub fn is_stalled(&self, timeout: Duration) -> bool {
        self.probe_started_at.lock().is_some_and(|since| since.elapsed() > timeout)
    }

    /// The free space as it was within the last minute. `None` if it is unknown.
    pub fn recent_free_bytes(&self) -> Option<u64> {
        let last = (*self.measured.lock())?;
        (last.at.elapsed() < REPORTED_AGE_MAX && last.free_bytes < u64::MAX).then_some(last.free_bytes)
    }

    /// Reserves space for a leader's records. With `use_reserve`, they may take most of the reserve.
    ///
    /// # Errors
    /// [`DiskFullError`] if the records do not fit.
    pub async fn reserve_replicated(
        self: &Arc<DiskSpace>,
        bytes: u64,
        use_reserve: bool,
    ) -> Result<DiskReservation, DiskFullError> {
        let mut reserved = self.reserve(WritePurpose::Records, bytes).await;
        // The leader must learn of the shortage, even if the entries fit into the reserve.
        let wanted_bytes = reserved.as_ref().err().map(|full| full.wanted_bytes);
        if reserved.is_err() && use_reserve {
            reserved = self.reserve(WritePurpose::Freeing, bytes).await;
        }
        let overrun = wanted_bytes.map(|wanted_bytes| ReserveOverrun { wanted_bytes, has_refused: reserved.is_err() });
        *self.overrun.lock() = overrun;
        reserved
    }

    /// Returns this follower's shortage, if the leader's last entries would still not fit outside the reserve.
    pub fn shortage(&self) -> Option<SpaceShortage> {
        let ReserveOverrun { wanted_bytes, has_refused } = (*self.overrun.lock())?;
        let free_bytes = (*self.measured.lock())?.free_bytes;
        let full = DiskFullError { wanted_bytes, free_bytes, reserve_bytes: self.reserve_bytes() };
        (free_bytes <= self.reserve_bytes().saturating_add(wanted_bytes)).then_some(SpaceShortage { full, has_refused })
    }

    /// Reserves space for a leader's entries without records. They may use the reserve except its last part.
    ///
    /// # Errors
    /// [`DiskFullError`] if only the last part of the reserve is free.
    pub async fn reserve_small(self: &Arc<DiskSpace>, bytes: u64) -> Result<DiskReservation, DiskFullError> {
        let reserved = self.reserve(WritePurpose::Following, bytes).await;

        // The leader must learn that its commands use up this node's reserve, although it sends no records.
        let uses_reserve = self.recent_free_bytes().is_some_and(|free_bytes| free_bytes <= self.reserve_bytes());
        let mut overrun = self.overrun.lock();
        // The refused records would have come before these entries, so the leader does not have them any more.
        let wanted_bytes = overrun.map(|overrun| overrun.wanted_bytes).or(uses_reserve.then_some(bytes));
        *overrun = wanted_bytes.map(|wanted_bytes| ReserveOverrun { wanted_bytes, has_refused: reserved.is_err() });
        reserved
    }

    /// The space that is reserved for entries that may not be written yet.
    pub fn reserved_bytes(&self) -> u64 {
        self.total_reserved.load(Ordering::Relaxed)
    }

    /// Reserves space for entries.
    ///
    /// # Errors
    /// [`DiskFullError`] if the entries do not fit beside all earlier reservations and what their purpose leaves free.
    pub async fn reserve(
        self: &Arc<DiskSpace>,
        purpose: WritePurpose,
        bytes: u64,
    ) -> Result<DiskReservation, DiskFullError> {
        let kept_bytes = purpose.kept_bytes(self.reserve_bytes());
        let total_reserved = self.total_reserved.clone();
        let wanted_bytes = total_reserved.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let reservation = DiskReservation { bytes, total_reserved };

        let needed = kept_bytes.saturating_add(wanted_bytes);
        let measured = *self.measured.lock();
        // Other programs may have written since the last measurement. So only a small reservation may rely on it.
        let is_small = wanted_bytes <= self.reserve_bytes() / 8;
        if is_small && measured.is_some_and(|last| last.free_bytes > needed && last.at.elapsed() < MEASUREMENT_AGE_MAX)
        {
            return Ok(reservation);
        }

        let space = self.clone();
        let free_bytes = seedlog_runtime::blocking_with_permit(self.measuring.clone(), move || space.measure()).await;
        if free_bytes > needed {
            return Ok(reservation);
        }
        Err(DiskFullError { wanted_bytes, free_bytes, reserve_bytes: kept_bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::disk::SimDisk;

    fn space(free_bytes: u64, reserve_bytes: u64) -> Arc<DiskSpace> {
        let disk = Arc::new(SimDisk::new(1));
        disk.create_dir_all("/raft/0".as_ref()).unwrap();
        disk.set_space_bytes(Some(free_bytes));
        Arc::new(DiskSpace::new(disk, "/raft/0".into(), reserve_bytes))
    }

    /// Seed 632: a follower compared each of many requests with the same free space, and a write failed on the full
    /// disk.
    #[tokio::test]
    async fn accepted_requests_take_space_before_they_are_written() {
        let space = space(1_500, 1_000);
        let first = space.reserve(WritePurpose::Records, 300).await.unwrap_or_else(|full| panic!("{full:?}"));
        let full = space.reserve(WritePurpose::Records, 300).await.err();
        assert_eq!(full, Some(DiskFullError { wanted_bytes: 600, free_bytes: 1_500, reserve_bytes: 1_000 }));
        drop(first);
        assert!(space.reserve(WritePurpose::Records, 300).await.is_ok());
    }

    /// Seed 40000217: a follower accepted a batch larger than its reserve, based on the free space of 100 ms ago.
    #[tokio::test]
    async fn a_large_request_is_accepted_only_if_the_disk_has_space_at_that_moment() {
        let space = space(100_000, 8_000);
        assert!(space.reserve(WritePurpose::Records, 50_000).await.is_ok());
        // Another program fills the disk first.
        let used = 91_000;
        let other = space.disk.open("/other".as_ref(), OpenMode::CreateNew).unwrap();
        other.write_all_at(&vec![0; used], 0).unwrap();
        let full = space.reserve(WritePurpose::Records, 50_000).await.err();
        assert_eq!(full, Some(DiskFullError { wanted_bytes: 50_000, free_bytes: 9_000, reserve_bytes: 8_000 }));
        assert!(space.reserve(WritePurpose::Records, 500).await.is_ok());
    }

    #[cfg(not(madsim))]
    #[test]
    fn abandoned_requests_start_only_a_few_measurements() {
        use futures_util::FutureExt as _;
        let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
        let _entered = runtime.enter();
        // The only thread is busy, so no measurement ends.
        let (_release, released) = std::sync::mpsc::channel::<()>();
        runtime.spawn_blocking(move || released.recv());
        let space = space(100_000, 8_000);
        for _ in 0..100 {
            assert!(space.reserve(WritePurpose::Records, 50_000).now_or_never().is_none());
        }
        // Each measurement has a reference.
        assert_eq!(Arc::strong_count(&space), 1 + MEASURING_MAX);
    }

    #[tokio::test]
    async fn the_grown_reserve_applies_once_it_has_fitted_and_also_after_a_restart() {
        let disk = Arc::new(SimDisk::new(1));
        disk.create_dir_all("/raft/0".as_ref()).unwrap();
        let reserve_after_start = |free_bytes| {
            disk.set_space_bytes(Some(free_bytes));
            let space = DiskSpace::new(disk.clone(), "/raft/0".into(), 8_000);
            space.set_relocation_needs(0, 20_000);
            space.try_grow_reserve();
            space.reserve_bytes()
        };
        assert_eq!([10_000, 40_000, 10_000].map(reserve_after_start), [8_000, 32_000, 32_000]);
    }

    #[tokio::test]
    async fn a_follower_reports_that_commands_use_its_reserve() {
        for (free_bytes, reported) in [(9_000, None), (7_000, Some(false)), (500, Some(true))] {
            let space = space(free_bytes, 8_000);
            drop(space.reserve_small(100).await);
            assert_eq!(space.shortage().map(|it| it.has_refused), reported, "{free_bytes}");
        }
    }

    #[tokio::test]
    async fn records_are_refused_at_the_reserve_and_small_requests_at_its_last_part() {
        for (free, records, small) in
            [(8_101, true, true), (8_100, false, true), (601, false, true), (600, false, false)]
        {
            let space = space(free, 8_000);
            let records_in = space.reserve(WritePurpose::Records, 100).await.is_ok();
            assert_eq!((records_in, space.reserve_small(100).await.is_ok()), (records, small), "{free}");
        }
    }
}
