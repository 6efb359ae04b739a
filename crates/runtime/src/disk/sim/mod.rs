//! A deterministic disk in memory for one simulated node. It survives the node.
//!
//! The disk distinguishes the two kinds of crash:
//!
//! - [`SimDisk::crash_process`] (kill -9): all written data stays, synced or not. Handles, maps and locks are dead.
//! - [`SimDisk::power_loss`]: synced data stays. Each unsynced write survives, is lost, or is torn at a 512-byte
//!   boundary. The same holds for each mapped page. Of the unsynced changes of a directory, a prefix survives, mostly
//!   none.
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

pub use engine::Crashed;
pub use event::DiskEvent;
pub use fault::{CrashAt, Fault, FaultKind, Place};
pub use inode::{PAGE_BYTES, SECTOR_BYTES};

use super::error::{named, same_directory};
use super::{Disk, DiskError, File, Lock, Map, OpenMode};
use directory::{Change, Directory, Node};
use engine::{Armed, Call, Engine, happens, split};
use handle::{Handle, SimFile, SimLock, SimMap};
use inode::{Fate, Inode};
use rand::SeedableRng;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Clones share the disk.
#[derive(Clone)]
pub struct SimDisk {
    engine: Arc<Engine>,
}

impl SimDisk {
    /// An empty disk with the directory `/`. The seed decides the details of faults and crashes. Power losses have
    /// their own seeds.
    pub fn new(seed: u64) -> SimDisk {
        SimDisk { engine: Arc::new(Engine::new(seed)) }
    }

    /// Kills the process, but not the machine. Starts a disk that is down.
    pub fn crash_process(&self) {
        self.engine.run(|state| {
            state.life += 1;
            state.down = false;
            state.count("process_crash", Path::new("/"), 0, 0);
        });
    }

    /// Turns the machine off and on again. Starts a disk that is down. `seed` decides for each file what is lost.
    /// [`SimDisk::fired`] counts this as `unsynced_lost`, `torn_write` and `dir_entry_lost`.
    pub fn power_loss(&self, seed: u64) {
        self.engine.run(|state| {
            state.life += 1;
            state.down = false;
            state.count("power_loss", Path::new("/"), 0, 0);
            let mut directories = std::mem::take(&mut state.directories);
            for (path, directory) in &mut directories {
                let lost = directory.power_loss(&mut path_rng(seed, "directory", path));
                for _ in 0..lost {
                    state.count("dir_entry_lost", path, 0, 0);
                }
            }
            state.directories = reachable(directories);
            for (path, inode) in files(&state.directories) {
                for settled in inode.body().power_loss(&mut path_rng(seed, "file", &path)) {
                    let name = match settled.fate {
                        Fate::Survived => continue,
                        Fate::Lost => "unsynced_lost",
                        Fate::Torn => "torn_write",
                    };
                    state.count(name, &path, settled.position, settled.length);
                }
            }
        });
    }

    /// Replaces the disk by an empty one without faults, and kills the process. Starts a disk that is down. The
    /// counters and random streams continue.
    pub fn wipe(&self) {
        self.clear_faults();
        self.engine.run(|state| {
            state.life += 1;
            state.down = false;
            state.directories = BTreeMap::from([(PathBuf::from("/"), Directory::default())]);
            state.count("wipe", Path::new("/"), 0, 0);
        });
    }

    /// Crashes the node at a later operation: lets `after_ops` operations that change the disk pass, and goes down at
    /// the next one. Then all calls fail with [`Crashed`] until [`SimDisk::crash_process`] or [`SimDisk::power_loss`].
    pub fn arm_crash(&self, after_ops: u64, at: CrashAt) {
        self.engine.run(|state| state.armed = Some(Armed { once_shortened: false, after_ops, at, place: None }));
    }

    /// Like [`SimDisk::arm_crash`], but counts only operations that match `place`, and crashes at one of them.
    pub fn arm_crash_at(&self, place: Place, after_ops: u64, at: CrashAt) {
        self.engine.run(|state| {
            state.armed = Some(Armed { once_shortened: false, after_ops, at, place: Some(place) });
        });
    }

    /// Like [`SimDisk::arm_crash`], but begins to count when a file is truncated next. This finds callers that take
    /// truncated data for durably gone.
    pub fn arm_crash_once_shortened(&self, after_ops: u64, at: CrashAt) {
        self.engine.run(|state| state.armed = Some(Armed { once_shortened: true, after_ops, at, place: None }));
    }

    /// Cancels a planned crash.
    pub fn disarm_crash(&self) {
        self.engine.run(|state| state.armed = None);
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
        self.engine.run(|state| state.used.load(std::sync::atomic::Ordering::Relaxed))
    }

    /// Removes all faults, the planned crash and the space limit. Existing damage stays.
    pub fn clear_faults(&self) {
        self.engine.run(|state| {
            state.faults.clear();
            state.armed = None;
            state.space_bytes = None;
        });
    }

    /// How often each event happened that only a simulated disk has.
    pub fn fired(&self) -> BTreeMap<&'static str, u64> {
        self.engine.run(|state| state.fired.clone())
    }

    /// Sets an observer that is called, with no lock held, for each operation that changes the disk and for each fault.
    pub fn observe(&self, observer: Box<dyn Fn(&DiskEvent) + Send + Sync>) {
        self.engine.run(|state| state.observer = Some(observer.into()));
    }

    fn handle(&self, inode: Arc<Inode>, path: &Path, life: u64) -> Handle {
        Handle { engine: self.engine.clone(), inode, path: path.to_owned(), life }
    }
}

/// Whether a call failed because its simulated process has crashed.
pub fn is_crash(error: &io::Error) -> bool {
    let Some(inner) = error.get_ref() else { return false };
    inner.is::<Crashed>() || inner.downcast_ref::<DiskError>().is_some_and(|error| is_crash(&error.cause))
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let (inode, life) = if mode == OpenMode::CreateNew {
            let mut created = None;
            self.engine.mutate(Call::new("open", path), None, |state, part| {
                created = Some((state.create_file(path, part)?, state.life));
                Ok(0)
            })?;
            created.expect("set on success")
        } else {
            self.engine.query(Call::new("open", path), None, |state| Ok((state.file(path)?, state.life)))?
        };
        Ok(Arc::new(SimFile { handle: self.handle(inode, path, life), writable: mode != OpenMode::Read }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.engine.mutate(Call::new("rename", from), None, |state, part| {
            same_directory(from, to)?;
            let (parent, from_name) = split(from)?;
            let (_, to_name) = split(to)?;
            let node = Node::File(state.file(from)?);
            if matches!(state.entry(to)?, Some(Node::Directory)) {
                return Err(io::ErrorKind::IsADirectory.into());
            }
            if from_name != to_name && happens(part) {
                let change = Change::Rename { from: from_name.to_owned(), to: to_name.to_owned(), node };
                state.directory(parent)?.change(change);
            }
            Ok(0)
        })?;
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.engine.mutate(Call::new("remove", path), None, |state, part| {
            state.file(path)?;
            let (parent, name) = split(path)?;
            if happens(part) {
                state.directory(parent)?.change(Change::Unlink { name: name.to_owned() });
            }
            Ok(0)
        })?;
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.engine
            .query(Call::new("list", dir), None, |state| Ok(state.directory(dir)?.current.keys().cloned().collect()))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.engine.query(Call::new("look for", path), None, |state| {
            let found = state.directories.contains_key(path) || state.file(path).is_ok();
            Ok(found)
        })
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let found = self
            .engine
            .query(Call::new("create directory", dir), None, |state| Ok(state.directories.contains_key(dir)))?;
        let Some(parent) = dir.parent() else {
            let absolute = if found { Ok(()) } else { Err(io::ErrorKind::InvalidInput.into()) };
            return absolute.map_err(|error| named("create directory", dir, error));
        };
        if !found {
            self.create_dir_all(parent)?;
            self.engine.mutate(Call::new("create directory", dir), None, |state, part| {
                let (_, name) = split(dir)?;
                if state.entry(dir)?.is_some() {
                    return Err(io::ErrorKind::AlreadyExists.into());
                }
                if happens(part) {
                    let change = Change::Link { name: name.to_owned(), node: Node::Directory };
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
        self.engine.mutate(Call::new("sync directory", dir), None, |state, part| {
            state.directory(dir)?;
            if part.is_some() {
                return Ok(0);
            }
            if state.hit(FaultKind::SyncDirError, dir, 0, 0) {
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
        self.engine.query(Call::new("lock", path), None, |state| {
            let inode = state.file(path)?;
            let mut body = inode.body();
            if body.locked_in == Some(state.life) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            body.locked_in = Some(state.life);
            drop(body);
            Ok(Box::new(SimLock { inode, life: state.life }) as Box<dyn Lock>)
        })
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<dyn Map>> {
        let (inode, life) = self.engine.query(Call::new("map", path), None, |state| {
            let inode = state.file(path)?;
            if inode.body().cached.len() < len {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Ok((inode, state.life))
        })?;
        Ok(Arc::new(SimMap { handle: self.handle(inode, path, life), len }))
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.engine.query(Call::new("free space of", dir), None, |state| {
            state.directory(dir)?;
            Ok(state.free_bytes())
        })
    }
}

/// Removes directories whose own name was lost, with all their content.
fn reachable(directories: BTreeMap<PathBuf, Directory>) -> BTreeMap<PathBuf, Directory> {
    let mut kept: BTreeMap<PathBuf, Directory> = BTreeMap::new();
    // Paths are ordered by component, so a directory comes before its content.
    for (path, directory) in directories {
        let named = split(&path).is_ok_and(|(parent, name)| {
            let entry = kept.get(parent).and_then(|parent| parent.current.get(name));
            matches!(entry, Some(Node::Directory))
        });
        if named || path == Path::new("/") {
            kept.insert(path, directory);
        }
    }
    kept
}

/// All files that have a name now, ordered by path.
fn files(directories: &BTreeMap<PathBuf, Directory>) -> Vec<(PathBuf, Arc<Inode>)> {
    let mut files = Vec::new();
    for (path, directory) in directories {
        for (name, node) in &directory.current {
            if let Node::File(inode) = node {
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
