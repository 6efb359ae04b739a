//! Reads a log that is in use from the first to the last entry, in small steps, and reports damage.

use crate::repair::online::SegmentRepairer;
use crate::segment::files::check_state;
use crate::segment::format::{BATCH_HEADER_BYTES, BatchHeader, Frame, FrameFault, STORE_HEADER_BYTES, StoreHeader};
use crate::segment::name::path;
use crate::segment_table::SegmentInfo;
use bytes::{Bytes, BytesMut};
use seedlog_runtime::disk::{File, OpenMode};
use std::sync::Arc;

/// The scrub checks this many seals at the end of a segment.
const SEALS_MAX: usize = 1024;

/// One pass over the log.
pub struct Scrub {
    repairer: SegmentRepairer,
    /// The next segment is the first one that starts at or after this index.
    next_segment_from: u64,
    current: Option<SegmentScrub>,
}

/// The result of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScrubOutcome {
    /// The step read this many bytes and found no damage.
    Sound { bytes: u64 },
    /// The segment that contains the entry `index`, or the empty one that begins with it, is damaged. The next step
    /// continues with the next segment.
    Damaged { index: u64 },
    /// The pass is complete.
    End,
}

/// The bytes that the scrub has reached are damaged or unreadable.
struct DamageFound;

/// The position of the scrub in a segment.
struct SegmentScrub {
    segment: SegmentInfo,
    file: Arc<dyn File>,
    /// Position of the next batch header or frame.
    position: u64,
    next_index: u64,
    batch_number: u64,
    /// Index after the last entry that the segment had when the scrub reached it.
    end: u64,
    /// Whether the segment was already closed when the scrub reached it.
    is_closed: bool,
    /// The length of the `.state` file, which is added to the bytes reported by the first step.
    state_bytes: u64,
}

impl Scrub {
    pub fn new(repairer: SegmentRepairer) -> Scrub {
        Scrub { repairer, next_segment_from: 0, current: None }
    }

    /// Reads about `bytes_max` bytes, and never more than one segment.
    pub fn step(&mut self, bytes_max: usize) -> ScrubOutcome {
        // The open file of a purged segment would keep its disk space.
        let exists = |scrub: &SegmentScrub| self.repairer.reader.segments.table().position(&scrub.segment).is_some();
        let mut current = match self.current.take().filter(exists) {
            Some(current) => current,
            None => {
                let table = self.repairer.reader.segments.table();
                let at = table.segments.partition_point(|segment| segment.first_index < self.next_segment_from);
                let Some(segment) = table.segments.get(at) else { return ScrubOutcome::End };
                self.next_segment_from = segment.first_index + 1;
                let is_closed = at + 1 < table.segments.len();
                match SegmentScrub::start(&self.repairer, *segment, table.end_of(at), is_closed) {
                    Some(current) => current,
                    None => return self.report_damage(segment, None),
                }
            }
        };

        match current.step(bytes_max) {
            Ok(bytes) => {
                if current.next_index < current.end {
                    self.current = Some(current);
                }
                ScrubOutcome::Sound { bytes }
            }
            Err(DamageFound) => {
                let index = current.next_index.min(current.end.saturating_sub(1));
                self.report_damage(&current.segment, Some(index))
            }
        }
    }

    /// Reports damage in the `entry`, or else in the header or the state, but only if the log still has it. The segment
    /// may have been truncated or replaced during the step.
    fn report_damage(&self, segment: &SegmentInfo, entry: Option<u64>) -> ScrubOutcome {
        let table = self.repairer.reader.segments.table();
        if table.position(segment).is_some_and(|at| entry.is_none_or(|index| index < table.end_of(at))) {
            ScrubOutcome::Damaged { index: entry.unwrap_or(segment.first_index) }
        } else {
            ScrubOutcome::Sound { bytes: 0 }
        }
    }
}

impl SegmentScrub {
    /// `None` if the `.state` file or the store's header is missing or damaged.
    fn start(repairer: &SegmentRepairer, segment: SegmentInfo, end: u64, is_closed: bool) -> Option<SegmentScrub> {
        let SegmentRepairer { disk, dir, .. } = repairer;
        for kind in ["store", "state"] {
            disk.forget_cached(&path(dir, segment.first_index, kind));
        }

        // Open the file by its name, because recovery would find this file. The one that the readers have open may be
        // deleted.
        let file = disk.open(&path(dir, segment.first_index, "store"), OpenMode::Read).ok()?;
        let mut header = [0; STORE_HEADER_BYTES as usize];
        file.read_exact_at(&mut header, 0).ok()?;
        let StoreHeader { first_index, salt, .. } = StoreHeader::decode(&header)?;
        if first_index != segment.first_index || salt != segment.salt {
            return None;
        }

        // Recovery reads only the newest `.state` files, so nobody else would notice that this one is damaged.
        repairer.reader.segments.wait_for_state(first_index);
        let state_bytes = check_state(&**disk, dir, first_index)?;
        Some(SegmentScrub {
            segment,
            file,
            position: STORE_HEADER_BYTES,
            next_index: first_index,
            batch_number: 0,
            end,
            is_closed,
            state_bytes,
        })
    }

    /// Checks about `bytes_max` more bytes, and returns how many it checked.
    fn step(&mut self, bytes_max: usize) -> Result<u64, DamageFound> {
        let start = self.position;
        let mut bytes = self.read(start, bytes_max)?;
        while self.next_index < self.end {
            let at = (self.position - start) as usize;
            let rest = bytes.slice(at.min(bytes.len())..);
            if let Some(batch) = BatchHeader::decode(&rest, self.segment.salt, self.position)
                && batch.number > self.batch_number
                && batch.first_index == self.next_index
            {
                self.batch_number = batch.number;
                self.position += BATCH_HEADER_BYTES as u64;
                continue;
            }

            match Frame::decode(&rest, self.segment.salt, self.position) {
                Ok(Frame { header, .. }) if header.id.index == self.next_index && header.batch == self.batch_number => {
                    self.position += header.frame_length() as u64;
                    self.next_index += 1;
                }
                // The bytes read end inside this frame. The next step starts with it.
                Err(FrameFault::Short(_)) if self.position > start => break,
                Err(FrameFault::Short(needed)) if bytes.len() < needed => {
                    bytes = self.read(start, needed)?;
                    if bytes.len() < needed {
                        return Err(DamageFound);
                    }
                }
                _ => return Err(DamageFound),
            }
        }

        let checked = self.position - start;
        if self.next_index == self.end && self.is_closed {
            self.check_seals()?;
        }
        Ok(checked + std::mem::take(&mut self.state_bytes))
    }

    /// Checks the seals after the last entry. There can be several, because each restart adds one. Like recovery, this
    /// treats a bad seal as damage only if a sound one follows it.
    fn check_seals(&self) -> Result<(), DamageFound> {
        let bytes = self.read(self.position, SEALS_MAX * BATCH_HEADER_BYTES)?;
        let is_sound = |at: usize| {
            let seal = BatchHeader::decode(&bytes[at..], self.segment.salt, self.position + at as u64);
            seal.is_some_and(|seal| seal.number > self.batch_number && seal.first_index == self.end)
        };
        let mut from_first_bad_seal =
            (0..bytes.len()).step_by(BATCH_HEADER_BYTES).map(is_sound).skip_while(|sound| *sound);
        if from_first_bad_seal.any(|sound| sound) { Err(DamageFound) } else { Ok(()) }
    }

    fn read(&self, position: u64, length: usize) -> Result<Bytes, DamageFound> {
        let rest = self.file.len().map_err(|_| DamageFound)?.saturating_sub(position);
        let length = length.min(usize::try_from(rest).unwrap_or(usize::MAX));
        let mut bytes = BytesMut::zeroed(length);
        let mut filled = 0;
        while filled < length {
            match self.file.read_at(&mut bytes[filled..], position + filled as u64).map_err(|_| DamageFound)? {
                0 => break,
                read => filled += read,
            }
        }
        bytes.truncate(filled);
        Ok(bytes.freeze())
    }
}
