//! A simulated file: its current content, its durable content, and the changes in between.

use super::power_loss::{DirtyPages, PowerLossOutcome, RangeOutcome, SurvivingSectors};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A disk writes a sector completely or not at all.
pub const SECTOR_BYTES: u64 = 512;
/// The kernel writes mapped memory to the disk in pages of this size.
pub const PAGE_BYTES: u64 = 4096;

/// Shared by directories and handles, and dropped with the last of them, as on a real disk.
pub(super) struct Inode {
    body: Mutex<FileContent>,
}

impl Inode {
    pub(super) fn new(disk_used_bytes: Arc<AtomicU64>) -> Arc<Inode> {
        let body = FileContent {
            cached: Vec::new(),
            durable: Vec::new(),
            pending: Vec::new(),
            bad_sectors: BTreeSet::new(),
            lock_holder: None,
            occupied_bytes: 0,
            disk_used_bytes,
        };
        Arc::new(Inode { body: Mutex::new(body) })
    }

    pub(super) fn body(&self) -> MutexGuard<'_, FileContent> {
        // A panic elsewhere, such as a failed assertion of a test, leaves the body consistent.
        self.body.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The content of a file, both as processes see it (`cached`) and as it is on the medium (`durable`).
pub(super) struct FileContent {
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// The changes since the last sync, in order. Applied to the durable content, they give the cached content, unless
    /// a sync has failed in between.
    pending: Vec<UnsyncedChange>,
    /// The numbers of the sectors that cannot be read until they are written again.
    pub(super) bad_sectors: BTreeSet<u64>,
    /// The epoch of the process that holds the lock.
    pub(super) lock_holder: Option<u64>,
    /// The space that this file occupies, including truncated bytes that a power loss may bring back.
    pub(super) occupied_bytes: u64,
    /// The used bytes of the whole disk.
    disk_used_bytes: Arc<AtomicU64>,
}

pub(super) enum UnsyncedChange {
    Write {
        position: u64,
        content: WriteContent,
    },
    SetLen(u64),
    /// A write to mapped memory. The kernel writes it to the disk page by page, at any time.
    Mapped {
        position: u64,
        bytes: Vec<u8>,
    },
}

pub(super) enum WriteContent {
    Bytes(Vec<u8>),
    Zeros(u64),
}

impl WriteContent {
    fn len(&self) -> u64 {
        match self {
            WriteContent::Bytes(bytes) => bytes.len() as u64,
            WriteContent::Zeros(len) => *len,
        }
    }

    fn apply_all(&self, target: &mut Vec<u8>, position: u64) {
        self.apply(target, position, 0, self.len());
    }

    /// Copies the bytes `from..to` of this value to the same place after `position` in `target`, which is extended if
    /// necessary.
    fn apply(&self, target: &mut Vec<u8>, position: u64, from: u64, to: u64) {
        let start = (position + from) as usize;
        let end = (position + to) as usize;
        if target.len() < end {
            target.resize(end, 0);
        }
        match self {
            WriteContent::Bytes(bytes) => target[start..end].copy_from_slice(&bytes[from as usize..to as usize]),
            WriteContent::Zeros(_) => target[start..end].fill(0),
        }
    }
}

impl FileContent {
    pub(super) fn read(&self, buf: &mut [u8], position: u64) -> usize {
        let start = (position.min(self.cached.len() as u64)) as usize;
        let count = buf.len().min(self.cached.len() - start);
        buf[..count].copy_from_slice(&self.cached[start..start + count]);
        count
    }

    pub(super) fn replace_durably(&mut self, bytes: Vec<u8>) {
        self.pending.clear();
        self.durable.clone_from(&bytes);
        self.cached = bytes;
        self.recompute_occupied_bytes();
    }

    pub(super) fn write(&mut self, position: u64, bytes: &[u8]) {
        self.write_content(position, WriteContent::Bytes(bytes.to_vec()));
    }

    /// Extends the file to `len` with written zeros instead of a hole.
    pub(super) fn allocate(&mut self, len: u64) {
        let end = self.cached.len() as u64;
        if len > end {
            self.write_content(end, WriteContent::Zeros(len - end));
        }
    }

    fn write_content(&mut self, position: u64, content: WriteContent) {
        let length = content.len();
        if length == 0 {
            return;
        }
        content.apply_all(&mut self.cached, position);
        self.set_occupied_bytes(self.occupied_bytes.max(self.cached.len() as u64));
        self.restore_sectors(position, length);
        self.pending.push(UnsyncedChange::Write { position, content });
    }

    /// A map never extends the file, and bytes past a new end are lost.
    pub(super) fn write_mapped(&mut self, position: u64, bytes: &[u8]) {
        let Some(target) = self.cached.get_mut(position as usize..position as usize + bytes.len()) else { return };
        target.copy_from_slice(bytes);
        self.pending.push(UnsyncedChange::Mapped { position, bytes: bytes.to_vec() });
    }

    pub(super) fn set_len(&mut self, len: u64) {
        self.cached.resize(len as usize, 0);
        self.set_occupied_bytes(self.occupied_bytes.max(len));
        self.bad_sectors.retain(|sector| sector * SECTOR_BYTES < len);
        self.pending.push(UnsyncedChange::SetLen(len));
    }

    pub(super) fn sync(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            match change {
                UnsyncedChange::Write { position, content } => content.apply_all(&mut self.durable, position),
                UnsyncedChange::SetLen(len) => self.durable.resize(len as usize, 0),
                UnsyncedChange::Mapped { position, bytes } => {
                    WriteContent::Bytes(bytes).apply_all(&mut self.durable, position)
                }
            }
        }
        self.recompute_occupied_bytes();
    }

    /// After a failed sync, the kernel marks the pages as clean: they stay readable, but are never written, and the
    /// next sync succeeds.
    pub(super) fn forget_pending(&mut self) {
        self.pending.clear();
        self.recompute_occupied_bytes();
    }

    /// The power fails. Each unsynced change survives, is lost or is torn, independently of the others. What remains
    /// becomes the durable content.
    pub(super) fn power_loss(&mut self, rng: &mut ChaCha12Rng) -> Vec<RangeOutcome> {
        let mut outcomes = Vec::new();
        let pending = std::mem::take(&mut self.pending);
        let mut pages = DirtyPages::draw(&pending, rng);
        for change in &pending {
            match change {
                UnsyncedChange::Write { position, content } => {
                    let outcome = self.persist_surviving_sectors(*position, content, rng);
                    outcomes.push(RangeOutcome { position: *position, length: content.len(), outcome });
                }
                UnsyncedChange::SetLen(len) => {
                    let outcome =
                        if rng.random_bool(0.5) { PowerLossOutcome::Survived } else { PowerLossOutcome::Lost };
                    if outcome == PowerLossOutcome::Survived {
                        self.durable.resize(*len as usize, 0);
                    }
                    outcomes.push(RangeOutcome { position: *len, length: 0, outcome });
                }
                UnsyncedChange::Mapped { position, bytes } => pages.write_back(&mut self.durable, *position, bytes),
            }
        }
        outcomes.extend(pages.outcomes());
        self.cached.clone_from(&self.durable);
        self.recompute_occupied_bytes();
        outcomes
    }

    fn persist_surviving_sectors(
        &mut self,
        position: u64,
        content: &WriteContent,
        rng: &mut ChaCha12Rng,
    ) -> PowerLossOutcome {
        let end = position + content.len();
        let sectors = position / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES);
        let kept = SurvivingSectors::draw(sectors.end - sectors.start, rng);
        for (nth, sector) in sectors.enumerate() {
            if kept.keeps(nth as u64) {
                let from = (sector * SECTOR_BYTES).max(position) - position;
                let to = ((sector + 1) * SECTOR_BYTES).min(end) - position;
                content.apply(&mut self.durable, position, from, to);
            }
        }
        kept.outcome()
    }

    pub(super) fn is_pending(&self, byte: u64) -> bool {
        let covers = |position: u64, length: u64| (position..position + length).contains(&byte);
        self.pending.iter().any(|change| match change {
            UnsyncedChange::Write { position, content } => covers(*position, content.len()),
            UnsyncedChange::Mapped { position, bytes } => covers(*position, bytes.len() as u64),
            UnsyncedChange::SetLen(len) => byte >= *len,
        })
    }

    /// Changes a durable byte, and returns whether it exists. A cached change of the same byte stays visible.
    pub(super) fn corrupt(&mut self, byte: u64, xor: u8) -> bool {
        let is_pending = self.is_pending(byte);
        let Some(durable) = self.durable.get_mut(byte as usize) else { return false };
        *durable ^= xor;
        let value = *durable;
        if !is_pending && let Some(cached) = self.cached.get_mut(byte as usize) {
            *cached = value;
        }
        true
    }

    /// Flips a bit of a durable byte and returns where. Starts at a random place and takes the first byte that is not
    /// zero, since pre-written zeros hold no data.
    pub(super) fn flip_random_bit(&mut self, rng: &mut ChaCha12Rng) -> Option<u64> {
        let len = self.durable.len() as u64;
        if len == 0 {
            return None;
        }
        let start = rng.random_range(0..len);
        let around = (start..len).chain(0..start);
        let byte = around.clone().find(|byte| self.durable[*byte as usize] != 0 && !self.is_pending(*byte));
        let byte = byte.or_else(|| around.clone().find(|byte| !self.is_pending(*byte)))?;
        self.corrupt(byte, 1 << rng.random_range(0..8u32));
        Some(byte)
    }

    pub(super) fn has_bad_sector_in(&self, position: u64, length: u64) -> bool {
        let end = (position + length).min(self.cached.len() as u64);
        position < end && self.bad_sectors.range(position / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES)).next().is_some()
    }

    /// A sector becomes readable when it is completely rewritten, up to the end of the file at most.
    fn restore_sectors(&mut self, position: u64, length: u64) {
        if self.bad_sectors.is_empty() {
            return;
        }
        let end = position + length;
        let file_end = self.cached.len() as u64;
        self.bad_sectors.retain(|sector| {
            let first = sector * SECTOR_BYTES;
            let last = (first + SECTOR_BYTES).min(file_end);
            !(position <= first && last <= end)
        });
    }

    /// Recomputes the occupied space once no changes are pending.
    fn recompute_occupied_bytes(&mut self) {
        self.set_occupied_bytes(self.cached.len().max(self.durable.len()) as u64);
    }

    fn set_occupied_bytes(&mut self, bytes: u64) {
        let before = std::mem::replace(&mut self.occupied_bytes, bytes);
        if bytes >= before {
            self.disk_used_bytes.fetch_add(bytes - before, Ordering::Relaxed);
        } else {
            self.disk_used_bytes.fetch_sub(before - bytes, Ordering::Relaxed);
        }
    }
}

impl Drop for FileContent {
    fn drop(&mut self) {
        self.disk_used_bytes.fetch_sub(self.occupied_bytes, Ordering::Relaxed);
    }
}
