//! [`ReservingDisk`]: a disk with space that no other program can take.
//!
//! The file `seedlog.reserve` holds this space. If an operation finds the disk full, the file shrinks step by step
//! until the operation succeeds. So a node can start, vote and trim on a disk that is full to the last byte, or over
//! its quota. The file also takes the writes of [`Disk::probe`]. The nodes of the simulation do not use this disk yet.

use super::{Disk, File, Lock, Map, OpenMode};
use crate::Mutex;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The node overwrites this file, so the name must differ from those of other programs.
const RESERVE_FILE: &str = "seedlog.reserve";
/// The file grows and shrinks in steps of this size. The steps are small because released space returns to the file
/// system, where another program can take it, sometimes before this node does.
const STEP_BYTES: u64 = 256 << 10;

/// A disk whose free space includes the file `seedlog.reserve`. [`Disk::free_bytes`] creates the file and fills it up
/// again.
#[derive(Clone)]
pub struct ReservingDisk {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    full_len: u64,
    /// The space that the file holds, if it has its full length. The holder of the lock may change the file.
    filled_bytes: Arc<Mutex<Option<u64>>>,
    /// The reserve file, kept open so that a probe cannot fail for lack of file descriptors.
    probe_file: Arc<Mutex<Option<Arc<dyn File>>>>,
}

/// How many bytes a [`ReservingDisk`] holds in `dir` now.
pub fn reserved_bytes(disk: &dyn Disk, dir: &Path) -> u64 {
    disk.open(&dir.join(RESERVE_FILE), OpenMode::Read).and_then(|file| file.allocated_bytes()).unwrap_or(0)
}

/// Whether the file system of `dir` has accepted the reserve without holding space for it.
pub fn is_reserve_sparse(disk: &dyn Disk, dir: &Path) -> bool {
    disk.open(&dir.join(RESERVE_FILE), OpenMode::Read).is_ok_and(|file| is_sparse(&*file))
}

fn is_sparse(file: &dyn File) -> bool {
    // In this order, a file that grows meanwhile does not look sparse. One that shrinks does so in small steps.
    matches!((file.len(), file.allocated_bytes()), (Ok(len), Ok(allocated)) if allocated + STEP_BYTES < len / 2)
}

impl ReservingDisk {
    /// Holds `bytes` in the directory `dir`, which need not exist yet.
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, bytes: u64) -> ReservingDisk {
        ReservingDisk {
            disk,
            path: dir.join(RESERVE_FILE),
            full_len: bytes,
            filled_bytes: Arc::default(),
            probe_file: Arc::default(),
        }
    }

    /// Runs `operation`. While it finds the disk full, shrinks the reserve and retries. Must not be used for a sync,
    /// which cannot be retried safely.
    fn retry_using_reserve<T>(&self, operation: impl Fn() -> io::Result<T>) -> io::Result<T> {
        let is_full =
            |result: &io::Result<T>| result.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull);
        let mut result = operation();
        if is_full(&result) {
            let mut filled_bytes = self.filled_bytes.lock();
            *filled_bytes = None;
            while is_full(&result)
                && let Ok(Some(file)) = self.shrink()
            {
                result = operation();
                // Some file systems use freed blocks again only after a sync. On the others, the sync would only give
                // another program the time to take them.
                if is_full(&result) && file.sync_data().is_ok() {
                    result = operation();
                }
            }
        }
        result
    }

    /// Releases one step of the reserve. Returns the file, or `None` if it was empty already.
    fn shrink(&self) -> io::Result<Option<Arc<dyn File>>> {
        let file = self.disk.open(&self.path, OpenMode::ReadWrite)?;
        let len = file.len()?;
        file.set_len(len.saturating_sub(STEP_BYTES))?;
        Ok((len > 0).then_some(file))
    }

    /// Returns the space that the file holds afterwards.
    fn fill(&self) -> io::Result<u64> {
        let mode = if self.disk.exists(&self.path)? { OpenMode::ReadWrite } else { OpenMode::CreateNew };
        let file = self.disk.open(&self.path, mode)?;
        let mut len = file.len()?;
        while len < self.full_len {
            len = self.full_len.min(len + STEP_BYTES);
            file.reserve(len)?;
        }
        // An earlier start may have had a larger reserve.
        file.set_len(self.full_len)?;
        if is_sparse(&*file) {
            tracing::warn!("the file system holds no space for {}; see `seedlog doctor`", self.path.display());
        }
        file.allocated_bytes()
    }
}

impl Disk for ReservingDisk {
    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        let mut filled_bytes = self.filled_bytes.lock();
        let filled = match *filled_bytes {
            Some(bytes) => Ok(bytes),
            None => self.fill(),
        };
        *filled_bytes = filled.as_ref().ok().copied();

        let free = self.disk.free_bytes(dir)?;
        let held = || reserved_bytes(&*self.disk, self.path.parent().unwrap_or(dir));
        Ok(match filled {
            Ok(bytes) => free.saturating_add(bytes),
            // Over a quota, the file system reports space that this process cannot use.
            Err(error) if error.kind() == ErrorKind::StorageFull => held(),
            Err(_) => free.saturating_add(held()),
        })
    }

    fn forget_cached(&self, path: &Path) {
        self.disk.forget_cached(path);
    }

    fn probe(&self) -> io::Result<()> {
        let mut probe_file = self.probe_file.lock();
        if let Some(file) = &*probe_file
            && !file.is_at(&self.path)?
        {
            // Another program has removed the file.
            *probe_file = None;
            *self.filled_bytes.lock() = None;
            if let Err(error) = self.fill()
                && error.kind() == ErrorKind::NotFound
            {
                return Err(error);
            }
        }

        if probe_file.is_none() {
            *probe_file = self.disk.open(&self.path, OpenMode::ReadWrite).ok();
        }
        let Some(file) = &*probe_file else { return Ok(()) };

        let written = file.write_all_at(&[0], 0).and_then(|()| file.sync_data());
        match written {
            Err(error) if error.kind() == ErrorKind::StorageFull => Ok(()),
            result => result,
        }
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = self.retry_using_reserve(|| self.disk.open(path, mode))?;
        Ok(Arc::new(ReservingFile { file, disk: self.clone() }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.retry_using_reserve(|| self.disk.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.retry_using_reserve(|| self.disk.remove(path))
    }

    fn remove_keeping_space(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        self.retry_using_reserve(|| self.disk.remove_keeping_space(path))
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.disk.lock(path)
    }

    fn lock_dir(&self, dir: &Path) -> io::Result<Box<dyn Lock>> {
        self.disk.lock_dir(dir)
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<dyn Map>> {
        self.disk.map(path, len)
    }
}

struct ReservingFile {
    file: Arc<dyn File>,
    disk: ReservingDisk,
}

impl File for ReservingFile {
    fn is_at(&self, path: &Path) -> io::Result<bool> {
        self.file.is_at(path)
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        self.disk.retry_using_reserve(|| self.file.write_at(buf, position))
    }

    fn write_parts_at(&self, parts: &[io::IoSlice<'_>], position: u64) -> io::Result<usize> {
        self.disk.retry_using_reserve(|| self.file.write_parts_at(parts, position))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.retry_using_reserve(|| self.file.set_len(len))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.disk.retry_using_reserve(|| self.file.allocate(len))
    }

    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buf, position)
    }

    fn read_into(&self, buffer: &mut bytes::BytesMut, length: usize, position: u64) -> io::Result<usize> {
        self.file.read_into(buffer, length, position)
    }

    fn prefetch(&self, range: Range<u64>) {
        self.file.prefetch(range);
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;

    #[test]
    fn a_full_disk_takes_as_much_as_the_reserve_holds_and_the_reserve_grows_again() {
        let plain = SimDisk::new(1);
        let dir = Path::new("/data");
        plain.create_dir_all(dir).unwrap();
        plain.set_space_bytes(Some(8 * STEP_BYTES));
        let disk = ReservingDisk::new(Arc::new(plain.clone()), dir, 4 * STEP_BYTES);
        assert_eq!(disk.free_bytes(dir).unwrap(), 8 * STEP_BYTES);
        plain.set_space_bytes(Some(plain.used_bytes()));

        let file = disk.open(&dir.join("file"), OpenMode::CreateNew).unwrap();
        file.write_all_at(&vec![1; 3 * STEP_BYTES as usize], 0).unwrap();
        assert_eq!(disk.free_bytes(dir).unwrap(), STEP_BYTES);
        assert_eq!(file.allocate(5 * STEP_BYTES).unwrap_err().kind(), ErrorKind::StorageFull);

        plain.set_space_bytes(None);
        disk.free_bytes(dir).unwrap();
        assert_eq!(reserved_bytes(&plain, dir), 4 * STEP_BYTES);
    }

    #[test]
    fn a_program_that_fills_the_disk_during_each_sync_does_not_get_the_reserve() {
        let plain = SimDisk::new(1);
        let dir = Path::new("/data");
        plain.create_dir_all(dir).unwrap();
        let disk = ReservingDisk::new(Arc::new(plain.clone()), dir, 4 * STEP_BYTES);
        disk.free_bytes(dir).unwrap();
        plain.set_space_bytes(Some(plain.used_bytes()));
        let filled = plain.clone();
        plain.observe(Box::new(move |event| match event.operation {
            // As on ext4, the space is free before the sync.
            "set length of" => filled.set_space_bytes(Some(filled.used_bytes() + STEP_BYTES)),
            "sync" => filled.set_space_bytes(Some(filled.used_bytes())),
            _ => {}
        }));

        disk.open(&dir.join("file"), OpenMode::CreateNew).unwrap().write_all_at(&[1], 0).unwrap();
        assert_eq!(reserved_bytes(&plain, dir), 3 * STEP_BYTES);
    }
}
