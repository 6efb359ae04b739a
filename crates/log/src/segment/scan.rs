//! Scans a `.store` file from its start: verifies the checksums, applies each entry to the state machine, and stops at
//! the first bad byte. Scans serve to tell a torn tail from damage, and to rebuild indexes and checkpoints.

use crate::error::{Damage, OpenError};
use crate::offset_table::row::SegmentTimestamps;
use crate::segment::format::{BATCH_HEADER_BYTES, BatchHeader, STORE_HEADER_BYTES};
use crate::segment::index::IndexRow;
use crate::segment::window::{FailedRead, ScanWindow};
use bytes::{Bytes, BytesMut};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::{Disk, File, OpenMode};
use seedlog_state::checkpoint::Checkpoint;
use std::io;
use std::path::Path;

/// The result of a scan.
#[derive(Debug)]
pub(crate) struct StoreScan {
    /// One index row per sound entry.
    pub rows: Vec<IndexRow>,
    pub timestamps: SegmentTimestamps,
    /// The state after the last sound entry.
    pub after: Checkpoint,
    /// Position after the last sound byte.
    pub end: u64,
    /// The last batch with a sound header.
    pub last_batch: Option<BatchStart>,
    /// The highest committed index that a batch header contains.
    pub committed: Option<u64>,
    /// The bytes after `end`, unless they are all zeros.
    pub bad: Option<BadBytes>,
}

/// The position and the number of a write batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchStart {
    pub position: u64,
    pub number: u64,
}

/// Invalid bytes at which a scan stopped: either a torn tail or damage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BadBytes {
    pub what: &'static str,
    /// The first index of a sound batch after the bad bytes, with a higher number. That batch proves that the bad bytes
    /// had been synced.
    pub later_batch_index: Option<u64>,
}

fn read_whole(file: &dyn File) -> Result<Bytes, FailedRead> {
    const CHUNK: Threshold = Threshold::new(1 << 20, "small_file_blocks", 4 << 10);
    let length = file.len().map_err(|error| FailedRead { position: 0, error })? as usize;
    let mut bytes = BytesMut::zeroed(length);
    for at in (0..length).step_by(CHUNK.get()) {
        let end = (at + CHUNK.get()).min(length);
        file.read_exact_at(&mut bytes[at..end], at as u64)
            .map_err(|error| FailedRead { position: at as u64, error })?;
    }
    Ok(bytes.freeze())
}

/// Scans the `bytes` of a whole store. Stops after `entries_max` entries, if set.
pub(crate) fn scan(bytes: &Bytes, salt: u64, before: &Checkpoint, entries_max: Option<u64>) -> StoreScan {
    scan_window(&mut ScanWindow::whole(bytes), salt, before, entries_max)
}

/// As [`scan`], with only a part of the store in memory.
pub(crate) fn scan_file(
    file: &dyn File,
    salt: u64,
    before: &Checkpoint,
    entries_max: Option<u64>,
) -> Result<StoreScan, FailedRead> {
    let mut window = ScanWindow::of(file)?;
    let scan = scan_window(&mut window, salt, before, entries_max);
    window.finish()?;
    Ok(scan)
}

fn scan_window(window: &mut ScanWindow<'_>, salt: u64, before: &Checkpoint, entries_max: Option<u64>) -> StoreScan {
    let mut scan = StoreScan {
        rows: Vec::new(),
        timestamps: SegmentTimestamps::from_index(before.next_index()),
        after: before.clone(),
        end: STORE_HEADER_BYTES,
        last_batch: None,
        committed: None,
        bad: None,
    };

    loop {
        let position = scan.end;
        let Some(batch) = batch_header(window, salt, position, scan.last_batch_number(), scan.after.next_index())
        else {
            if !window.only_zeros(position) {
                scan.bad = Some(scan.describe_bad_bytes(window, salt, "no valid batch header"));
            }
            return scan;
        };

        scan.last_batch = Some(BatchStart { position, number: batch.number });
        scan.committed = scan.committed.max(batch.committed);
        scan.end += BATCH_HEADER_BYTES as u64;

        for _ in 0..batch.count {
            if entries_max.is_some_and(|max| scan.rows.len() as u64 >= max) {
                return scan;
            }
            // A truncation or a cut torn tail ended this batch early. The next one starts here.
            if batch_header(window, salt, scan.end, batch.number, scan.after.next_index()).is_some() {
                break;
            }
            if let Err(what) = scan.add_frame(window, salt, batch.number) {
                scan.bad = Some(scan.describe_bad_bytes(window, salt, what));
                return scan;
            }
        }
    }
}

impl StoreScan {
    fn last_batch_number(&self) -> u64 {
        self.last_batch.map_or(0, |batch| batch.number)
    }

    /// Checks the frame at `end` and adds it to the result. The error says what is wrong.
    fn add_frame(&mut self, window: &mut ScanWindow<'_>, salt: u64, batch: u64) -> Result<(), &'static str> {
        let frame = window.frame(salt, self.end).map_err(|_| "a frame fails its checksum")?;
        let header = frame.header;
        let next_index = self.after.next_index();
        let term_before = self.after.last.map_or(0, |last| last.term);
        if header.batch != batch || header.id.index != next_index || header.id.term < term_before {
            return Err("a frame does not follow the one before it");
        }

        let entry = frame.into_entry();
        let decision = self.after.state.decide(&entry).map_err(|_| "an entry does not decode")?;
        // When the entry was appended, the writer took these values from the same state.
        if header.placement != decision.placement || header.time_ms != decision.time_ms {
            return Err("a frame has a wrong partition, offset, record count or time");
        }

        self.after.apply_decision(&entry, decision);
        self.rows.push(IndexRow::new(self.end, header.placement));
        self.timestamps.observe(header.placement.partition, &entry.payload);
        self.end += header.frame_length() as u64;
        Ok(())
    }

    fn describe_bad_bytes(&self, window: &mut ScanWindow<'_>, salt: u64, what: &'static str) -> BadBytes {
        let later_batch_index = (self.end..window.end()).step_by(8).find_map(|position| {
            let batch = window.batch_header(salt, position)?;
            (batch.number > self.last_batch_number()).then_some(batch.first_index)
        });
        BadBytes { what, later_batch_index }
    }

    /// The damage of this store; `None` if all synced bytes are sound. `next` is the first index of the next segment.
    pub fn damage(&self, store: &Path, next: Option<u64>) -> Option<Damage> {
        let first_index = self.after.next_index();
        let later_batch_index = self.bad.as_ref().and_then(|bad| bad.later_batch_index);
        let missing_before_next = next.is_some_and(|next| next != first_index);
        if later_batch_index.is_none() && !missing_before_next {
            return None;
        }

        Some(Damage {
            file: store.to_owned(),
            position: self.end,
            what: self.bad.as_ref().map_or("entries are missing", |bad| bad.what),
            first_index,
            next_index: later_batch_index.or(next),
        })
    }
}

/// The batch header at `position`, if it is sound, has a number above `after`, and starts at `first_index`.
fn batch_header(
    window: &mut ScanWindow<'_>,
    salt: u64,
    position: u64,
    after: u64,
    first_index: u64,
) -> Option<BatchHeader> {
    window.batch_header(salt, position).filter(|batch| batch.number > after && batch.first_index == first_index)
}

/// Reads the whole store at `path`.
///
/// # Errors
/// [`OpenError::Io`] names the file and the position.
pub(crate) fn read_store(disk: &dyn Disk, path: &Path) -> Result<Bytes, OpenError> {
    let io = |what, error| OpenError::Io { what, path: path.to_owned(), error };
    let file = disk.open(path, OpenMode::Read).map_err(|error| io("open", error))?;
    read_whole(&*file).map_err(|unreadable| {
        let error = unreadable.error;
        io("read", io::Error::new(error.kind(), format!("near byte {}: {error}", unreadable.position)))
    })
}
