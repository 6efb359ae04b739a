//! Reads the records of a partition by offset.
//!
//! The offset tables name the segment, and the index rows name the entry. A row is only a hint: the frame must have the
//! partition and the offset. If it does not, the reader rebuilds the rows. A hint never says that a record is missing.
//! For a relocated record, the fold names the entry: see `relocated.rs`.

use crate::chunk::{Chunk, has_record, lacks_record};
use crate::error::ReadError;
use crate::reader::Reader;
use crate::segment::files::Segment;
use crate::segment::format::{Frame, FrameHeader};
use crate::segments::first_without;
use crate::state::batch::Append;
use crate::state::extents::Location;
use crate::state::partition::PartitionId;
use bytes::Bytes;
use seedlog_records::Batch;
use std::ops::Range;
use std::sync::Arc;

/// A read of a quiet partition opens a segment for each few records. Each segment counts as so many bytes of its limit.
const SEGMENT_COST_BYTES: usize = 16 << 10;
/// A read may always visit so many segments.
const SEGMENTS_MIN: usize = 16;

/// A batch as its producer wrote it, with its place in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBatch {
    pub first_offset: u64,
    /// The term and the index of the entry that appended the batch. A relocation keeps both.
    pub term: u64,
    pub index: u64,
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

impl Reader {
    /// The batches with the records `from_offset..end_offset`, which the partition must have had: at least one unless
    /// the range is empty, and about `bytes_max` bytes at most. They keep at most a few times their size in memory.
    ///
    /// # Errors
    /// [`ReadError::Trimmed`] or [`ReadError::Purged`] if the segment of a record is gone. Other errors name the file and
    /// the position.
    pub fn batches(
        &self,
        location: impl Into<Location>,
        from_offset: u64,
        end_offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let stored = |Frame { header: FrameHeader { placement, id, time_ms, .. }, payload }| {
            let Append { batch, .. } = Append::decode(&payload).expect("the frame was checked when it was read");
            StoredBatch {
                first_offset: placement.first_offset,
                term: id.term,
                index: id.index,
                append_time_ms: time_ms,
                batch,
            }
        };
        let location = location.into();
        let segments_max = (bytes_max / SEGMENT_COST_BYTES).max(SEGMENTS_MIN);
        let mut frames = self.record_frames(&location, from_offset..end_offset, bytes_max, segments_max)?;
        // A frame keeps the whole chunk that was read for it. A copy frees the chunk. The chunk of a relocated frame can
        // be a whole extent, whatever `bytes_max` is.
        let bytes: usize = frames.iter().map(|frame| frame.payload.len()).sum();
        if location.relocated(from_offset).is_some() || bytes < bytes_max.clamp(Chunk::BYTES_MIN, Chunk::BYTES_MAX) / 2
        {
            frames.iter_mut().for_each(|frame| frame.payload = Bytes::copy_from_slice(&frame.payload));
        }
        Ok(frames.into_iter().map(stored).collect())
    }

    /// The frames of [`Reader::batches`], from at most `segments_max` segments or extents.
    pub(crate) fn record_frames(
        &self,
        location: &Location,
        Range { start: mut offset, end: end_offset }: Range<u64>,
        bytes_max: usize,
        mut segments_max: usize,
    ) -> Result<Vec<Frame>, ReadError> {
        let (mut out, mut bytes, partition) = (Vec::new(), 0, location.partition);
        let mut segment_end = None;
        while offset < end_offset && segments_max > 0 {
            segments_max -= 1;
            let (mut frames, first) = match location.relocated(offset) {
                Some(extents) => {
                    let frames = self.relocated(partition, extents, offset..end_offset, bytes_max - bytes)?;
                    let mut frames = frames.into_iter();
                    let first = frames.next();
                    (Source::Relocated(frames), first)
                }
                None => {
                    let read = |segment: &Arc<Segment>, row| {
                        let (segment, chunk) = (segment.clone(), Chunk::default());
                        let mut frames = Frames { segment, chunk, partition, end_offset, bytes_max, run: row..row };
                        Ok(frames.next(self, offset)?.map(|first| (Source::InPlace(frames), Some(first))))
                    };
                    self.find(partition, offset, segment_end, read)?
                }
            };
            let mut next = first;
            while let Some(frame) = next {
                let length = frame.payload.len();
                bytes += length;
                if !out.is_empty() && bytes > bytes_max {
                    return Ok(out);
                }
                offset = frame.header.placement.next_offset();
                out.push(frame);
                // The next batch is probably as large as this one, and would be read for nothing.
                if bytes + length > bytes_max || offset >= end_offset {
                    return Ok(out);
                }
                next = match &mut frames {
                    Source::Relocated(frames) => frames.next(),
                    Source::InPlace(frames) => frames.next(self, offset)?,
                };
            }
            if let Source::InPlace(frames) = frames {
                segment_end = Some(frames.segment.next_index());
            }
        }
        Ok(out)
    }

    /// The first of the partition's `offsets` whose record was appended at or after `time_ms` (milliseconds since 1970),
    /// or the end of `offsets`. Append times never decrease.
    ///
    /// # Errors
    /// As [`Reader::batches`].
    pub fn offset_at(
        &self,
        location: impl Into<Location>,
        offsets: Range<u64>,
        time_ms: u64,
    ) -> Result<u64, ReadError> {
        self.skip_while(&location.into(), offsets, |header| header.time_ms < time_ms)
    }

    /// A binary search for the first of `offsets` whose frame does not satisfy `is_before`.
    pub(crate) fn skip_while(
        &self,
        location: &Location,
        offsets: Range<u64>,
        is_before: impl Fn(&FrameHeader) -> bool,
    ) -> Result<u64, ReadError> {
        // The first offset is the most common answer.
        let (mut low, mut high, mut offset) = (offsets.start, offsets.end, offsets.start);
        while low < high {
            let header = self.header_of(location, offset)?;
            match is_before(&header) {
                true => low = header.placement.next_offset(),
                false => high = header.placement.first_offset,
            }
            offset = low.midpoint(high);
        }
        Ok(low.min(offsets.end))
    }

    /// The header of the frame with a record, wherever it is now.
    pub(crate) fn header_of(&self, location: &Location, offset: u64) -> Result<FrameHeader, ReadError> {
        Ok(match location.relocated(offset) {
            Some(extents) => self.relocated(location.partition, extents, offset..offset + 1, 0)?[0].header,
            None => self.in_place(location.partition, offset)?.0,
        })
    }

    /// The header of the frame that has appended a record, its segment and its row.
    pub(crate) fn in_place(
        &self,
        partition: PartitionId,
        offset: u64,
    ) -> Result<(FrameHeader, Arc<Segment>, u32), ReadError> {
        self.find(partition, offset, None, |segment, row| {
            let header = Chunk::header(segment, row)?.filter(|header| header.placement.holds(partition, offset));
            Ok(header.map(|header| (header, segment.clone(), row)))
        })
    }

    /// Passes the segment and the row of a record to `read`, which returns `None` if the frame is another one. A read
    /// that continues passes the index after its last segment as `near_index`.
    fn find<T>(
        &self,
        partition: PartitionId,
        offset: u64,
        near_index: Option<u64>,
        read: impl Fn(&Arc<Segment>, u32) -> Result<Option<T>, ReadError>,
    ) -> Result<T, ReadError> {
        self.segments.with_table(|table| {
            let trimmed = || ReadError::Trimmed { offset, first_offset: self.first_offset_kept(partition) };
            // Most reads are in the newest segment.
            let all = table.segments.len();
            let guess = near_index.and_then(|index| table.find(index)).unwrap_or(all);
            let begins_before = |at| Ok(self.segments.end_before(table, at, partition)?.next_offset <= offset);
            let begun = first_without(0..all, guess, begins_before)?;
            let first_index = table.segments[..begun].last().ok_or_else(trimmed)?.first_index;
            let segment = self.segments.find(|segment| segment.first_index <= first_index)?.ok_or_else(trimmed)?;
            let by_rows = || row_of(&segment, partition, offset).map_or(Ok(None), |row| read(&segment, row));
            if let Some(found) = by_rows()? {
                return Ok(found);
            }
            let damage = self.segments.correct_rows(&segment)?;
            by_rows()?.ok_or_else(|| damage.map_or_else(|| lacks_record(&segment), ReadError::Damaged))
        })
    }
}

/// The last row of the partition that starts at or before `offset`. The binary search steps over the rows of other
/// partitions, and begins at the end, where tails read.
fn row_of(segment: &Segment, partition: PartitionId, offset: u64) -> Option<u32> {
    let (mut low, mut high, mut found) = (0, segment.written(), None);
    let mut middle = high.checked_sub(1)?;
    while low < high {
        let own = (low..=middle).rfind(|at| segment.index.partition(*at) == partition);
        match own.map(|at| (at, segment.index.get(at))) {
            Some((at, row)) if row.first_offset == offset => return Some(at),
            Some((at, row)) if row.first_offset > offset => high = at,
            earlier => (low, found) = (middle + 1, earlier.map(|(at, _)| at).or(found)),
        }
        middle = low.midpoint(high);
    }
    found
}

enum Source {
    InPlace(Frames),
    Relocated(std::vec::IntoIter<Frame>),
}

/// Reads the frames of one partition in one segment, and no bytes of other entries.
struct Frames {
    segment: Arc<Segment>,
    chunk: Chunk,
    partition: PartitionId,
    end_offset: u64,
    bytes_max: usize,
    /// The next rows of the partition, as far as they are neighbours. One read gets their frames.
    run: Range<u32>,
}

impl Frames {
    /// The next frame according to the rows, if it has the record at `offset`.
    fn next(&mut self, reader: &Reader, offset: u64) -> Result<Option<Frame>, ReadError> {
        if self.run.is_empty() {
            self.run = self.next_run().unwrap_or_default();
        }
        let Some(row) = self.run.next() else { return Ok(None) };
        let [index, end] = [row, self.run.end].map(|row| self.segment.first_index + u64::from(row));
        let frame = self.chunk.frame(&reader.segments, &self.segment, index, end, self.bytes_max)?;
        Ok(Some(frame).filter(|frame| has_record(frame, self.partition, offset)))
    }

    fn next_run(&self) -> Option<Range<u32>> {
        let index = &self.segment.index;
        let mut rows = self.run.end..self.segment.written();
        let start = rows.find(|at| index.partition(*at) == self.partition)?;
        let first = index.get(start);
        let further = rows.map(|at| index.get(at)).take_while(|row| {
            let is_near = row.position.saturating_sub(first.position) < self.bytes_max as u64;
            is_near && row.partition == self.partition && row.first_offset < self.end_offset
        });
        Some(start..start + 1 + further.count() as u32)
    }
}
