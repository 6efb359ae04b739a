//! The interface to the disk: the product reads and writes all files through [`Disk`], [`File`] and [`Map`].
//!
//! All calls block, so callers run them inside [`crate::blocking`]. There are two implementations, [`RealDisk`] and
//! [`SimDisk`], which pass the same tests (`tests/runtime/disk_contract.rs`).

use crate::buggify::Threshold;
use bytes::{Bytes, BytesMut};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

mod error;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod inode;
mod limits;
#[cfg(target_os = "linux")]
mod orphan;
mod reads;
mod real;
mod reserve;
pub mod sim;

pub use error::DiskError;
pub use limits::{fail_too_long_files, file_bytes_max, open_files_max, raise_open_files_max};
pub use reads::ReadCounter;
pub use real::RealDisk;
pub use reserve::{ReservingDisk, is_reserve_sparse, reserved_bytes};
pub use sim::SimDisk;

/// How [`Disk::open`] treats an existing or missing file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist; writing to it is an error.
    Read,
    /// The file must exist.
    ReadWrite,
    /// The file must not exist (`AlreadyExists` otherwise). The new name is not durable until
    /// [`Disk::sync_dir`] of its parent.
    CreateNew,
}

/// A directory tree. Paths are absolute; names are UTF-8.
pub trait Disk: Send + Sync + 'static {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Moves a file to another name in the same directory (`CrossesDevices` otherwise), and replaces a file of that
    /// name. Atomic, but not durable until `sync_dir`.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file. Not durable until `sync_dir`.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Like `remove`, and does nothing if there is no such file.
    fn remove_if_exists(&self, path: &Path) -> io::Result<()> {
        match self.remove(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
    /// Like [`Disk::remove_if_exists`], but may return the file, which keeps its space until it is shrunk or dropped.
    /// A file is returned only if nobody else can read it: it has no other name, and no process has it open.
    fn remove_keeping_space(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        self.remove_if_exists(path).map(|()| None)
    }
    /// Copies the bytes of the file `from` to the new file `to`, on which later writes to `from` have no effect. The
    /// bytes are durable when this returns, and the name is after [`Disk::sync_dir`].
    fn copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        const CHUNK: Threshold = Threshold::new(1 << 20, "small_file_blocks", 8 << 10);
        let from = self.open(from, OpenMode::Read)?;
        let to = self.open(to, OpenMode::CreateNew)?;
        let mut chunk = vec![0; CHUNK.get()];
        let mut position = 0;

        loop {
            let length = from.read_at(&mut chunk, position)?;
            if length == 0 {
                return to.sync_data();
            }
            to.write_all_at(&chunk[..length], position)?;
            position += length as u64;
        }
    }
    /// The names of the files and directories directly in `dir`, sorted. `NotFound` if `dir` does not exist.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Creates the directory and its missing parents durably. The parent of an existing directory is synced too,
    /// because the process that created it may have died before its sync.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Makes all created, renamed and removed names in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Locks the file at `path`, which is created if it is missing. The lock is held until the guard is dropped or the
    /// process dies. `WouldBlock` if another process or guard holds it.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;
    /// Locks a directory like [`Disk::lock`] a file. Nobody can remove this lock while the process runs. A disk without
    /// such locks gives a guard that excludes nobody.
    fn lock_dir(&self, _dir: &Path) -> io::Result<Box<dyn Lock>> {
        Ok(Box::new(()))
    }
    /// Maps the first `len` bytes of an existing file for reading and writing. The file must have at least `len` bytes,
    /// and must not shrink while it is mapped.
    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<dyn Map>>;
    /// The free bytes of the file system that holds `dir`. Fewer if it is short of inodes.
    fn free_bytes(&self, dir: &Path) -> io::Result<u64>;
    /// Asks the operating system to drop its cached copy of the file, so that the next read sees what the medium has.
    /// Unsynced bytes stay. A failure has no effect, and the read reports a missing file.
    fn forget_cached(&self, _path: &Path) {}
    /// Writes and syncs a dummy byte to check that the disk works: a frozen or read-only file system still
    /// reports its free space. Only [`ReservingDisk`] has a file for this. A full disk is not an error.
    fn probe(&self) -> io::Result<()> {
        Ok(())
    }
}

/// An open file. Positions are bytes from its start.
pub trait File: Send + Sync + 'static {
    /// Reads at most `buf.len()` bytes; 0 at or past the end.
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize>;
    /// As [`File::read_at`], and appends at most `length` bytes to `buffer`. The real disk does not zero them first.
    fn read_into(&self, buffer: &mut BytesMut, length: usize, position: u64) -> io::Result<usize> {
        let start = buffer.len();
        buffer.resize(start + length, 0);
        let read = self.read_at(&mut buffer[start..], position);
        buffer.truncate(start + read.as_ref().unwrap_or(&0));
        read
    }
    /// Asks the operating system to load `range` into its cache, and does not wait for that. Ranges that are announced
    /// together are loaded concurrently. A failure has no effect: the read of these bytes reports it.
    fn prefetch(&self, _range: Range<u64>) {}
    /// Writes at least one and at most `buf.len()` bytes, and returns how many. Extends the file if necessary; a gap
    /// reads as zeros.
    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize>;
    /// As [`File::write_at`], for the bytes of all `parts` in their order. The real disk does not copy them together.
    fn write_parts_at(&self, parts: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        let parts: Vec<&[u8]> = parts.iter().map(|part| &**part).collect();
        self.write_at(&parts.concat(), position)
    }
    /// fdatasync: when this returns `Ok`, the file's bytes and length are durable. After an error, unsynced data may
    /// never become durable, so do not retry.
    fn sync_data(&self) -> io::Result<()>;
    /// Truncates the file, or extends it with zeros. Durable after the next `sync_data`.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Writes zeros from the end of the file up to `len`, so that later writes below `len` do not change its size.
    /// Never shrinks the file. Durable after the next `sync_data`.
    fn allocate(&self, len: u64) -> io::Result<()>;
    /// Like [`File::allocate`], for a file that only holds space: the file system need not write the zeros.
    fn reserve(&self, len: u64) -> io::Result<()> {
        self.allocate(len)
    }
    fn len(&self) -> io::Result<u64>;
    /// The part of the length for which the file system holds space. ZFS holds none after [`File::reserve`].
    fn allocated_bytes(&self) -> io::Result<u64> {
        self.len()
    }
    /// Whether `path` still leads to this file. Only the real disk has other programs that remove or replace files.
    fn is_at(&self, _path: &Path) -> io::Result<bool> {
        Ok(true)
    }

    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// `UnexpectedEof` if the file ends first.
    fn read_exact_at(&self, mut buf: &mut [u8], mut position: u64) -> io::Result<()> {
        while !buf.is_empty() {
            match self.read_at(buf, position)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => {
                    buf = &mut buf[n..];
                    position += n as u64;
                }
            }
        }
        Ok(())
    }

    fn write_all_at(&self, mut buf: &[u8], mut position: u64) -> io::Result<()> {
        while !buf.is_empty() {
            match self.write_at(buf, position)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                n => {
                    buf = &buf[n..];
                    position += n as u64;
                }
            }
        }
        Ok(())
    }

    /// As [`File::write_all_at`], for the bytes of all `parts` in their order.
    fn write_all_parts_at(&self, parts: &[Bytes], mut position: u64) -> io::Result<()> {
        let mut parts: Vec<_> = parts.iter().filter(|part| !part.is_empty()).map(|part| IoSlice::new(part)).collect();
        let mut rest = &mut parts[..];
        while !rest.is_empty() {
            match self.write_parts_at(rest, position)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                n => {
                    IoSlice::advance_slices(&mut rest, n);
                    position += n as u64;
                }
            }
        }
        Ok(())
    }
}

/// A mapped region of fixed size. The caller must synchronise its threads: a read during a write of the same range
/// returns unspecified bytes.
pub trait Map: Send + Sync + 'static {
    fn len(&self) -> usize;
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
    /// # Panics
    /// If the range is not inside the map, which is a bug of the caller.
    fn read(&self, position: usize, buf: &mut [u8]);
    /// As [`Map::read`], for one little-endian number.
    fn read_u32(&self, position: usize) -> u32 {
        let mut bytes = [0; 4];
        self.read(position, &mut bytes);
        u32::from_le_bytes(bytes)
    }
    /// # Panics
    /// If the range is not inside the map, which is a bug of the caller.
    fn write(&self, position: usize, bytes: &[u8]);
    /// msync: when this returns `Ok`, all earlier writes are durable.
    fn flush(&self) -> io::Result<()>;
}

/// The guard of [`Disk::lock`].
pub trait Lock: Send + Sync {}

/// Excludes nobody.
impl Lock for () {}
