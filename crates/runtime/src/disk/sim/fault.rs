//! The faults and crashes that tests can inject into a simulated disk, and the choice of the calls that a fault hits.

use super::keyed_rng;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeMap;
use std::path::Path;

/// A fault that hits calls on matching paths. The call returns the I/O error EIO unless stated otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// The sync of a file or the flush of a map fails. The unsynced data stays readable until the power fails, but can
    /// never become durable. The next sync returns `Ok`.
    SyncError,
    /// The same for a directory.
    SyncDirError,
    /// A write, `set_len` or `allocate` fails and does nothing.
    WriteError,
    /// A write stores only some of its bytes, and returns their number.
    ShortWrite,
    /// A read fails once.
    ReadError,
    /// A sector in the range of a read becomes bad: reading it fails until it is written again.
    LatentSector,
    /// A sync succeeds, and then a durable bit of the file flips, preferably in a byte that is not zero, since
    /// pre-written zeros hold no data.
    BitRot,
    /// A write returns `Ok`, but lands elsewhere in the same file, a multiple of 512 bytes away.
    MisdirectedWrite,
}

impl FaultKind {
    pub const ALL: [FaultKind; 8] = [
        FaultKind::SyncError,
        FaultKind::SyncDirError,
        FaultKind::WriteError,
        FaultKind::ShortWrite,
        FaultKind::ReadError,
        FaultKind::LatentSector,
        FaultKind::BitRot,
        FaultKind::MisdirectedWrite,
    ];

    /// The name under which [`super::SimDisk::fired`] counts the fault.
    pub fn name(self) -> &'static str {
        match self {
            FaultKind::SyncError => "sync_error",
            FaultKind::SyncDirError => "sync_dir_error",
            FaultKind::WriteError => "write_error",
            FaultKind::ShortWrite => "short_write",
            FaultKind::ReadError => "read_error",
            FaultKind::LatentSector => "latent_sector",
            FaultKind::BitRot => "bit_rot",
            FaultKind::MisdirectedWrite => "misdirected_write",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub kind: FaultKind,
    /// Hits only paths with this ending, such as ".store". `None`: all paths.
    pub path_suffix: Option<String>,
    /// How many matching calls pass before the first one is hit.
    pub skip: u64,
    /// How many calls are hit.
    pub times: u64,
}

/// When the node crashes relative to an operation. See [`super::SimDisk::arm_crash`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CrashAt {
    Before,
    /// A write stores a part of its bytes. An operation without a half-done state is done or not.
    Inside,
    After,
}

/// Selects operations by kind and path. See [`super::SimDisk::arm_crash_at`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OperationFilter {
    /// As in [`super::DiskEvent::operation`].
    pub operation: &'static str,
    /// The ending of the path. For a rename, this is the old path.
    pub path_suffix: &'static str,
}

impl OperationFilter {
    pub(super) fn matches(self, operation: &str, path: &Path) -> bool {
        operation == self.operation && path.to_string_lossy().ends_with(self.path_suffix)
    }
}

#[derive(Default)]
pub(super) struct InjectedFaults {
    active: Vec<ActiveFault>,
    injected: BTreeMap<FaultKind, u64>,
}

struct ActiveFault {
    fault: Fault,
    rng: ChaCha12Rng,
}

impl InjectedFaults {
    /// Each fault draws from its own random stream, so that removing one changes no other.
    pub(super) fn inject(&mut self, seed: u64, fault: Fault) {
        let nth = self.injected.entry(fault.kind).or_default();
        let rng = keyed_rng(seed, fault.kind.name(), *nth);
        *nth += 1;
        self.active.push(ActiveFault { fault, rng });
    }

    /// Removes the faults that were injected with this kind and ending.
    pub(super) fn withdraw(&mut self, kind: FaultKind, path_suffix: Option<&str>) {
        let is_withdrawn = |fault: &Fault| fault.kind == kind && fault.path_suffix.as_deref() == path_suffix;
        self.active.retain(|active| !is_withdrawn(&active.fault));
    }

    pub(super) fn clear(&mut self) {
        self.active.clear();
    }

    /// Counts a call that `kind` could hit. If it does, returns the random stream to draw from.
    pub(super) fn trigger_fault(&mut self, kind: FaultKind, path: &Path) -> Option<&mut ChaCha12Rng> {
        let mut hit = None;
        for (nth, ActiveFault { fault, .. }) in self.active.iter_mut().enumerate() {
            if fault.kind != kind || fault.times == 0 || !matches_path(fault, path) {
                continue;
            }
            if fault.skip > 0 {
                fault.skip -= 1;
            } else if hit.is_none() {
                fault.times -= 1;
                hit = Some(nth);
            }
        }
        hit.map(|nth| &mut self.active[nth].rng)
    }
}

fn matches_path(fault: &Fault, path: &Path) -> bool {
    fault.path_suffix.as_deref().is_none_or(|suffix| path.to_string_lossy().ends_with(suffix))
}
