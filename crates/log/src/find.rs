//! Reads the records of a partition by offset.
//!
//! The offset tables name the segment, and the index rows name the entry. A row is only a hint: the frame must have the
//! partition and the offset. If it does not, the reader rebuilds the rows. A hint never says that a record is missing.

use crate::chunk::Chunk;
use crate::error::{Damage, ReadError};
use crate::offset_table::OffsetTable;
use crate::reader::Reader;
use crate::segment::files::Segment;
use crate::segment::format::{Frame, FrameHeader, STORE_HEADER_BYTES};
use crate::state::batch::Append;
use crate::state::partition::PartitionId;
use seedlog_records::Batch;
use std::ops::Range;
use std::sync::Arc;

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

impl Reader {
    /// The batches with the records `from_offset..end_offset`, which the partition must have had: at least one unless
    /// the range is empty, and about `bytes_max` bytes at most.
    ///
    /// # Errors
    /// [`ReadError::Trimmed`] or [`ReadError::Purged`] if the segment of a record is gone. Other errors name the file and
    /// the position.
    pub fn batches(
        &self,
        partition: PartitionId,
        from_offset: u64,
        end_offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let (mut out, mut bytes, mut offset) = (Vec::new(), 0, from_offset);
        while offset < end_offset {
            let (mut frames, first) = self.find(partition, offset, |segment, row| {
                let (segment, chunk) = (segment.clone(), Chunk::default());
                let mut frames = Frames { segment, chunk, partition, end_offset, bytes_max, run: row..row };
                Ok(frames.next(self, offset)?.map(|first| (frames, first)))
            })?;
            let mut next = Some(first);
            while let Some(Frame { header: FrameHeader { placement, id, time_ms, .. }, payload }) = next {
                bytes += payload.len();
                if !out.is_empty() && bytes > bytes_max {
                    return Ok(out);
                }
                let Append { batch, .. } = Append::decode(&payload).map_err(|_| lacks_record(&frames.segment))?;
                out.push(StoredBatch {
                    first_offset: placement.first_offset,
                    term: id.term,
                    append_time_ms: time_ms,
                    batch,
                });
                offset = placement.next_offset();
                // The next batch is probably as large as this one, and would be read for nothing.
                if bytes + payload.len() > bytes_max || offset >= end_offset {
                    return Ok(out);
                }
                next = frames.next(self, offset)?;
            }
        }
        Ok(out)
    }

    /// The first of the partition's `offsets` whose record was appended at or after `time_ms` (milliseconds since 1970),
    /// or the end of `offsets`. Append times never decrease.
    ///
    /// # Errors
    /// Damage and I/O errors. They name the file and the position.
    pub fn offset_at(&self, partition: PartitionId, offsets: Range<u64>, time_ms: u64) -> Result<u64, ReadError> {
        self.skip_while(partition, offsets, |header| header.time_ms < time_ms)
    }

    /// An offset before which all records of the partition have smaller timestamps than `timestamp_ms`. It is the start
    /// of the segment that has the first other record. Only segments that began by the entry `index` count.
    ///
    /// # Errors
    /// If an offset table can neither be read nor computed.
    pub fn timestamp_point(&self, partition: PartitionId, index: u64, timestamp_ms: u64) -> Result<u64, ReadError> {
        self.segments.with_table(|table| {
            let is_before = |offsets: &OffsetTable| offsets.end(partition).timestamp_ms_max < timestamp_ms;
            match self.segments.count_while(table, table.begun_by(index), usize::MAX, is_before)? {
                0 => Ok(0),
                before => Ok(self.segments.offset_table(table, before - 1)?.end(partition).next_offset),
            }
        })
    }

    /// A binary search for the first of `offsets` whose frame does not satisfy `is_before`. Purged records are before it.
    pub(crate) fn skip_while(
        &self,
        partition: PartitionId,
        offsets: Range<u64>,
        is_before: impl Fn(&FrameHeader) -> bool,
    ) -> Result<u64, ReadError> {
        // The first offset is the most common answer.
        let (mut low, mut high, mut offset) = (offsets.start, offsets.end, offsets.start);
        while low < high {
            let holds = |header: &FrameHeader| header.placement.holds(partition, offset);
            match self.find(partition, offset, |segment, row| Ok(Chunk::header(segment, row)?.filter(holds))) {
                Ok(header) if is_before(&header) => low = header.placement.next_offset(),
                Ok(header) => high = header.placement.first_offset,
                Err(ReadError::Trimmed { .. }) => low = offset + 1,
                Err(error) => return Err(error),
            }
            offset = low.midpoint(high);
        }
        Ok(low.min(offsets.end))
    }

    /// Passes the segment and the row of a record to `read`, which returns `None` if the frame is another one.
    fn find<T>(
        &self,
        partition: PartitionId,
        offset: u64,
        read: impl Fn(&Arc<Segment>, u32) -> Result<Option<T>, ReadError>,
    ) -> Result<T, ReadError> {
        self.segments.with_table(|table| {
            let trimmed = || ReadError::Trimmed { offset, first_offset: self.first_offset_kept(partition) };
            // Most reads are in the newest segment.
            let all = table.segments.len();
            let begun = self.segments.count_while(table, all, all - 1, |it| it.end(partition).next_offset <= offset)?;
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

fn lacks_record(segment: &Segment) -> ReadError {
    ReadError::Damaged(Damage {
        file: segment.store_path.clone(),
        position: STORE_HEADER_BYTES,
        what: "the segment lacks a record that belongs into it",
        first_index: segment.first_index,
        next_index: None,
    })
}

/// The last row of the partition that starts at or before `offset`. The binary search steps over the rows of other
/// partitions, and begins at the end, where tails read.
fn row_of(segment: &Segment, partition: PartitionId, offset: u64) -> Option<u32> {
    let (mut low, mut high, mut found) = (0, segment.written(), None);
    let mut middle = high.checked_sub(1)?;
    while low < high {
        match (low..=middle).map(|at| (at, segment.index.get(at))).rfind(|(_, row)| row.partition == partition) {
            Some((at, row)) if row.first_offset > offset => high = at,
            earlier => (low, found) = (middle + 1, earlier.map(|(at, _)| at).or(found)),
        }
        middle = low.midpoint(high);
    }
    found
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
        Ok(frame.header.placement.holds(self.partition, offset).then_some(frame))
    }

    fn next_run(&self) -> Option<Range<u32>> {
        let mut rows = (self.run.end..self.segment.written()).map(|at| (at, self.segment.index.get(at)));
        let (start, first) = rows.find(|(_, row)| row.partition == self.partition)?;
        let further = rows.take_while(|(_, row)| {
            let is_near = row.position.saturating_sub(first.position) < self.bytes_max as u64;
            is_near && row.partition == self.partition && row.first_offset < self.end_offset
        });
        Some(start..start + 1 + further.count() as u32)
    }
}
