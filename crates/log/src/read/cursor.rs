//! The progress of a read in one partition, and its limits.

use super::{BatchPage, ReadRequest};
use crate::error::ReadError;
use crate::segment::format::Frame;
use crate::stored_batch::StoredBatch;
use seedlog_runtime::buggify::Threshold;
use seedlog_state::cleaner::PartitionLocation;
use std::ops::Range;

/// The read of a partition ends when it has left out this many bytes of aborted and empty batches.
const SKIPPED_BYTES_MAX: Threshold = Threshold::new(1 << 20, "short_steps", 256);
/// After offsets without records, a cursor looks this many times as far ahead.
const GAP_LOOKAHEAD_FACTOR: u64 = 4;

/// The bytes that all cursors of a read may still take.
pub(super) struct ByteBudget {
    pub bytes_left: usize,
    /// No batch has been taken, so the next one may exceed the budget.
    pub is_unused: bool,
}

impl ByteBudget {
    pub fn new(bytes_max: usize) -> ByteBudget {
        ByteBudget { bytes_left: bytes_max, is_unused: true }
    }

    pub fn is_full(&self) -> bool {
        self.bytes_left == 0 && !self.is_unused
    }

    /// Returns whether the batch fits. If it does not, the budget is full.
    fn take(&mut self, bytes: usize) -> bool {
        let fits = bytes <= self.bytes_left || self.is_unused;
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.is_unused = false;
        fits
    }
}

/// Which frames a cursor keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FrameFilter {
    All,
    /// Those with records, except for the aborted ones that the location names.
    VisibleRecords,
}

enum CursorStatus {
    Reading,
    Finished,
    Failed(ReadError),
}

struct KeptFrame {
    frame: Frame,
    stored: StoredBatch,
}

pub(super) struct Cursor<'a> {
    request: &'a ReadRequest,
    filter: FrameFilter,
    status: CursorStatus,
    next_offset: u64,
    kept: Vec<KeptFrame>,
    records_left: u64,
    bytes_left: usize,
    /// How many of the offsets before `next_offset` had no record for the caller.
    skipped_offsets: u64,
    skipped_bytes: usize,
    /// An entry in the segment of the last turn, where the search for the next one begins.
    pub near_index: Option<u64>,
}

impl<'a> Cursor<'a> {
    pub fn new(request: &'a ReadRequest, filter: FrameFilter) -> Cursor<'a> {
        Cursor {
            request,
            filter,
            status: if request.offsets.is_empty() { CursorStatus::Finished } else { CursorStatus::Reading },
            next_offset: request.offsets.start,
            kept: Vec::new(),
            records_left: request.records_max.max(1) as u64,
            bytes_left: request.bytes_max,
            skipped_offsets: 0,
            skipped_bytes: 0,
            near_index: None,
        }
    }

    pub fn location(&self) -> &'a PartitionLocation {
        &self.request.location
    }

    pub fn next_offset(&self) -> u64 {
        self.next_offset
    }

    pub fn is_reading(&self) -> bool {
        matches!(self.status, CursorStatus::Reading)
    }

    /// Whether the cursor has advanced or failed.
    pub fn has_result(&self) -> bool {
        self.next_offset > self.request.offsets.start || matches!(self.status, CursorStatus::Failed(_))
    }

    pub fn finish(&mut self) {
        self.status = CursorStatus::Finished;
    }

    pub fn fail(&mut self, error: ReadError) {
        self.status = CursorStatus::Failed(error);
    }

    /// The offsets that probably have the records that the cursor still wants.
    pub fn wanted_offsets(&self) -> Range<u64> {
        let count = self.skipped_offsets.saturating_mul(GAP_LOOKAHEAD_FACTOR).saturating_add(self.records_left);
        self.next_offset..self.request.offsets.end.min(self.next_offset.saturating_add(count))
    }

    /// How many bytes are worth reading next, if the whole read has room for `room_bytes`. The number grows while the
    /// cursor skips batches, so that a small limit does not take a round for each of them.
    pub fn wanted_bytes(&self, room_bytes: usize) -> usize {
        self.bytes_left.min(room_bytes).max(self.skipped_bytes)
    }

    /// Whether a batch of this length is within the limit of the partition.
    pub fn has_room_for(&self, bytes: usize) -> bool {
        bytes <= self.bytes_left || self.kept.is_empty()
    }

    /// Takes frames as long as each has the next offset of the partition, and the limits allow it.
    pub fn offer(&mut self, frames: impl IntoIterator<Item = Frame>, budget: &mut ByteBudget) {
        for frame in frames {
            let is_next = frame.header.placement.holds(self.location().partition, self.next_offset);
            let Some(stored) = StoredBatch::decode(&frame).filter(|_| is_next) else { return };
            let wants_more = self.take(KeptFrame { frame, stored }, budget);
            if !wants_more || self.next_offset >= self.request.offsets.end {
                return self.finish();
            }
        }
    }

    /// Keeps, skips or refuses the next frame. Returns whether the limits allow a further one.
    fn take(&mut self, next: KeptFrame, budget: &mut ByteBudget) -> bool {
        let stored = &next.stored;
        let end_offset = self.request.offsets.end;
        let is_filtered = self.filter == FrameFilter::VisibleRecords;
        // The offsets can end in the gap before a batch, which may belong to an open transaction.
        if is_filtered && stored.first_offset >= end_offset {
            self.next_offset = end_offset;
            return false;
        }

        let bytes = stored.batch.bytes().len();
        let offsets = stored.next_offset() - self.next_offset;
        let records = offsets.min(stored.batch.count().into());
        if is_filtered && (records == 0 || self.location().is_aborted(&stored.batch, stored.first_offset)) {
            self.next_offset += offsets;
            self.skipped_offsets += offsets;
            self.skipped_bytes += bytes;
            return self.skipped_bytes < SKIPPED_BYTES_MAX.get();
        }
        if !self.has_room_for(bytes) || !budget.take(bytes) {
            return false;
        }

        self.next_offset += offsets;
        self.skipped_offsets += offsets - records;
        self.records_left = self.records_left.saturating_sub(records);
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.kept.push(next);
        // The next batch is probably as large as this one.
        self.records_left > 0 && self.has_room_for(bytes)
    }

    /// A failure after the first offset only ends the page. The next read then begins with it, and reports it.
    pub fn into_page(mut self) -> Result<BatchPage, ReadError> {
        let next_offset = self.next_offset;
        if next_offset > self.request.offsets.start {
            self.finish();
        }
        Ok(BatchPage { list: self.into_kept()?.map(|kept| kept.stored).collect(), next_offset })
    }

    pub fn into_frames(self) -> Result<Vec<Frame>, ReadError> {
        Ok(self.into_kept()?.map(|kept| kept.frame).collect())
    }

    fn into_kept(self) -> Result<impl Iterator<Item = KeptFrame>, ReadError> {
        match self.status {
            CursorStatus::Failed(error) => Err(error),
            CursorStatus::Reading | CursorStatus::Finished => Ok(self.kept.into_iter()),
        }
    }
}
