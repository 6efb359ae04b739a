//! The files, maps and locks of a simulated disk. This is where injected faults affect reads, writes and syncs.
//!
//! A handle becomes unusable when the process that opened it crashes. Each change runs inside [`DiskEngine::mutate`],
//! which passes a `crash_rng` if a crash interrupts the operation, so that only a random part of it takes effect.

use super::engine::{DiskCall, DiskEngine, DiskState, eio, enospc, takes_effect};
use super::fault::FaultKind;
use super::inode::{FileContent, Inode, PAGE_BYTES, SECTOR_BYTES};
use crate::disk::{File, Lock, Map};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// What each handle refers to: the disk, the file, and the process that opened it.
pub(super) struct InodeHandle {
    pub(super) engine: Arc<DiskEngine>,
    pub(super) inode: Arc<Inode>,
    pub(super) path: PathBuf,
    pub(super) process_epoch: u64,
}

pub(super) struct SimFile {
    pub(super) handle: InodeHandle,
    pub(super) writable: bool,
}

impl SimFile {
    /// EBADF, as for a file that was opened for reading only.
    fn check_writable(&self) -> io::Result<()> {
        if self.writable { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::EBADF)) }
    }
}

impl File for SimFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        let InodeHandle { engine, inode, path, process_epoch } = &self.handle;
        engine.query(DiskCall::new("read", path), Some(*process_epoch), |state| {
            let mut body = inode.body();
            let length = (body.cached.len() as u64).saturating_sub(position).min(buf.len() as u64);
            if length > 0 {
                apply_read_faults(state, &mut body, path, position, length)?;
            }
            Ok(body.read(buf, position))
        })
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        let InodeHandle { engine, inode, path, process_epoch } = &self.handle;
        let call = DiskCall { position, length: buf.len() as u64, content: buf, ..DiskCall::new("write", path) };
        let written = engine.mutate(call, Some(*process_epoch), |state, crash_rng| {
            self.check_writable()?;
            let mut body = inode.body();
            let length = buf.len() as u64;
            if length == 0 {
                return Ok(0);
            }
            if state.trigger_fault(FaultKind::WriteError, path, position, length) {
                return Err(eio());
            }
            let mut count = bytes_that_fit(state, &body, path, position, length)?;
            if let Some(rng) = crash_rng {
                count = rng.random_range(0..=count);
            } else if count == length && length > 1 {
                let short = |rng: &mut ChaCha12Rng| rng.random_range(1..length);
                count = state.trigger_fault_with(FaultKind::ShortWrite, path, position, length, short).unwrap_or(count);
            }
            let actual_position = misdirected_position(state, &body, path, position, count).unwrap_or(position);
            body.write(actual_position, &buf[..count as usize]);
            Ok(count)
        })?;
        Ok(written as usize)
    }

    fn sync_data(&self) -> io::Result<()> {
        sync(&self.handle, "sync")
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let InodeHandle { engine, inode, path, process_epoch } = &self.handle;
        let call = DiskCall { position: len, ..DiskCall::new("set length of", path) };
        engine.mutate(call, Some(*process_epoch), |state, crash_rng| {
            self.check_writable()?;
            let mut body = inode.body();
            if state.trigger_fault(FaultKind::WriteError, path, len, 0) {
                return Err(eio());
            }
            if len > body.cached.len() as u64 {
                // The simulated disk counts holes as used space. A real disk would become full later, when the hole is
                // written.
                let added_bytes = len - body.cached.len() as u64;
                if bytes_that_fit(state, &body, path, body.cached.len() as u64, added_bytes)? < added_bytes {
                    return Err(enospc());
                }
            }
            if takes_effect(crash_rng) {
                if len < body.cached.len() as u64 {
                    state.note_truncation();
                }
                body.set_len(len);
            }
            Ok(0)
        })?;
        Ok(())
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let InodeHandle { engine, inode, path, process_epoch } = &self.handle;
        let call = DiskCall { position: len, ..DiskCall::new("write", path) };
        engine.mutate(call, Some(*process_epoch), |state, crash_rng| {
            self.check_writable()?;
            let mut body = inode.body();
            let end = body.cached.len() as u64;
            if len <= end {
                return Ok(0);
            }
            if state.trigger_fault(FaultKind::WriteError, path, end, len - end) {
                return Err(eio());
            }
            let wanted = len - end;
            let mut count = bytes_that_fit(state, &body, path, end, wanted)?;
            let is_disk_full = count < wanted;
            if let Some(rng) = crash_rng {
                count = rng.random_range(0..=count);
            }
            body.allocate(end + count);
            if is_disk_full { Err(enospc()) } else { Ok(count) }
        })?;
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        let InodeHandle { engine, inode, path, process_epoch } = &self.handle;
        engine.query(DiskCall::new("length of", path), Some(*process_epoch), |_| Ok(inode.body().cached.len() as u64))
    }
}

fn apply_read_faults(
    state: &mut DiskState,
    body: &mut FileContent,
    path: &Path,
    position: u64,
    length: u64,
) -> io::Result<()> {
    if state.trigger_fault(FaultKind::ReadError, path, position, length) {
        return Err(eio());
    }
    let sectors = position / SECTOR_BYTES..(position + length).div_ceil(SECTOR_BYTES);
    let pick = |rng: &mut ChaCha12Rng| rng.random_range(sectors);
    if let Some(sector) = state.trigger_fault_with(FaultKind::LatentSector, path, position, length, pick) {
        body.bad_sectors.insert(sector);
    }
    if body.has_bad_sector_in(position, length) { Err(eio()) } else { Ok(()) }
}

/// How much of a write fits onto the disk. A write that does not extend the file always fits.
fn bytes_that_fit(
    state: &mut DiskState,
    body: &FileContent,
    path: &Path,
    position: u64,
    length: u64,
) -> io::Result<u64> {
    let fits_up_to = body.occupied_bytes.saturating_add(state.free_bytes());
    let count = fits_up_to.saturating_sub(position).min(length);
    if count < length {
        state.record_fault("no_space", path, position, length);
    }
    if count == 0 { Err(enospc()) } else { Ok(count) }
}

/// Where a misdirected write lands, if a fault is due and the file is large enough.
fn misdirected_position(
    state: &mut DiskState,
    body: &FileContent,
    path: &Path,
    position: u64,
    count: u64,
) -> Option<u64> {
    // A slot is a position within the file that is a whole number of sectors away from the intended one.
    let last = (body.cached.len() as u64).checked_sub(count)?;
    let first = position % SECTOR_BYTES;
    let slot_count = if first <= last { (last - first) / SECTOR_BYTES + 1 } else { 0 };
    let intended_slot = position / SECTOR_BYTES;
    let other_slots = if intended_slot < slot_count { slot_count - 1 } else { slot_count };
    if count == 0 || other_slots == 0 {
        return None;
    }
    let pick = |rng: &mut ChaCha12Rng| {
        let slot = rng.random_range(0..other_slots);
        let slot = if intended_slot < slot_count && slot >= intended_slot { slot + 1 } else { slot };
        first + slot * SECTOR_BYTES
    };
    state.trigger_fault_with(FaultKind::MisdirectedWrite, path, position, count, pick)
}

/// Makes the whole file durable: written bytes, mapped bytes and the length.
fn sync(handle: &InodeHandle, operation: &'static str) -> io::Result<()> {
    let InodeHandle { engine, inode, path, process_epoch } = handle;
    engine.mutate(DiskCall::new(operation, path), Some(*process_epoch), |state, crash_rng| {
        let mut body = inode.body();
        if crash_rng.is_some() {
            // A power loss decides which unsynced data survives, so an interrupted sync does nothing here.
            return Ok(0);
        }
        if state.trigger_fault(FaultKind::SyncError, path, 0, 0) {
            body.forget_pending();
            return Err(eio());
        }
        body.sync();
        if !body.durable.is_empty()
            && let Some(rng) = state.faults.trigger_fault(FaultKind::BitRot, path)
        {
            let byte = body.flip_random_bit(rng).expect("something is durable and nothing is pending");
            state.record_fault(FaultKind::BitRot.name(), path, byte, 1);
        }
        Ok(0)
    })?;
    Ok(())
}

pub(super) struct SimMap {
    pub(super) handle: InodeHandle,
    pub(super) len: usize,
}

impl SimMap {
    fn check_inside(&self, position: usize, len: usize) {
        let inside = position.checked_add(len).is_some_and(|end| end <= self.len);
        assert!(inside, "{len} bytes at {position} of a map of {} bytes: {}", self.len, self.handle.path.display());
    }

    /// Loads the pages of the range. If one of them has a bad sector, this kills the process, as SIGBUS would.
    fn load_pages(&self, position: usize, len: usize) {
        let InodeHandle { engine, inode, path, process_epoch } = &self.handle;
        let first = position as u64 / PAGE_BYTES * PAGE_BYTES;
        let end = ((position + len) as u64).next_multiple_of(PAGE_BYTES);
        let has_bad_sector = inode.body().has_bad_sector_in(first, end - first);
        if has_bad_sector {
            engine.run(|state| state.kill(*process_epoch, path));
        }
    }
}

/// Memory access cannot return an error. A write of a dead process is dropped, and an access to a bad sector kills the
/// process. The simulated disk is stricter than the kernel, which continues while the page is in memory.
impl Map for SimMap {
    fn len(&self) -> usize {
        self.len
    }

    fn read(&self, position: usize, buf: &mut [u8]) {
        self.check_inside(position, buf.len());
        self.load_pages(position, buf.len());
        let count = self.handle.inode.body().read(buf, position as u64);
        buf[count..].fill(0);
    }

    fn write(&self, position: usize, bytes: &[u8]) {
        self.check_inside(position, bytes.len());
        self.load_pages(position, bytes.len());
        let InodeHandle { engine, inode, path, process_epoch } = &self.handle;
        let position = position as u64;
        let call =
            DiskCall { position, length: bytes.len() as u64, content: bytes, ..DiskCall::new("write map of", path) };
        // Fails only if the process is dead or dies here.
        let _ = engine.mutate(call, Some(*process_epoch), |_, crash_rng| {
            let count = crash_rng.map_or(bytes.len(), |rng| rng.random_range(0..=bytes.len()));
            inode.body().write_mapped(position, &bytes[..count]);
            Ok(count as u64)
        });
    }

    fn flush(&self) -> io::Result<()> {
        sync(&self.handle, "sync map of")
    }
}

pub(super) struct SimLock {
    pub(super) inode: Arc<Inode>,
    pub(super) process_epoch: u64,
}

impl Lock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut body = self.inode.body();
        // The guard of a dead process must not release the lock of the live one.
        if body.lock_holder == Some(self.process_epoch) {
            body.lock_holder = None;
        }
    }
}
