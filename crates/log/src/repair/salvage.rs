//! Finds all sound frames of a damaged store, wherever they are. The checksums of a frame cover the store's salt and
//! the frame's position, so a frame that decodes was written at this place.

use crate::segment::format::{
    BATCH_HEADER_BYTES, BatchHeader, FRAME_HEADER_BYTES, Frame, FrameHeader, STORE_HEADER_BYTES,
};
use bytes::{Bytes, BytesMut};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::File;
use seedlog_state::entry::{EntryId, EntryKind};
use std::collections::BTreeMap;
use std::io;

/// Everything in a store that still passes its checksums.
#[derive(Debug, Default)]
pub(crate) struct SalvagedFrames {
    /// Sound frames, by index.
    pub frames: BTreeMap<u64, Frame>,
    /// Sound headers of frames with a damaged payload, by index.
    pub headers: BTreeMap<u64, FrameHeader>,
    /// The highest committed index that a batch header contains.
    pub committed: Option<u64>,
    /// The highest batch number.
    pub batch_number_max: u64,
    /// First index of the newest batch with a sound header. All entries before this index were synced.
    pub newest_batch_index: Option<u64>,
    /// A batch header or a frame is missing or damaged, and a sound one follows it.
    pub broken: bool,
    /// A part of the file could not be read.
    pub unreadable: bool,
}

impl SalvagedFrames {
    /// Searches the `bytes` of a store whose first entry has the index `first_index`.
    pub fn of(bytes: &Bytes, salt: u64, first_index: u64) -> SalvagedFrames {
        let mut salvage = SalvagedFrames::default();
        let mut position = STORE_HEADER_BYTES;
        let mut next_index = first_index;
        let mut term = 0;
        let mut skipped = false;
        let mut batch_open = 0;

        while position + BATCH_HEADER_BYTES as u64 <= bytes.len() as u64 {
            let rest = bytes.slice(position as usize..);
            if let Some(batch) = BatchHeader::decode(&rest, salt, position)
                && batch.number > salvage.batch_number_max
                && batch.first_index >= next_index
            {
                salvage.broken |= skipped;
                salvage.batch_number_max = batch.number;
                batch_open = batch.number;
                skipped = false;
                salvage.committed = salvage.committed.max(batch.committed);
                salvage.newest_batch_index = Some(batch.first_index);
                position += BATCH_HEADER_BYTES as u64;
                continue;
            }

            let Some(header) = FrameHeader::decode(&rest, salt, position)
                .filter(|it| it.batch >= salvage.batch_number_max && it.id.index >= next_index && it.id.term >= term)
            else {
                skipped = true;
                position += 8;
                continue;
            };

            salvage.broken |= skipped || header.batch != batch_open;
            skipped = false;
            next_index = header.id.index + 1;
            term = header.id.term;
            salvage.batch_number_max = header.batch;

            match Frame::decode(&rest, salt, position) {
                Ok(frame) => {
                    position += header.frame_length() as u64;
                    salvage.frames.insert(header.id.index, frame);
                }
                Err(_) => {
                    // Skip only the header: if the damaged bytes reach past the end of this frame, its length is of no
                    // use.
                    position += FRAME_HEADER_BYTES as u64;
                    salvage.headers.insert(header.id.index, header);
                    salvage.broken = true;
                }
            }
        }
        salvage
    }

    /// The header of the entry, if it is sound.
    pub fn header(&self, index: u64) -> Option<&FrameHeader> {
        self.frames.get(&index).map(|frame| &frame.header).or_else(|| self.headers.get(&index))
    }
}

/// Consecutive sound entries.
#[derive(Debug)]
pub(crate) struct EntryRun {
    pub first: EntryId,
    pub last: EntryId,
}

/// A [`SalvagedFrames`] without its entries, small enough to keep for each segment of a log.
#[derive(Debug, Default)]
pub(crate) struct SalvageSummary {
    pub runs: Vec<EntryRun>,
    /// Entries with a sound header and a damaged payload.
    pub payload_lost: Vec<EntryId>,
    /// Payload of the last membership entry with a sound frame.
    pub membership: Option<Bytes>,
    pub committed: Option<u64>,
    pub newest_batch_index: Option<u64>,
    pub broken: bool,
    /// A part of the file could not be read.
    pub unreadable: bool,
}

impl SalvageSummary {
    pub fn of(salvage: &SalvagedFrames) -> SalvageSummary {
        let mut runs: Vec<EntryRun> = Vec::new();
        let mut membership = None;
        for frame in salvage.frames.values() {
            let id = frame.header.id;
            match runs.last_mut() {
                Some(run) if run.last.index + 1 == id.index => run.last = id,
                _ => runs.push(EntryRun { first: id, last: id }),
            }
            if frame.header.kind == EntryKind::Membership {
                membership = Some(&frame.payload);
            }
        }

        SalvageSummary {
            runs,
            payload_lost: salvage.headers.values().map(|header| header.id).collect(),
            // A copy, because a slice would keep the whole store in memory.
            membership: membership.map(|payload| Bytes::copy_from_slice(payload)),
            committed: salvage.committed,
            newest_batch_index: salvage.newest_batch_index,
            broken: salvage.broken,
            unreadable: salvage.unreadable,
        }
    }

    /// The end of the sound entries from `index` on: the index of the first one that is missing.
    pub fn sound_end(&self, index: u64) -> u64 {
        let run = self.runs.iter().find(|run| (run.first.index..=run.last.index).contains(&index));
        run.map_or(index, |run| run.last.index + 1)
    }
}

/// Reads a file with zeros in place of unreadable parts. The flag says whether there were such parts.
///
/// # Errors
/// If the length of the file cannot be read.
pub(crate) fn read_skipping_bad_sectors(file: &dyn File) -> io::Result<(Bytes, bool)> {
    const CHUNK: Threshold = Threshold::new(1 << 20, "small_file_blocks", 2 * SECTOR);
    const SECTOR: usize = 4 << 10;
    let length = file.len()? as usize;
    let mut bytes = BytesMut::zeroed(length);
    let mut unreadable = false;
    for at in (0..length).step_by(CHUNK.get()) {
        let chunk = at..(at + CHUNK.get()).min(length);
        if file.read_exact_at(&mut bytes[chunk.clone()], at as u64).is_ok() {
            continue;
        }
        for at in chunk.clone().step_by(SECTOR) {
            let sector = at..(at + SECTOR).min(chunk.end);
            if file.read_exact_at(&mut bytes[sector.clone()], at as u64).is_err() {
                bytes[sector].fill(0);
                unreadable = true;
            }
        }
    }
    Ok((bytes.freeze(), unreadable))
}
