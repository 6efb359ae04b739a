//! [`RealDisk`]: the implementation of [`Disk`] on the operating system's files. Each error names its operation and
//! path.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "this is what the ban points to")]

use super::error::{check_same_directory, with_context};
use super::{Disk, File, Lock, Map, OpenMode};
use memmap2::{MmapOptions, MmapRaw};
use std::ffi::CString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt as _, FileExt, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

/// Zeros are written in steps of this size, so that the allocation of a segment does not occupy the disk for long.
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
/// A free inode counts as this much space. So the node treats a file system that is short of inodes like a full one,
/// and keeps some for votes and trims. A segment takes three inodes.
const INODE_BYTES: u64 = 8 << 20;

#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

impl RealDisk {
    pub fn new() -> RealDisk {
        RealDisk
    }
}

/// The permissions of a new directory at `path`, before the umask. Only the owner has access, unless the parent has the
/// setgid bit. That is how an administrator, or Kubernetes' `fsGroup`, shares a directory with a group.
fn directory_mode(path: &Path) -> u32 {
    const SETGID: u32 = 0o2000;
    let parent = path.parent().and_then(|parent| parent.metadata().ok());
    if parent.is_some_and(|parent| parent.mode() & SETGID != 0) { 0o770 } else { 0o700 }
}

/// As [`directory_mode`], for a file.
fn file_mode(path: &Path) -> u32 {
    directory_mode(path) & 0o666
}

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut options = fs::OpenOptions::new();
        match mode {
            // An operator may put a named pipe where a file is expected, and opening it would wait for a writer.
            OpenMode::Read => options.read(true).custom_flags(libc::O_NONBLOCK),
            OpenMode::ReadWrite => options.read(true).write(true),
            OpenMode::CreateNew => options.read(true).write(true).create_new(true).mode(file_mode(path)),
        };
        let file = options.open(path).map_err(|error| with_context("open", path, error))?;
        Ok(Arc::new(RealFile { file, path: path.to_owned() }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        check_same_directory(from, to)
            .and_then(|()| fs::rename(from, to))
            .map_err(|error| with_context("rename", from, error))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path).map_err(|error| with_context("remove", path, error))
    }

    #[cfg(target_os = "linux")]
    fn remove_keeping_space(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        let opened = fs::OpenOptions::new().read(true).write(true).open(path);
        self.remove_if_exists(path)?;

        let Some(file) = opened.ok().filter(super::orphan::is_sole_handle_of_orphan) else { return Ok(None) };
        Ok(Some(Arc::new(RealFile { file, path: path.to_owned() })))
    }

    /// On a file system such as XFS or Btrfs, the copy shares its blocks with the original until one of them changes.
    fn copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        let copy = || {
            let mut original = fs::File::open(from)?;
            let mut copy = fs::OpenOptions::new().write(true).create_new(true).mode(file_mode(to)).open(to)?;
            io::copy(&mut original, &mut copy)?;
            copy.sync_data()
        };
        copy().map_err(|error| with_context("copy", from, error))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let names = || -> io::Result<Vec<String>> {
            let mut names = Vec::new();
            for entry in fs::read_dir(dir)? {
                let name = entry?.file_name();
                names.push(name.into_string().map_err(|_| io::Error::from(io::ErrorKind::InvalidFilename))?);
            }
            names.sort();
            Ok(names)
        };
        names().map_err(|error| with_context("list", dir, error))
    }

    #[cfg(target_os = "linux")]
    fn forget_cached(&self, path: &Path) {
        use std::os::fd::AsRawFd as _;
        if let Ok(file) = fs::OpenOptions::new().read(true).custom_flags(libc::O_NONBLOCK).open(path) {
            // SAFETY: the call takes an open file and numbers, and touches no memory of this process.
            unsafe { libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) };
        }
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        fs::exists(path).map_err(|error| with_context("look for", path, error))
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let parent = dir.parent();
        if dir.is_dir() {
            // A process may have died between creating the directory and syncing its parent. The directories above the
            // parent were synced earlier.
            let Some(parent) = parent else { return Ok(()) };
            return match self.sync_dir(parent) {
                Err(error) if is_denied_or_read_only(&error) => Ok(()),
                other => other,
            };
        }

        let parent = parent.ok_or_else(|| with_context("create directory", dir, io::ErrorKind::InvalidInput.into()))?;
        self.create_dir_all(parent)?;
        match fs::DirBuilder::new().mode(directory_mode(dir)).create(dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && dir.is_dir() => {}
            other => other.map_err(|error| with_context("create directory", dir, error))?,
        }
        self.sync_dir(parent)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let sync = || {
            let handle = fs::File::open(dir)?;
            if !handle.metadata()?.is_dir() {
                return Err(io::ErrorKind::NotADirectory.into());
            }
            handle.sync_all()
        };
        sync().map_err(|error| with_context("sync directory", dir, error))
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let lock = || {
            let file =
                fs::OpenOptions::new().create(true).truncate(false).write(true).mode(file_mode(path)).open(path)?;
            file.try_lock()?;
            Ok(RealLock { _file: file })
        };
        match lock() {
            Ok(lock) => Ok(Box::new(lock)),
            Err(error) => Err(with_context("lock", path, error)),
        }
    }

    fn lock_dir(&self, dir: &Path) -> io::Result<Box<dyn Lock>> {
        let opened = fs::File::open(dir).map_err(|error| with_context("lock", dir, error))?;
        match opened.try_lock() {
            Err(fs::TryLockError::WouldBlock) => Err(with_context("lock", dir, io::ErrorKind::WouldBlock.into())),
            // NFS cannot lock directories.
            Err(fs::TryLockError::Error(_)) | Ok(()) => Ok(Box::new(RealLock { _file: opened })),
        }
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<dyn Map>> {
        let map = || {
            let file = fs::OpenOptions::new().read(true).write(true).open(path)?;
            // Touching a mapped page past the end of the file raises SIGBUS instead of an error.
            if file.metadata()?.len() < len as u64 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            MmapOptions::new().len(len).map_raw(&file)
        };
        match map() {
            Ok(region) => Ok(Arc::new(RealMap { region, path: path.to_owned(), len })),
            Err(error) => Err(with_context("map", path, error)),
        }
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        let free = || {
            let path = CString::new(dir.as_os_str().as_bytes()).map_err(|_| io::ErrorKind::InvalidFilename)?;
            let mut stat = std::mem::MaybeUninit::<libc::statvfs>::uninit();
            // SAFETY: `path` is a NUL-terminated string and `stat` has room for what the call fills in.
            if unsafe { libc::statvfs(path.as_ptr(), stat.as_mut_ptr()) } != 0 {
                return Err(io::Error::last_os_error());
            }
            // SAFETY: the call succeeded, so `stat` is filled in.
            let stat = unsafe { stat.assume_init() };

            // The types differ between platforms, so on some of them the conversion does nothing.
            #[allow(clippy::unnecessary_cast)]
            {
                let free_bytes = (stat.f_bavail as u64).saturating_mul(stat.f_frsize as u64);
                Ok(usable_bytes(free_bytes, stat.f_files as u64, stat.f_favail as u64))
            }
        };
        free().map_err(|error| with_context("free space of", dir, error))
    }
}

/// The free space, or less if there are too few inodes to use it. Some file systems have no inodes, and report 0 of 0.
fn usable_bytes(free_bytes: u64, inodes: u64, free_inodes: u64) -> u64 {
    if inodes == 0 { free_bytes } else { free_bytes.min(free_inodes.saturating_mul(INODE_BYTES)) }
}

/// Whether the directory belongs to another user or a read-only file system. This process has written nothing there
/// that needs a sync.
fn is_denied_or_read_only(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
}

struct RealFile {
    file: fs::File,
    path: PathBuf,
}

impl File for RealFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        let read = retry_if_interrupted(|| self.file.read_at(buf, position));
        super::reads::count_read();
        read.map_err(|error| with_context("read", &self.path, error))
    }

    #[cfg(target_os = "linux")]
    fn read_into(&self, buffer: &mut bytes::BytesMut, length: usize, position: u64) -> io::Result<usize> {
        use std::os::fd::AsRawFd as _;
        buffer.reserve(length);
        let spare = &mut buffer.spare_capacity_mut()[..length];
        let read = retry_if_interrupted(|| {
            let position = position.try_into().map_err(|_| io::ErrorKind::InvalidInput)?;
            // SAFETY: the call writes at most `length` bytes, for which `spare` has room.
            let read = unsafe { libc::pread64(self.file.as_raw_fd(), spare.as_mut_ptr().cast(), length, position) };
            usize::try_from(read).map_err(|_| io::Error::last_os_error())
        });
        super::reads::count_read();

        let read = read.map_err(|error| with_context("read", &self.path, error))?;
        // SAFETY: the call has initialised this many of the spare bytes.
        unsafe { buffer.set_len(buffer.len() + read) };
        Ok(read)
    }

    #[cfg(target_os = "linux")]
    fn prefetch(&self, range: std::ops::Range<u64>) {
        use std::os::fd::AsRawFd as _;
        /// Linux cuts a longer call to the device's read-ahead size, whose default this is.
        const STEP_BYTES: u64 = 128 << 10;
        for position in range.clone().step_by(STEP_BYTES as usize) {
            let length = STEP_BYTES.min(range.end - position) as libc::off_t;
            // SAFETY: the call takes an open file and numbers, and touches no memory of this process.
            unsafe { libc::posix_fadvise(self.file.as_raw_fd(), position as _, length, libc::POSIX_FADV_WILLNEED) };
        }
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        retry_if_interrupted(|| self.file.write_at(buf, position))
            .map_err(|error| with_context("write", &self.path, error))
    }

    #[cfg(target_os = "linux")]
    fn write_parts_at(&self, parts: &[io::IoSlice<'_>], position: u64) -> io::Result<usize> {
        use std::os::fd::AsRawFd as _;
        let count = parts.len().min(libc::UIO_MAXIOV as usize) as libc::c_int;
        let write = || {
            let position = position.try_into().map_err(|_| io::ErrorKind::InvalidInput)?;
            // SAFETY: an `IoSlice` has the layout of an `iovec`, and the call reads the first `count` of them.
            let written = unsafe { libc::pwritev(self.file.as_raw_fd(), parts.as_ptr().cast(), count, position) };
            usize::try_from(written).map_err(|_| io::Error::last_os_error())
        };
        retry_if_interrupted(write).map_err(|error| with_context("write", &self.path, error))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data().map_err(|error| with_context("sync", &self.path, error))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len).map_err(|error| with_context("set length of", &self.path, error))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let mut end = self.len()?;
        while end < len {
            let step = (len - end).min(ZEROS.len() as u64) as usize;
            end += self.write_at(&ZEROS[..step], end)? as u64;
        }
        Ok(())
    }

    #[cfg(target_os = "linux")]
    fn reserve(&self, len: u64) -> io::Result<()> {
        use std::os::fd::AsRawFd as _;
        let end = self.len()?;
        if end >= len {
            return Ok(());
        }
        // SAFETY: the call takes an open file and numbers, and touches no memory of this process.
        match unsafe { libc::posix_fallocate(self.file.as_raw_fd(), end as libc::off_t, (len - end) as libc::off_t) } {
            0 => Ok(()),
            code => Err(with_context("reserve space for", &self.path, io::Error::from_raw_os_error(code))),
        }
    }

    fn len(&self) -> io::Result<u64> {
        let metadata = self.file.metadata().map_err(|error| with_context("length of", &self.path, error))?;
        Ok(metadata.len())
    }

    fn allocated_bytes(&self) -> io::Result<u64> {
        let metadata = self.file.metadata().map_err(|error| with_context("length of", &self.path, error))?;
        Ok(metadata.len().min(metadata.blocks() * 512))
    }

    fn is_at(&self, path: &Path) -> io::Result<bool> {
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        if super::inode::is_certainly_at(&self.file, path) {
            return Ok(true);
        }
        let id = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
        let is_same = || Ok(id(self.file.metadata()?) == id(fs::metadata(path)?));
        match is_same().map_err(|error| with_context("look for", path, error)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            is_same => is_same,
        }
    }
}

/// Repeats a read or write that a signal interrupted before it moved any byte. A sync is never repeated.
fn retry_if_interrupted(mut call: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            other => return other,
        }
    }
}

struct RealLock {
    /// The lock ends when this file is closed, by the drop or by the kernel.
    _file: fs::File,
}

impl Lock for RealLock {}

struct RealMap {
    region: MmapRaw,
    path: PathBuf,
    len: usize,
}

impl RealMap {
    /// The range as relaxed atomics: a read during a write sees old or new bytes, without undefined behaviour. The
    /// ranges are index entries of a few dozen bytes.
    fn atomic_bytes(&self, position: usize, len: usize) -> &[AtomicU8] {
        let inside = position.checked_add(len).is_some_and(|end| end <= self.len);
        assert!(inside, "{len} bytes at {position} of a map of {} bytes: {}", self.len, self.path.display());
        // SAFETY: the range is inside the mapping, which lives as long as `self`; the process reaches
        // it through atomics only, and `AtomicU8` has the size and alignment of a byte.
        unsafe { std::slice::from_raw_parts(self.region.as_mut_ptr().cast::<AtomicU8>().add(position), len) }
    }
}

impl Map for RealMap {
    fn len(&self) -> usize {
        self.len
    }

    fn read(&self, position: usize, buf: &mut [u8]) {
        let atomic_bytes = self.atomic_bytes(position, buf.len());
        for (byte, cell) in buf.iter_mut().zip(atomic_bytes) {
            *byte = cell.load(Ordering::Relaxed);
        }
    }

    fn read_u32(&self, position: usize) -> u32 {
        let atomic_bytes = self.atomic_bytes(position, 4);
        let byte = |at: usize| atomic_bytes[at].load(Ordering::Relaxed);
        u32::from_le_bytes([byte(0), byte(1), byte(2), byte(3)])
    }

    fn write(&self, position: usize, bytes: &[u8]) {
        for (byte, cell) in bytes.iter().zip(self.atomic_bytes(position, bytes.len())) {
            cell.store(*byte, Ordering::Relaxed);
        }
    }

    fn flush(&self) -> io::Result<()> {
        self.region.flush().map_err(|error| with_context("sync map of", &self.path, error))
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_without_free_inodes_is_full() {
        const TIB: u64 = 1 << 40;
        assert_eq!(usable_bytes(TIB, 1_000_000, 0), 0);
        assert_eq!(usable_bytes(TIB, 1_000_000, 3), 24 << 20);
        assert_eq!(usable_bytes(TIB, 1_000_000, 900_000), TIB);
        assert_eq!(usable_bytes(TIB, 0, 0), TIB, "it has no inodes");
        assert_eq!(usable_bytes(5, u64::MAX, u64::MAX), 5);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_removed_file_is_returned_only_if_nobody_else_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let remove = || {
            let kept = RealDisk.remove_keeping_space(&path).unwrap();
            assert!(!path.exists());
            kept.map(|file| file.len().unwrap())
        };
        assert_eq!(remove(), None, "there is no such file");

        fs::write(&path, "records").unwrap();
        assert_eq!(remove(), Some(7));

        fs::write(&path, "records").unwrap();
        let _reader = fs::File::open(&path).unwrap();
        assert_eq!(remove(), None, "a reader has it open");

        fs::write(&path, "records").unwrap();
        fs::hard_link(&path, dir.path().join("backup")).unwrap();
        assert_eq!(remove(), None, "it has a hard link");
    }
}
