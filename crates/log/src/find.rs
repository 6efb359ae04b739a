//! Reads the records of a partition by offset.
//!
//! A lookup first searches the offset tables for the segment, and then the segment's index for the entry. The index is
//! only a hint: if it does not lead to a frame with the right partition and offset, the reader rebuilds it from the
//! store before reporting an error. Relocated records are found through their extent instead (`relocated.rs`).

use crate::chunk::{ChunkReader, has_record, missing_record_error};
use crate::error::ReadError;
use crate::reader::Reader;
use crate::segment::files::Segment;
use crate::segment::format::{Frame, FrameHeader};
use crate::segments::try_partition_point;
use bytes::Bytes;
use seedlog_records::Batch;
use seedlog_runtime::buggify::Threshold;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::entry::Append;
use seedlog_state::topics::PartitionId;
use std::ops::Range;
use std::sync::Arc;

/// The nominal cost of visiting a segment, by which the size limit of a read also limits the number of segments. This
/// bounds the work for a quiet partition, which has only a few records in each segment.
const SEGMENT_COST_BYTES: usize = 16 << 10;
/// A read may always visit this many segments.
const SEGMENTS_MIN: usize = 16;

/// The maximum number of offset windows that one read tries when gaps leave it with too few records.
const ROUNDS_MAX: usize = 1000;
/// A read ends when it has left out this many bytes of aborted transactions.
const ABORTED_BYTES_MAX: Threshold = Threshold::new(1 << 20, "short_steps", 256);

/// A batch as its producer wrote it or as compaction left it, with its place in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBatch {
    /// The base offset of the batch. Its record may have been removed.
    pub first_offset: u64,
    /// The term and the index of the entry that appended the batch. A relocation keeps both.
    pub term: u64,
    pub index: u64,
    /// Milliseconds since 1970.
    pub append_time_ms: u64,
    pub batch: Batch,
}

impl StoredBatch {
    pub(crate) fn from_frame(frame: &Frame) -> StoredBatch {
        let FrameHeader { placement, id, time_ms, .. } = frame.header;
        let Append { batch, .. } = Append::decode(&frame.payload).expect("the frame was checked when it was read");
        StoredBatch {
            first_offset: placement.next_offset().saturating_sub(batch.span().into()),
            term: id.term,
            index: id.index,
            append_time_ms: time_ms,
            batch,
        }
    }

    /// Copies the batch, so that it no longer keeps a shared read buffer alive.
    fn copied(self) -> StoredBatch {
        let batch = Batch::parse(Bytes::copy_from_slice(self.batch.bytes())).expect("the bytes are those of a batch");
        StoredBatch { batch, ..self }
    }

    /// The offset after the last record.
    pub fn next_offset(&self) -> u64 {
        self.first_offset + u64::from(self.batch.span())
    }

    /// How many offsets of the batch come before `offset`.
    pub fn before(&self, offset: u64) -> u32 {
        offset.min(self.next_offset()).saturating_sub(self.first_offset) as u32
    }
}

/// The result of [`Reader::read`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchPage {
    /// The batches, each with at least one record. Empty if the read found only gaps and aborted transactions.
    pub list: Vec<StoredBatch>,
    /// Where the next read continues.
    pub next_offset: u64,
}

impl Reader {
    /// The whole batches with the first `records_max` records of `offsets`, but about `bytes_max` bytes at most. Steps
    /// over gaps and aborted transactions. The first batch is returned even if it is larger.
    ///
    /// # Errors
    /// The same as for [`Reader::batches`].
    pub fn read(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<BatchPage, ReadError> {
        let mut found = BatchPage { list: Vec::new(), next_offset: offsets.start };
        let mut records_left = records_max.max(1) as u64;
        let mut bytes_left = bytes_max;
        let mut aborted_bytes = 0;
        // Without gaps, the first window has exactly the wanted records.
        let mut window = records_left;

        for _ in 0..ROUNDS_MAX {
            let end = offsets.end.min(found.next_offset.saturating_add(window));
            let batches = self.batches(location.clone(), found.next_offset, end, bytes_left)?;
            found.list.reserve(batches.len());
            let has_aborted = batches.iter().any(|stored| location.is_aborted(&stored.batch, stored.first_offset));
            for stored in batches {
                // `offsets` can end in the gap before a batch, which may belong to an open transaction.
                if stored.first_offset >= offsets.end {
                    found.next_offset = offsets.end;
                    return Ok(found);
                }

                let bytes = stored.batch.bytes().len();
                if records_left == 0 || (bytes > bytes_left && !found.list.is_empty()) {
                    return Ok(found);
                }

                let records = u64::from(stored.batch.count()).min(stored.next_offset() - found.next_offset);
                found.next_offset = stored.next_offset();
                if location.is_aborted(&stored.batch, stored.first_offset) {
                    aborted_bytes += bytes;
                } else if records > 0 {
                    records_left = records_left.saturating_sub(records);
                    bytes_left = bytes_left.saturating_sub(bytes);
                    // A batch must not keep the memory of aborted neighbours while a slow client receives it.
                    found.list.push(if has_aborted { stored.copied() } else { stored });
                }
            }

            let is_full = records_left == 0 || bytes_left == 0 || found.next_offset < end;
            let has_enough = (is_full && !found.list.is_empty()) || aborted_bytes >= ABORTED_BYTES_MAX.get();
            if found.next_offset >= offsets.end || has_enough {
                break;
            }
            window = window.saturating_mul(8);
        }
        Ok(found)
    }

    /// The batches with the records `from_offset..end_offset`, which the partition must have had: at least one unless
    /// the range is empty, and about `bytes_max` bytes at most. They keep at most a few times their size in memory.
    /// A batch without records stands for the end of a gap.
    ///
    /// # Errors
    /// [`ReadError::Trimmed`] or [`ReadError::Purged`] if the segment of a record is gone. Other errors name the file
    /// and the position.
    pub fn batches(
        &self,
        location: impl Into<PartitionLocation>,
        from_offset: u64,
        end_offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let location = location.into();
        let segments_max = (bytes_max / SEGMENT_COST_BYTES).max(SEGMENTS_MIN);
        let mut frames = self.record_frames(&location, from_offset..end_offset, bytes_max, segments_max)?;

        // A frame keeps the whole chunk that was read for it. A copy frees the chunk. The chunk of a relocated frame
        // can be a whole extent, whatever `bytes_max` is.
        let bytes: usize = frames.iter().map(|frame| frame.payload.len()).sum();
        let chunk_bytes = bytes_max.clamp(ChunkReader::BYTES_MIN, ChunkReader::BYTES_MAX.get());
        if location.relocated(from_offset).is_some() || bytes < chunk_bytes / 2 {
            for frame in &mut frames {
                frame.payload = Bytes::copy_from_slice(&frame.payload);
            }
        }

        Ok(frames.iter().map(StoredBatch::from_frame).collect())
    }

    /// The frames of [`Reader::batches`], from at most `segments_max` segments or extents.
    pub(crate) fn record_frames(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
        bytes_max: usize,
        segments_max: usize,
    ) -> Result<Vec<Frame>, ReadError> {
        let partition = location.partition;
        let mut out = Vec::new();
        let mut bytes = 0;
        let mut offset = offsets.start;
        let mut segment_end = None;

        for _ in 0..segments_max {
            let remaining = offset..offsets.end;
            if remaining.is_empty() {
                break;
            }
            let mut source = match location.relocated(offset) {
                Some(extents) => {
                    let frames = self.read_relocated(partition, extents, remaining, bytes_max - bytes)?;
                    FrameSource::Relocated(frames.into_iter())
                }
                None => self.seek(partition, remaining, segment_end, bytes_max - bytes)?,
            };

            while let Some(frame) = source.next(self, offset)? {
                let length = frame.payload.len();
                bytes += length;
                if !out.is_empty() && bytes > bytes_max {
                    return Ok(out);
                }

                offset = frame.header.placement.next_offset();
                out.push(frame);
                // The next batch is probably as large as this one, and would be read for nothing.
                if bytes + length > bytes_max || offset >= offsets.end {
                    return Ok(out);
                }
            }

            if let FrameSource::InPlace { rest, .. } = source {
                segment_end = Some(rest.segment.next_index());
            }
        }
        Ok(out)
    }

    /// Finds the segment in which the first of `offsets` was appended, and reads the frame with this record.
    fn seek(
        &self,
        partition: PartitionId,
        offsets: Range<u64>,
        near_index: Option<u64>,
        bytes_max: usize,
    ) -> Result<FrameSource, ReadError> {
        self.find(partition, offsets.start, near_index, |segment, row| {
            let mut frames = PartitionFrames {
                segment: segment.clone(),
                chunk: ChunkReader::default(),
                partition,
                end_offset: offsets.end,
                bytes_left: bytes_max,
                run: row..row,
            };
            let Some(first) = frames.next(self, offsets.start)? else { return Ok(None) };
            Ok(Some(FrameSource::InPlace { first: Some(first), rest: frames }))
        })
    }

    /// The first of the partition's `offsets` whose record was appended at or after `time_ms` (milliseconds since
    /// 1970), or the end of `offsets`. Append times never decrease.
    ///
    /// # Errors
    /// The same as for [`Reader::batches`].
    pub fn offset_at(
        &self,
        location: impl Into<PartitionLocation>,
        offsets: Range<u64>,
        time_ms: u64,
    ) -> Result<u64, ReadError> {
        self.skip_while(&location.into(), offsets, |header| header.time_ms < time_ms)
    }

    /// A binary search for the first of `offsets` whose frame does not satisfy `is_before`.
    pub(crate) fn skip_while(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
        is_before: impl Fn(&FrameHeader) -> bool,
    ) -> Result<u64, ReadError> {
        let mut low = offsets.start;
        let mut high = offsets.end;
        // The first offset is the most common result.
        let mut offset = offsets.start;
        while low < high {
            let header = self.header_of(location, offset)?;
            if is_before(&header) {
                low = header.placement.next_offset();
            } else {
                high = header.placement.first_offset;
            }
            offset = low.midpoint(high);
        }
        Ok(low.min(offsets.end))
    }

    /// The header of the frame with a record, wherever it is now.
    pub(crate) fn header_of(&self, location: &PartitionLocation, offset: u64) -> Result<FrameHeader, ReadError> {
        match location.relocated(offset) {
            Some(extents) => {
                let frames = self.read_relocated(location.partition, extents, offset..offset + 1, 0)?;
                Ok(frames[0].header)
            }
            None => Ok(self.find_original_frame(location.partition, offset)?.header),
        }
    }

    /// Finds the frame that appended a record.
    pub(crate) fn find_original_frame(&self, partition: PartitionId, offset: u64) -> Result<FrameLocation, ReadError> {
        self.find(partition, offset, None, |segment, row| {
            let header =
                ChunkReader::read_header(segment, row)?.filter(|header| header.placement.holds(partition, offset));
            Ok(header.map(|header| FrameLocation { header, segment: segment.clone(), row }))
        })
    }

    /// Looks up the segment and index row of a record, and passes them to `read`. If `read` returns `None` because the
    /// row leads to the wrong frame, rebuilds the index and tries once more. The search starts at the segment with the
    /// entry `near_index`, if given.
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
            let begun = try_partition_point(0..all, guess, begins_before)?;
            let first_index = table.segments[..begun].last().ok_or_else(trimmed)?.first_index;
            let segment = self.segments.find(|segment| segment.first_index <= first_index)?.ok_or_else(trimmed)?;

            let by_rows = || match row_of(&segment, partition, offset) {
                Some(row) => read(&segment, row),
                None => Ok(None),
            };
            if let Some(found) = by_rows()? {
                return Ok(found);
            }

            let damage = self.segments.correct_rows(&segment)?;
            if let Some(found) = by_rows()? {
                return Ok(found);
            }
            match damage {
                Some(damage) => Err(ReadError::Damaged(damage)),
                None => Err(missing_record_error(&segment)),
            }
        })
    }
}

/// The last row of the partition that starts at or before `offset`. The binary search steps over the rows of other
/// partitions, and begins at the end, where tails read.
fn row_of(segment: &Segment, partition: PartitionId, offset: u64) -> Option<u32> {
    let mut low = 0;
    let mut high = segment.entry_count();
    let mut found = None;
    let mut middle = high.checked_sub(1)?;
    while low < high {
        let own = (low..=middle).rfind(|at| segment.index.partition(*at) == partition);
        match own.map(|at| (at, segment.index.get(at))) {
            Some((at, row)) if row.first_offset == offset => return Some(at),
            Some((at, row)) if row.first_offset > offset => high = at,
            Some((at, _)) => {
                found = Some(at);
                low = middle + 1;
            }
            None => low = middle + 1,
        }
        middle = low.midpoint(high);
    }
    found
}

/// The header of a frame, and where the frame is.
pub(crate) struct FrameLocation {
    pub header: FrameHeader,
    pub segment: Arc<Segment>,
    pub row: u32,
}

/// The frames that a read takes from one segment or one extent.
enum FrameSource {
    InPlace { first: Option<Frame>, rest: PartitionFrames },
    Relocated(std::vec::IntoIter<Frame>),
}

impl FrameSource {
    /// The next frame, which has the record at `offset`. `None` if the read must look for the record elsewhere.
    fn next(&mut self, reader: &Reader, offset: u64) -> Result<Option<Frame>, ReadError> {
        match self {
            FrameSource::InPlace { first, .. } if first.is_some() => Ok(first.take()),
            FrameSource::InPlace { rest, .. } => rest.next(reader, offset),
            FrameSource::Relocated(frames) => Ok(frames.next()),
        }
    }
}

/// Reads the frames of one partition in one segment, and no bytes of other entries.
struct PartitionFrames {
    segment: Arc<Segment>,
    chunk: ChunkReader,
    partition: PartitionId,
    end_offset: u64,
    /// About how many more bytes the caller wants.
    bytes_left: usize,
    /// The next run of adjacent index rows of the partition, whose frames can be fetched with one disk read.
    run: Range<u32>,
}

impl PartitionFrames {
    /// The next frame according to the rows, if it has the record at `offset`.
    fn next(&mut self, reader: &Reader, offset: u64) -> Result<Option<Frame>, ReadError> {
        if self.run.is_empty() {
            self.run = self.next_run().unwrap_or_default();
        }

        let Some(row) = self.run.next() else { return Ok(None) };
        let index = self.segment.first_index + u64::from(row);
        let end = self.segment.first_index + u64::from(self.run.end);
        let frame = self.chunk.read_frame(&reader.segments, &self.segment, index, end, self.bytes_left)?;
        self.bytes_left = self.bytes_left.saturating_sub(frame.payload.len());
        Ok(has_record(&frame, self.partition, offset).then_some(frame))
    }

    fn next_run(&self) -> Option<Range<u32>> {
        let index = &self.segment.index;
        let mut rows = self.run.end..self.segment.entry_count();
        let start = rows.find(|at| index.partition(*at) == self.partition)?;
        let last_row = rows.end - 1;
        let own = rows.take_while(|at| index.partition(*at) == self.partition);
        let further = own.take_while(|at| {
            // A frame ends where the next row begins. A part of a frame would be read for nothing.
            let bytes = index.get(last_row.min(at + 1)).position.saturating_sub(index.get(start).position);
            bytes <= self.bytes_left as u64 && index.get(*at).first_offset < self.end_offset
        });
        Some(start..start + 1 + further.count() as u32)
    }
}
