//! Reads a whole store from its first byte, checks everything, and stops at the first bad byte.

use crate::error::{Damage, OpenError};
use crate::offset_table::row::Timestamps;
use crate::segment::format::{BATCH_HEADER_BYTES, BatchHeader, STORE_HEADER_BYTES};
use crate::segment::index::Row;
use crate::segment::window::{Unreadable, Window};
use bytes::{Bytes, BytesMut};
use seedlog_runtime::disk::{Disk, File, OpenMode};
use seedlog_state::checkpoint::Checkpoint;
use std::io;
use std::path::Path;

/// The result of a scan.
#[derive(Debug)]
pub(crate) struct Scan {
    /// One index row per sound entry.
    pub rows: Vec<Row>,
    pub timestamps: Timestamps,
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

/// Bytes that the writer cannot have left there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BadBytes {
    pub what: &'static str,
    /// The first index of a sound batch after the bad bytes, with a higher number. That batch proves that the bad bytes
    /// had been synced.
    pub later: Option<u64>,
}

fn read_whole(file: &dyn File) -> Result<Bytes, Unreadable> {
    const CHUNK: usize = 1 << 20;
    let length = file.len().map_err(|error| Unreadable { position: 0, error })? as usize;
    let mut bytes = BytesMut::zeroed(length);
    for at in (0..length).step_by(CHUNK) {
        let end = (at + CHUNK).min(length);
        file.read_exact_at(&mut bytes[at..end], at as u64)
            .map_err(|error| Unreadable { position: at as u64, error })?;
    }
    Ok(bytes.freeze())
}

/// Scans the `bytes` of a whole store. Stops after `entries_max` entries, if set.
pub(crate) fn scan(bytes: &Bytes, salt: u64, before: &Checkpoint, entries_max: Option<u64>) -> Scan {
    scan_window(&mut Window::whole(bytes), salt, before, entries_max)
}

/// As [`scan`], with only a part of the store in memory.
pub(crate) fn scan_file(
    file: &dyn File,
    salt: u64,
    before: &Checkpoint,
    entries_max: Option<u64>,
) -> Result<Scan, Unreadable> {
    let mut window = Window::of(file)?;
    let scan = scan_window(&mut window, salt, before, entries_max);
    window.finish()?;
    Ok(scan)
}

fn scan_window(bytes: &mut Window<'_>, salt: u64, before: &Checkpoint, entries_max: Option<u64>) -> Scan {
    let mut scan = Scan {
        rows: Vec::new(),
        timestamps: Timestamps::from_index(before.next_index()),
        after: before.clone(),
        end: STORE_HEADER_BYTES,
        last_batch: None,
        committed: None,
        bad: None,
    };

    loop {
        let position = scan.end;
        let Some(batch) = batch_header(bytes, salt, position, scan.number(), scan.after.next_index()) else {
            if !bytes.only_zeros(position) {
                scan.bad = Some(scan.bad(bytes, salt, "no valid batch header"));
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
            if batch_header(bytes, salt, scan.end, batch.number, scan.after.next_index()).is_some() {
                break;
            }
            if let Err(what) = scan.frame(bytes, salt, batch.number) {
                scan.bad = Some(scan.bad(bytes, salt, what));
                return scan;
            }
        }
    }
}

impl Scan {
    fn number(&self) -> u64 {
        self.last_batch.map_or(0, |batch| batch.number)
    }

    /// Checks the frame at `end` and adds it to the result. The error says what is wrong.
    fn frame(&mut self, bytes: &mut Window<'_>, salt: u64, batch: u64) -> Result<(), &'static str> {
        let frame = bytes.frame(salt, self.end).map_err(|_| "a frame fails its checksum")?;
        let header = frame.header;
        let next_index = self.after.next_index();
        let term_before = self.after.last.map_or(0, |last| last.term);
        if header.batch != batch || header.id.index != next_index || header.id.term < term_before {
            return Err("a frame does not follow the one before it");
        }

        let entry = frame.into_entry();
        let step = self.after.state.decide(&entry).map_err(|_| "an entry does not decode")?;
        // When the entry was appended, the writer took these values from the same state.
        if header.placement != step.placement || header.time_ms != step.time_ms {
            return Err("a frame has a wrong partition, offset, record count or time");
        }

        self.after.apply_step(&entry, step);
        self.rows.push(Row::new(self.end, header.placement));
        self.timestamps.note(header.placement.partition, &entry.payload);
        self.end += header.frame_length() as u64;
        Ok(())
    }

    fn bad(&self, bytes: &mut Window<'_>, salt: u64, what: &'static str) -> BadBytes {
        let later = (self.end..bytes.end()).step_by(8).find_map(|position| {
            let batch = bytes.batch_header(salt, position)?;
            (batch.number > self.number()).then_some(batch.first_index)
        });
        BadBytes { what, later }
    }
}

fn batch_header(bytes: &mut Window<'_>, salt: u64, position: u64, after: u64, first_index: u64) -> Option<BatchHeader> {
    bytes.batch_header(salt, position).filter(|batch| batch.number > after && batch.first_index == first_index)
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

impl Scan {
    /// The damage of this store; `None` if all synced bytes are sound. `next` is the first index of the next segment.
    pub fn damage(&self, store: &Path, next: Option<u64>) -> Option<Damage> {
        let first_index = self.after.next_index();
        let later = self.bad.as_ref().and_then(|bad| bad.later);
        let missing_before_next = next.is_some_and(|next| next != first_index);
        if later.is_none() && !missing_before_next {
            return None;
        }

        Some(Damage {
            file: store.to_owned(),
            position: self.end,
            what: self.bad.as_ref().map_or("entries are missing", |bad| bad.what),
            first_index,
            next_index: later.or(next),
        })
    }
}
