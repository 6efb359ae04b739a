//! A deterministic disk in memory for one simulated node. It survives the node.
//!
//! The disk distinguishes the two kinds of crash:
//!
//! - [`SimDisk::crash_process`] (kill -9): all written data stays, synced or not. Handles, maps and locks are dead.
//! - [`SimDisk::power_loss`]: synced data stays. Each unsynced write survives, is lost, or is torn at a 512-byte
//!   boundary. The same holds for each mapped page. Of the unsynced changes of a directory, a prefix survives, mostly
//!   none.
//!
//! A planned crash ([`SimDisk::arm_crash`]) leaves the disk *down*: all calls fail until the test chooses one of the
//! two kinds.
//!
//! Simplifications, all of them stricter than a real disk: syncing a file never makes its name durable; a hole takes as
//! much space as data; a removed file takes space until its directory is synced; a misdirected write or a flipped bit
//! is visible at once, as if there were no page cache.

mod directory;
mod engine;
mod event;
mod fault;
mod handle;
mod inode;
mod inspect;
mod power_loss;

pub use engine::ProcessCrashedError;
pub use event::DiskEvent;
pub use fault::{CrashAt, Fault, FaultKind, OperationFilter};
pub use inode::{PAGE_BYTES, SECTOR_BYTES};

use super::error::{check_same_directory, with_context};
use super::{Disk, DiskError, File, Lock, Map, OpenMode};
use directory::{Directory, DirectoryChange, DirectoryEntry};
use engine::{DiskCall, DiskEngine, PlannedCrash, parent_and_name, takes_effect};
use handle::{InodeHandle, SimFile, SimLock, SimMap};
use inode::Inode;
use power_loss::PowerLossOutcome;
use rand::SeedableRng;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Clones share the disk.
#[derive(Clone)]
pub struct SimDisk {
    engine: Arc<DiskEngine>,
}

impl SimDisk {
    /// An empty disk with the directory `/`. The seed decides the details of faults and crashes. Power losses have
    /// their own seeds.
    pub fn new(seed: u64) -> SimDisk {
        SimDisk { engine: Arc::new(DiskEngine::new(seed)) }
    }

    /// Kills the process, but not the machine. Starts a disk that is down.
    pub fn crash_process(&self) {
        self.engine.run(|state| {
            state.process_epoch += 1;
            state.down = false;
            state.record_fault("process_crash", Path::new("/"), 0, 0);
        });
    }

    /// Turns the machine off and on again. Starts a disk that is down. `seed` decides for each file what is lost.
    /// [`SimDisk::fired`] counts this as `unsynced_lost`, `torn_write` and `dir_entry_lost`.
    pub fn power_loss(&self, seed: u64) {
        self.engine.run(|state| {
            state.process_epoch += 1;
            state.down = false;
            state.record_fault("power_loss", Path::new("/"), 0, 0);
            let mut directories = std::mem::take(&mut state.directories);
            for (path, directory) in &mut directories {
                let lost = directory.power_loss(&mut path_rng(seed, "directory", path));
                for _ in 0..lost {
                    state.record_fault("dir_entry_lost", path, 0, 0);
                }
            }
            state.directories = retain_reachable(directories);
            for (path, inode) in files(&state.directories) {
                for range in inode.body().power_loss(&mut path_rng(seed, "file", &path)) {
                    let name = match range.outcome {
                        PowerLossOutcome::Survived => continue,
                        PowerLossOutcome::Lost => "unsynced_lost",
                        PowerLossOutcome::Torn => "torn_write",
                    };
                    state.record_fault(name, &path, range.position, range.length);
                }
            }
        });
    }

    /// Replaces the disk by an empty one without faults, and kills the process. Starts a disk that is down. The
    /// counters and random streams continue.
    pub fn wipe(&self) {
        self.clear_faults();
        self.engine.run(|state| {
            state.process_epoch += 1;
            state.down = false;
            state.directories = BTreeMap::from([(PathBuf::from("/"), Directory::default())]);
            state.record_fault("wipe", Path::new("/"), 0, 0);
        });
    }

    /// Crashes the node at a later operation: lets `after_ops` operations that change the disk pass, and goes down at
    /// the next one. Then all calls fail with [`ProcessCrashedError`] until [`SimDisk::crash_process`] or
    /// [`SimDisk::power_loss`].
    pub fn arm_crash(&self, after_ops: u64, at: CrashAt) {
        self.engine.run(|state| {
            state.planned_crash = Some(PlannedCrash { awaits_truncation: false, after_ops, at, filter: None })
        });
    }

    /// Like [`SimDisk::arm_crash`], but counts only operations that match `filter`, and crashes at one of them.
    pub fn arm_crash_at(&self, filter: OperationFilter, after_ops: u64, at: CrashAt) {
        self.engine.run(|state| {
            state.planned_crash = Some(PlannedCrash { awaits_truncation: false, after_ops, at, filter: Some(filter) });
        });
    }

    /// Like [`SimDisk::arm_crash`], but begins to count when a file is truncated next. This finds callers that take
    /// truncated data for durably gone.
    pub fn arm_crash_once_shortened(&self, after_ops: u64, at: CrashAt) {
        self.engine.run(|state| {
            state.planned_crash = Some(PlannedCrash { awaits_truncation: true, after_ops, at, filter: None })
        });
    }

    /// Cancels a planned crash.
    pub fn disarm_crash(&self) {
        self.engine.run(|state| state.planned_crash = None);
    }

    pub fn is_down(&self) -> bool {
        self.engine.run(|state| state.down)
    }

    /// Sets a hook that is called, with no lock held, when a planned crash has brought the disk down.
    pub fn on_down(&self, hook: Box<dyn Fn() + Send + Sync>) {
        self.engine.run(|state| state.on_down = Some(hook.into()));
    }

    /// The number of operations that changed the disk or tried to. Each is a place for a crash.
    pub fn operations(&self) -> u64 {
        self.engine.run(|state| state.operations)
    }

    pub fn inject(&self, fault: Fault) {
        self.engine.run(|state| state.faults.inject(state.seed, fault));
    }

    /// Removes all faults of this kind on these paths.
    pub fn withdraw(&self, kind: FaultKind, path_suffix: Option<&str>) {
        self.engine.run(|state| state.faults.withdraw(kind, path_suffix));
    }

    /// Limits the bytes of all files together. `None` removes the limit. A write beyond it is cut short or fails with
    /// `StorageFull`, which is counted as `no_space`.
    pub fn set_space_bytes(&self, limit: Option<u64>) {
        self.engine.run(|state| state.space_bytes = limit);
    }

    pub fn used_bytes(&self) -> u64 {
        self.engine.run(|state| state.disk_used_bytes.load(std::sync::atomic::Ordering::Relaxed))
    }

    /// Removes all faults, the planned crash and the space limit. Existing damage stays.
    pub fn clear_faults(&self) {
        self.engine.run(|state| {
            state.faults.clear();
            state.planned_crash = None;
            state.space_bytes = None;
        });
    }

    /// How often each kind of fault, crash and data loss has occurred, by name.
    pub fn fired(&self) -> BTreeMap<&'static str, u64> {
        self.engine.run(|state| state.fired.clone())
    }

    /// Sets an observer that is called, with no lock held, for each operation that changes the disk and for each fault.
    pub fn observe(&self, observer: Box<dyn Fn(&DiskEvent) + Send + Sync>) {
        self.engine.run(|state| state.observer = Some(observer.into()));
    }

    fn handle(&self, inode: Arc<Inode>, path: &Path, process_epoch: u64) -> InodeHandle {
        InodeHandle { engine: self.engine.clone(), inode, path: path.to_owned(), process_epoch }
    }
}

/// Whether a call failed because its simulated process has crashed.
pub fn is_crash(error: &io::Error) -> bool {
    let Some(inner) = error.get_ref() else { return false };
    inner.is::<ProcessCrashedError>() || inner.downcast_ref::<DiskError>().is_some_and(|error| is_crash(&error.cause))
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let (inode, process_epoch) = if mode == OpenMode::CreateNew {
            let mut created = None;
            self.engine.mutate(DiskCall::new("open", path), None, |state, crash_rng| {
                created = Some((state.create_file(path, crash_rng)?, state.process_epoch));
                Ok(0)
            })?;
            created.expect("set on success")
        } else {
            self.engine
                .query(DiskCall::new("open", path), None, |state| Ok((state.file(path)?, state.process_epoch)))?
        };
        Ok(Arc::new(SimFile { handle: self.handle(inode, path, process_epoch), writable: mode != OpenMode::Read }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.engine.mutate(DiskCall::new("rename", from), None, |state, crash_rng| {
            check_same_directory(from, to)?;
            let (parent, from_name) = parent_and_name(from)?;
            let (_, to_name) = parent_and_name(to)?;
            let entry = DirectoryEntry::File(state.file(from)?);
            if matches!(state.entry(to)?, Some(DirectoryEntry::Directory)) {
                return Err(io::ErrorKind::IsADirectory.into());
            }
            if from_name != to_name && takes_effect(crash_rng) {
                let change = DirectoryChange::Rename { from: from_name.to_owned(), to: to_name.to_owned(), entry };
                state.directory(parent)?.change(change);
            }
            Ok(0)
        })?;
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.engine.mutate(DiskCall::new("remove", path), None, |state, crash_rng| {
            state.file(path)?;
            let (parent, name) = parent_and_name(path)?;
            if takes_effect(crash_rng) {
                state.directory(parent)?.change(DirectoryChange::Unlink { name: name.to_owned() });
            }
            Ok(0)
        })?;
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.engine.query(DiskCall::new("list", dir), None, |state| {
            Ok(state.directory(dir)?.current.keys().cloned().collect())
        })
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.engine.query(DiskCall::new("look for", path), None, |state| {
            Ok(state.directories.contains_key(path) || state.file(path).is_ok())
        })
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let exists = self
            .engine
            .query(DiskCall::new("create directory", dir), None, |state| Ok(state.directories.contains_key(dir)))?;
        let Some(parent) = dir.parent() else {
            // Only `/` exists without a parent. Otherwise the path was relative.
            return if exists {
                Ok(())
            } else {
                Err(with_context("create directory", dir, io::ErrorKind::InvalidInput.into()))
            };
        };
        if !exists {
            self.create_dir_all(parent)?;
            self.engine.mutate(DiskCall::new("create directory", dir), None, |state, crash_rng| {
                let (_, name) = parent_and_name(dir)?;
                if state.entry(dir)?.is_some() {
                    return Err(io::ErrorKind::AlreadyExists.into());
                }
                if takes_effect(crash_rng) {
                    let change = DirectoryChange::Link { name: name.to_owned(), entry: DirectoryEntry::Directory };
                    state.directory(parent)?.change(change);
                    state.directories.insert(dir.to_owned(), Directory::default());
                }
                Ok(0)
            })?;
        }
        // Also for an existing directory: the process that created it may have died before this sync.
        self.sync_dir(parent)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.engine.mutate(DiskCall::new("sync directory", dir), None, |state, crash_rng| {
            state.directory(dir)?;
            if crash_rng.is_some() {
                return Ok(0);
            }
            if state.trigger_fault(FaultKind::SyncDirError, dir, 0, 0) {
                state.directory(dir)?.forget_pending();
                return Err(engine::eio());
            }
            state.directory(dir)?.sync();
            Ok(0)
        })?;
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        match self.open(path, OpenMode::CreateNew) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            other => drop(other?),
        }
        self.engine.query(DiskCall::new("lock", path), None, |state| {
            let inode = state.file(path)?;
            let mut body = inode.body();
            if body.lock_holder == Some(state.process_epoch) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            body.lock_holder = Some(state.process_epoch);
            drop(body);
            Ok(Box::new(SimLock { inode, process_epoch: state.process_epoch }) as Box<dyn Lock>)
        })
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<dyn Map>> {
        let (inode, process_epoch) = self.engine.query(DiskCall::new("map", path), None, |state| {
            let inode = state.file(path)?;
            if inode.body().cached.len() < len {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Ok((inode, state.process_epoch))
        })?;
        Ok(Arc::new(SimMap { handle: self.handle(inode, path, process_epoch), len }))
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.engine.query(DiskCall::new("free space of", dir), None, |state| {
            state.directory(dir)?;
            Ok(state.free_bytes())
        })
    }
}

/// Removes directories whose own name was lost, with all their content.
fn retain_reachable(directories: BTreeMap<PathBuf, Directory>) -> BTreeMap<PathBuf, Directory> {
    let mut kept: BTreeMap<PathBuf, Directory> = BTreeMap::new();
    // Paths are ordered by component, so a directory comes before its content.
    for (path, directory) in directories {
        let is_linked = parent_and_name(&path).is_ok_and(|(parent, name)| {
            let entry = kept.get(parent).and_then(|parent| parent.current.get(name));
            matches!(entry, Some(DirectoryEntry::Directory))
        });
        if is_linked || path == Path::new("/") {
            kept.insert(path, directory);
        }
    }
    kept
}

/// All files that have a name now, ordered by path.
fn files(directories: &BTreeMap<PathBuf, Directory>) -> Vec<(PathBuf, Arc<Inode>)> {
    let mut files = Vec::new();
    for (path, directory) in directories {
        for (name, entry) in &directory.current {
            if let DirectoryEntry::File(inode) = entry {
                files.push((path.join(name), inode.clone()));
            }
        }
    }
    files
}

fn path_rng(seed: u64, purpose: &str, path: &Path) -> ChaCha12Rng {
    keyed_rng(seed, purpose, fnv(path.as_os_str().as_encoded_bytes()))
}

/// A random stream for one decision, independent of all others.
fn keyed_rng(seed: u64, purpose: &str, nth: u64) -> ChaCha12Rng {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_le_bytes());
    key[8..16].copy_from_slice(&fnv(purpose.as_bytes()).to_le_bytes());
    key[16..24].copy_from_slice(&nth.to_le_bytes());
    ChaCha12Rng::from_seed(key)
}

/// FNV-1a. Unlike the hashers of `std`, it is the same in every version.
fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
