//! The shared state of a simulated disk, and the path that every operation takes through it.
//!
//! The engine checks that the calling process is still alive, triggers a planned crash if one is due, runs the
//! operation, and reports the resulting events to the observer.

use super::directory::{Directory, DirectoryChange, DirectoryEntry};
use super::event::DiskEvent;
use super::fault::{CrashAt, FaultKind, InjectedFaults, OperationFilter};
use super::inode::Inode;
use super::keyed_rng;
use crate::disk::error::with_context;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

pub(super) type Observer = Arc<dyn Fn(&DiskEvent) + Send + Sync>;
pub(super) type CrashHook = Arc<dyn Fn() + Send + Sync>;

/// The error of all calls while the node is down, and of calls on handles from before the crash.
#[derive(Debug, thiserror::Error)]
#[error("the simulated process that asks has crashed")]
pub struct ProcessCrashedError;

/// Describes an operation for errors and events.
pub(super) struct DiskCall<'a> {
    pub(super) operation: &'static str,
    pub(super) path: &'a Path,
    pub(super) position: u64,
    pub(super) length: u64,
    pub(super) content: &'a [u8],
}

impl<'a> DiskCall<'a> {
    pub(super) fn new(operation: &'static str, path: &'a Path) -> DiskCall<'a> {
        DiskCall { operation, path, position: 0, length: 0, content: &[] }
    }
}

pub(super) struct DiskEngine {
    state: Mutex<DiskState>,
}

pub(super) struct PlannedCrash {
    /// The countdown has not begun, and begins when a file is next truncated.
    pub(super) awaits_truncation: bool,
    /// How many operations pass before the crash.
    pub(super) after_ops: u64,
    pub(super) at: CrashAt,
    /// Only operations of this kind count.
    pub(super) filter: Option<OperationFilter>,
}

pub(super) struct DiskState {
    pub(super) seed: u64,
    /// Counts the starts of the process. A handle from an earlier start is dead.
    pub(super) process_epoch: u64,
    /// A planned crash has happened, and all calls fail until the test starts the disk again.
    pub(super) down: bool,
    pub(super) planned_crash: Option<PlannedCrash>,
    pub(super) operations: u64,
    pub(super) directories: BTreeMap<PathBuf, Directory>,
    pub(super) disk_used_bytes: Arc<AtomicU64>,
    pub(super) space_bytes: Option<u64>,
    pub(super) faults: InjectedFaults,
    /// How often each kind of fault or crash has occurred.
    pub(super) fired: BTreeMap<&'static str, u64>,
    pub(super) observer: Option<Observer>,
    pub(super) on_down: Option<CrashHook>,
    /// What [`DiskEngine::run`] has yet to report to the observer, and to `on_down`.
    events: Vec<DiskEvent>,
    went_down: bool,
}

impl DiskEngine {
    pub(super) fn new(seed: u64) -> DiskEngine {
        let state = DiskState {
            seed,
            process_epoch: 0,
            down: false,
            planned_crash: None,
            operations: 0,
            directories: BTreeMap::from([(PathBuf::from("/"), Directory::default())]),
            disk_used_bytes: Arc::default(),
            space_bytes: None,
            faults: InjectedFaults::default(),
            fired: BTreeMap::new(),
            observer: None,
            on_down: None,
            events: Vec::new(),
            went_down: false,
        };
        DiskEngine { state: Mutex::new(state) }
    }

    /// Runs `act` on the state. Then calls the observer and the hook without holding a lock, since they may use the
    /// disk.
    pub(super) fn run<R>(&self, act: impl FnOnce(&mut DiskState) -> R) -> R {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let result = act(&mut state);
        let went_down = std::mem::take(&mut state.went_down);
        let hook = if went_down { state.on_down.clone() } else { None };
        let events = std::mem::take(&mut state.events);
        let observer = state.observer.clone();
        drop(state);

        if let Some(observer) = observer {
            for event in &events {
                observer(event);
            }
        }
        if let Some(hook) = hook {
            hook();
        }
        result
    }

    /// Runs an operation that changes nothing. `process_epoch` is that of the handle, or `None` for calls on the disk
    /// itself.
    pub(super) fn query<R>(
        &self,
        call: DiskCall<'_>,
        process_epoch: Option<u64>,
        act: impl FnOnce(&mut DiskState) -> io::Result<R>,
    ) -> io::Result<R> {
        let result = self.run(|state| state.check_alive(process_epoch).and_then(|()| act(state)));
        result.map_err(|error| with_context(call.operation, call.path, error))
    }

    /// Runs an operation that changes the disk. It is counted and reported to the observer, and may trigger a planned
    /// crash. If the crash interrupts the operation, `act` receives a random generator, with which it decides how much
    /// of its work takes effect. `act` returns the number of bytes that it has written.
    pub(super) fn mutate(
        &self,
        call: DiskCall<'_>,
        process_epoch: Option<u64>,
        act: impl FnOnce(&mut DiskState, Option<&mut ChaCha12Rng>) -> io::Result<u64>,
    ) -> io::Result<u64> {
        let result = self.run(|state| {
            state.check_alive(process_epoch)?;
            let result = match state.take_due_crash(&call) {
                None => act(state, None),
                Some(at) => {
                    let mut rng = keyed_rng(state.seed, "crash", state.operations);
                    // The process is dead, so no caller sees the result.
                    let _ = match at {
                        CrashAt::Before => Ok(0),
                        CrashAt::Inside => act(state, Some(&mut rng)),
                        CrashAt::After => act(state, None),
                    };
                    state.go_down(call.path);
                    Err(io::Error::other(ProcessCrashedError))
                }
            };
            state.queue_event(&call, result.as_ref().copied().map_err(io::Error::kind));
            result
        });
        result.map_err(|error| with_context(call.operation, call.path, error))
    }
}

impl DiskState {
    fn check_alive(&self, process_epoch: Option<u64>) -> io::Result<()> {
        let dead = self.down || process_epoch.is_some_and(|process_epoch| process_epoch != self.process_epoch);
        if dead { Err(io::Error::other(ProcessCrashedError)) } else { Ok(()) }
    }

    /// Counts an operation, and returns the planned crash if it is due at this one.
    fn take_due_crash(&mut self, call: &DiskCall<'_>) -> Option<CrashAt> {
        self.operations += 1;
        let planned_crash = self.planned_crash.as_mut().filter(|planned_crash| !planned_crash.awaits_truncation)?;
        if planned_crash.filter.is_some_and(|filter| !filter.matches(call.operation, call.path)) {
            return None;
        }
        if planned_crash.after_ops > 0 {
            planned_crash.after_ops -= 1;
            return None;
        }
        self.planned_crash.take().map(|planned_crash| planned_crash.at)
    }

    /// Begins the countdown of a planned crash that waits for a truncation.
    pub(super) fn note_truncation(&mut self) {
        if let Some(planned_crash) = &mut self.planned_crash {
            planned_crash.awaits_truncation = false;
        }
    }

    /// Kills the process of this epoch, if it still runs.
    pub(super) fn kill(&mut self, process_epoch: u64, path: &Path) {
        if self.check_alive(Some(process_epoch)).is_ok() {
            self.go_down(path);
        }
    }

    fn go_down(&mut self, path: &Path) {
        self.down = true;
        self.went_down = true;
        self.record_fault("crash", path, 0, 0);
    }

    fn queue_event(&mut self, call: &DiskCall<'_>, result: Result<u64, io::ErrorKind>) {
        if self.observer.is_none() {
            return;
        }

        let content = if call.content.is_empty() {
            0
        } else {
            // Created like this, the default hasher has fixed keys.
            let mut hasher = DefaultHasher::new();
            hasher.write(call.content);
            hasher.finish()
        };

        let path = call.path.to_owned();
        let DiskCall { operation, position, length, .. } = *call;
        self.events.push(DiskEvent { operation, path, position, length, content, result });
    }

    /// Counts a fault or a crash under `name`, and reports it to the observer.
    pub(super) fn record_fault(&mut self, name: &'static str, path: &Path, position: u64, length: u64) {
        *self.fired.entry(name).or_default() += 1;
        self.queue_event(&DiskCall { position, length, ..DiskCall::new(name, path) }, Ok(0));
    }

    /// Whether a fault of this kind hits this call. Draws from the fault's own random stream.
    pub(super) fn trigger_fault(&mut self, kind: FaultKind, path: &Path, position: u64, length: u64) -> bool {
        self.trigger_fault_with(kind, path, position, length, |_| ()).is_some()
    }

    /// If a fault of this kind hits this call, returns the details that `draw` chooses from its random stream.
    pub(super) fn trigger_fault_with<R>(
        &mut self,
        kind: FaultKind,
        path: &Path,
        position: u64,
        length: u64,
        draw: impl FnOnce(&mut ChaCha12Rng) -> R,
    ) -> Option<R> {
        let drawn = draw(self.faults.trigger_fault(kind, path)?);
        self.record_fault(kind.name(), path, position, length);
        Some(drawn)
    }

    /// How many more bytes the files may take.
    pub(super) fn free_bytes(&self) -> u64 {
        const UNLIMITED_BYTES: u64 = 1 << 40;
        self.space_bytes.unwrap_or(UNLIMITED_BYTES).saturating_sub(self.disk_used_bytes.load(Ordering::Relaxed))
    }

    pub(super) fn directory(&mut self, path: &Path) -> io::Result<&mut Directory> {
        if !self.directories.contains_key(path) {
            let is_file = parent_and_name(path).is_ok_and(|(parent, name)| {
                let entry = self.directories.get(parent).and_then(|parent| parent.current.get(name));
                matches!(entry, Some(DirectoryEntry::File(_)))
            });
            let kind = if is_file { io::ErrorKind::NotADirectory } else { io::ErrorKind::NotFound };
            return Err(kind.into());
        }
        Ok(self.directories.get_mut(path).expect("just seen"))
    }

    pub(super) fn entry(&mut self, path: &Path) -> io::Result<Option<DirectoryEntry>> {
        let (parent, name) = parent_and_name(path)?;
        Ok(self.directory(parent)?.current.get(name).cloned())
    }

    pub(super) fn file(&mut self, path: &Path) -> io::Result<Arc<Inode>> {
        match self.entry(path)? {
            Some(DirectoryEntry::File(inode)) => Ok(inode),
            Some(DirectoryEntry::Directory) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn create_file(&mut self, path: &Path, crash_rng: Option<&mut ChaCha12Rng>) -> io::Result<Arc<Inode>> {
        let (parent, name) = parent_and_name(path)?;
        let inode = Inode::new(self.disk_used_bytes.clone());
        let link = DirectoryChange::Link { name: name.to_owned(), entry: DirectoryEntry::File(inode.clone()) };
        let directory = self.directory(parent)?;
        if directory.current.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        if takes_effect(crash_rng) {
            directory.change(link);
        }
        Ok(inode)
    }
}

/// Whether an atomic operation takes effect: always without a crash, and half of the time if a crash interrupts it.
pub(super) fn takes_effect(crash_rng: Option<&mut ChaCha12Rng>) -> bool {
    crash_rng.is_none_or(|rng| rng.random_bool(0.5))
}

/// The directory of `path`, and the name inside it.
pub(super) fn parent_and_name(path: &Path) -> io::Result<(&Path, &str)> {
    let name = path.file_name().and_then(|name| name.to_str());
    match (path.parent(), name) {
        (Some(parent), Some(name)) if path.is_absolute() => Ok((parent, name)),
        _ => Err(io::ErrorKind::InvalidInput.into()),
    }
}

/// The error of a broken medium.
pub(super) fn eio() -> io::Error {
    io::Error::from_raw_os_error(libc::EIO)
}

pub(super) fn enospc() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOSPC)
}
