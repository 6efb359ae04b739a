//! Reads entries by index, for Raft, and records by offset, for consumers.

use crate::error::{Damage, ReadError};
use crate::segment::files::Segment;
use crate::segment::format::{FRAME_HEADER_BYTES, Frame, FrameFault, FrameHeader};
use crate::segments::{SegmentInfo, Segments};
use crate::state::batch::Append;
use crate::state::checkpoint::Checkpoint;
use crate::state::entry::{Entry, Kind};
use bytes::{Bytes, BytesMut};
use seedlog_records::Batch;
use std::sync::Arc;

/// A read ends early when it has passed so many bytes of entries without records, such as refused batches. The next
/// read finds its first record by the index.
const SKIPPED_BYTES_MAX: usize = 256 << 10;

/// A batch as its producer wrote it, with its place in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBatch {
    pub first_offset: u64,
    pub term: u64,
    /// Milliseconds since 1970.
    pub append_time_ms: u64,
    pub batch: Batch,
}

impl StoredBatch {
    /// The offset after the last record.
    pub fn next_offset(&self) -> u64 {
        self.first_offset + u64::from(self.batch.count())
    }

    /// How many records come before `offset`.
    pub fn before(&self, offset: u64) -> u32 {
        offset.min(self.next_offset()).saturating_sub(self.first_offset) as u32
    }
}

/// Reads all written entries, synced or not. The caller decides up to which entry it reads. All methods may read the
/// disk.
#[derive(Clone)]
pub struct Reader {
    pub(crate) segments: Arc<Segments>,
}

impl Reader {
    /// The entries of `from_index..to_index`: at least one if there is any, and about `bytes_max` bytes of payload at
    /// most. Empty if `from_index` is after the last entry.
    ///
    /// # Errors
    /// [`ReadError::Purged`] if `from_index` is before the first entry. Other errors name the file and the position.
    pub fn entries(&self, from_index: u64, to_index: u64, bytes_max: usize) -> Result<Vec<Entry>, ReadError> {
        let mut out = Vec::new();
        let mut bytes = 0;
        self.frames(from_index, to_index, bytes_max, |frame| {
            bytes += frame.payload.len();
            out.push(frame.into_entry());
            bytes < bytes_max
        })?;
        Ok(out)
    }

    /// The batches with records of `from_offset..end_offset`: at least one if there is any, and about `bytes_max` bytes
    /// at most.
    ///
    /// # Errors
    /// [`ReadError::Trimmed`] if `from_offset` is before the first record. Other errors name the file and the position.
    pub fn batches(&self, from_offset: u64, end_offset: u64, bytes_max: usize) -> Result<Vec<StoredBatch>, ReadError> {
        let mut out: Vec<StoredBatch> = Vec::new();
        let (mut bytes, mut skipped) = (0, 0);
        let Some(segment) = self.segments.find(|segment| segment.first_offset <= from_offset)? else {
            return Err(ReadError::Trimmed { offset: from_offset, first_offset: self.first_offset_kept() });
        };
        if from_offset >= end_offset {
            return Ok(out);
        }
        // A wrong index row leads to the wrong entry. The frame shows this, and the rows are then rebuilt from the
        // store.
        let mut corrected = false;
        loop {
            let mut misplaced = false;
            self.frames(row_of(&segment, from_offset), u64::MAX, bytes_max, |frame| {
                let Frame { header, payload } = frame;
                if out.is_empty() && !holds(&header, from_offset) {
                    misplaced = true;
                    return false;
                }
                if header.first_offset >= end_offset {
                    return false;
                }
                if header.kind != Kind::Records || header.count == 0 {
                    skipped += FRAME_HEADER_BYTES + payload.len();
                    return skipped < SKIPPED_BYTES_MAX;
                }
                bytes += payload.len();
                if !out.is_empty() && bytes > bytes_max {
                    return false;
                }
                // The payload decoded when it was appended, and its checksum matches, so it decodes again.
                let Ok(Append { batch, .. }) = Append::decode(&payload) else { return false };
                let FrameHeader { first_offset, id, time_ms, count, .. } = header;
                out.push(StoredBatch { first_offset, term: id.term, append_time_ms: time_ms, batch });
                // The next batch is probably as large as this one, and would be read for nothing.
                bytes + payload.len() <= bytes_max && first_offset + u64::from(count) < end_offset
            })?;
            if !misplaced || corrected {
                break;
            }
            self.segments.correct_rows(&segment)?;
            corrected = true;
        }
        debug_assert!(out.first().is_none_or(|first| first.first_offset <= from_offset));
        Ok(out)
    }

    /// Offset of the first record that was appended at or after `time_ms` (milliseconds since 1970), but `end_offset`
    /// at most. Append times never decrease, so this is a binary search over the segments and then over the entries of
    /// one segment.
    ///
    /// # Errors
    /// Damage and I/O errors. They name the file and the position.
    pub fn offset_at(&self, time_ms: u64, end_offset: u64) -> Result<u64, ReadError> {
        let Some(segment) = self.segments.find(|segment| segment.time_ms < time_ms)? else {
            // All records of the log are at least as young as `time_ms`.
            return Ok(self.first_offset_kept().min(end_offset));
        };
        let (mut low, mut high) = (segment.first_index, segment.next_index());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.header(middle)?.time_ms < time_ms { low = middle + 1 } else { high = middle }
        }
        if low == self.next_index() {
            return Ok(end_offset);
        }
        // `low` can be the first entry of the next segment.
        Ok(self.header(low)?.first_offset.min(end_offset))
    }

    pub(crate) fn header(&self, index: u64) -> Result<FrameHeader, ReadError> {
        let mut found = None;
        self.frames(index, index + 1, 0, |frame| {
            found = Some(frame.header);
            false
        })?;
        found.ok_or(ReadError::Purged { index, first_index: self.first_index() })
    }

    /// Size of all stores, including the zeros written ahead.
    ///
    /// # Errors
    /// If the length of a file cannot be read.
    pub fn bytes(&self) -> Result<u64, ReadError> {
        let table = self.segments.table();
        let closed = &table.segments[..table.segments.len() - 1];
        Ok(closed.iter().map(|segment| segment.bytes).sum::<u64>() + table.active.bytes()?)
    }

    /// The position of the last entry in the newest segment, according to the index. Reads no file.
    pub fn active_bytes(&self) -> u64 {
        let active = &self.segments.table().active;
        active.written().checked_sub(1).map_or(0, |last| active.index.get(last).position)
    }

    pub fn segments(&self) -> usize {
        self.segments.table().segments.len()
    }

    /// The newest checkpoint after which the log can start, so that it still has every record from `first_offset` on,
    /// and purges only entries up to `committed_index`. `None` if no segment can go.
    ///
    /// # Errors
    /// If the checkpoint can neither be read nor computed from the entries before it.
    pub fn checkpoint_for_trim(
        &self,
        first_offset: u64,
        committed_index: u64,
    ) -> Result<Option<Checkpoint>, ReadError> {
        let table = self.segments.table();
        let suits =
            |segment: &SegmentInfo| segment.first_offset <= first_offset && segment.first_index - 1 <= committed_index;
        let found = table.segments[1..].iter().rposition(suits);
        found.map(|at| self.segments.checkpoint_for_purge(&table, at + 1)).transpose()
    }

    /// Whether [`Reader::checkpoint_for_trim`] finds a checkpoint that purges the entry `from_index`. Reads no file.
    pub fn can_purge(&self, from_index: u64, first_offset: u64, committed_index: u64) -> bool {
        let later = &self.segments.table().segments[1..];
        let next = later.get(later.partition_point(|segment| segment.first_index <= from_index));
        next.is_some_and(|next| next.first_offset <= first_offset && next.first_index - 1 <= committed_index)
    }

    /// Index of the first entry.
    pub fn first_index(&self) -> u64 {
        self.segments.table().first_index()
    }

    /// Index after the last entry written.
    pub fn next_index(&self) -> u64 {
        self.segments.table().next_index()
    }

    /// Offset of the first record that a store still contains. It can be lower than the trim point.
    pub fn first_offset_kept(&self) -> u64 {
        self.segments.table().segments[0].first_offset
    }

    /// The checkpoint before the first entry.
    pub fn first_checkpoint(&self) -> Checkpoint {
        self.segments.table().first.clone()
    }

    /// Passes frames to `visit`, in order, until `visit` returns false or `to_index` or the end of the log is reached.
    fn frames(
        &self,
        from_index: u64,
        to_index: u64,
        bytes_hint: usize,
        mut visit: impl FnMut(Frame) -> bool,
    ) -> Result<(), ReadError> {
        let mut index = from_index;
        while index < to_index {
            let Some(segment) = self.segments.find(|segment| segment.first_index <= index)? else {
                return Err(ReadError::Purged { index, first_index: self.first_index() });
            };
            let end = segment.next_index().min(to_index);
            if index >= end {
                return Ok(());
            }
            let mut chunk = Chunk::default();
            while index < end {
                if !visit(chunk.frame(&self.segments, &segment, index, end, bytes_hint)?) {
                    return Ok(());
                }
                index += 1;
            }
        }
        Ok(())
    }
}

fn holds(header: &FrameHeader, offset: u64) -> bool {
    (header.first_offset..header.first_offset + u64::from(header.count)).contains(&offset)
}

/// Index of the last entry that starts at or before `offset`, according to the index rows.
fn row_of(segment: &Segment, offset: u64) -> u64 {
    let (mut low, mut high) = (0, segment.written());
    while low < high {
        let middle = low + (high - low) / 2;
        if segment.index.get(middle).first_offset <= offset { low = middle + 1 } else { high = middle }
    }
    segment.first_index + u64::from(low.saturating_sub(1))
}

/// A part of a store, read with one call.
#[derive(Default)]
struct Chunk {
    position: u64,
    bytes: Bytes,
}

impl Chunk {
    const BYTES_MIN: usize = 4 << 10;
    const BYTES_MAX: usize = 1 << 20;

    fn frame(
        &mut self,
        segments: &Segments,
        segment: &Segment,
        index: u64,
        end: u64,
        hint: usize,
    ) -> Result<Frame, ReadError> {
        let row = (index - segment.first_index) as u32;
        let fault = match self.try_frame(segment, row, index, end, hint)? {
            Ok(frame) => return Ok(frame),
            Err(fault) => fault,
        };
        // Either the index row or the store is wrong. Rebuild the rows from the store and try again.
        segments.correct_rows(segment)?;
        self.bytes = Bytes::new();
        match self.try_frame(segment, row, index, end, hint)? {
            Ok(frame) => Ok(frame),
            Err(_) => Err(ReadError::Damaged(Damage {
                file: segment.store_path.clone(),
                position: segment.index.get(row).position,
                what: fault,
                first_index: index,
                next_index: None,
                first_offset: segment.index.get(row).first_offset,
                next_offset: None,
            })),
        }
    }

    fn try_frame(
        &mut self,
        segment: &Segment,
        row: u32,
        index: u64,
        end: u64,
        hint: usize,
    ) -> Result<Result<Frame, &'static str>, ReadError> {
        let position = segment.index.get(row).position;
        let last_row = (end - segment.first_index) as u32 - 1;
        let last_position = segment.index.get(last_row).position;
        let ahead = (last_position.saturating_sub(position) as usize).saturating_add(Self::BYTES_MIN);
        let mut wanted = ahead.min(hint.clamp(Self::BYTES_MIN, Self::BYTES_MAX));
        // A larger frame would otherwise be read twice. The row may be wrong, so the limit still applies.
        if row < last_row {
            wanted = wanted
                .max(segment.index.get(row + 1).position.saturating_sub(position).min(Self::BYTES_MAX as u64) as usize);
        }
        loop {
            let held = position.checked_sub(self.position).filter(|at| *at < self.bytes.len() as u64);
            let decoded = match held {
                Some(at) => Frame::decode(&self.bytes.slice(at as usize..), segment.salt, position),
                None => Err(FrameFault::Short(FRAME_HEADER_BYTES)),
            };
            match decoded {
                Ok(frame) if frame.header.id.index == index => return Ok(Ok(frame)),
                Ok(_) => return Ok(Err("an index row leads to another entry")),
                Err(FrameFault::Header) => return Ok(Err("a frame header fails its checksum")),
                Err(FrameFault::Payload) => return Ok(Err("a payload fails its checksum")),
                Err(FrameFault::Short(needed)) => {
                    if held == Some(0) && self.bytes.len() >= wanted && wanted >= needed {
                        return Ok(Err("the file ends inside a frame"));
                    }
                    wanted = wanted.max(needed);
                    self.read(segment, position, wanted)?;
                    if self.bytes.len() < needed {
                        return Ok(Err("the file ends inside a frame"));
                    }
                }
            }
        }
    }

    fn read(&mut self, segment: &Segment, position: u64, length: usize) -> Result<(), ReadError> {
        // A row that never reached the disk can contain any number.
        let length = if position > i64::MAX as u64 - length as u64 { 0 } else { length };
        let mut bytes = BytesMut::zeroed(length);
        let mut filled = 0;
        while filled < length {
            let read = segment.file.read_at(&mut bytes[filled..], position.saturating_add(filled as u64));
            match read.map_err(|error| ReadError::Io {
                path: segment.store_path.clone(),
                position: position + filled as u64,
                error: Arc::new(error),
            })? {
                0 => break,
                read => filled += read,
            }
        }
        bytes.truncate(filled);
        (self.position, self.bytes) = (position, bytes.freeze());
        Ok(())
    }
}
