//! [`StoredBatch`]: what a read returns for each entry of a partition.

use crate::segment::format::{Frame, FrameHeader};
use seedlog_records::Batch;
use seedlog_state::entry::Append;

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
    /// `None` if the payload is not an append.
    pub(crate) fn decode(frame: &Frame) -> Option<StoredBatch> {
        let FrameHeader { placement, id, time_ms, .. } = frame.header;
        let Append { batch, .. } = Append::decode(&frame.payload).ok()?;
        Some(StoredBatch {
            first_offset: placement.next_offset().saturating_sub(batch.span().into()),
            term: id.term,
            index: id.index,
            append_time_ms: time_ms,
            batch,
        })
    }

    pub(crate) fn from_frame(frame: &Frame) -> StoredBatch {
        StoredBatch::decode(frame).expect("the frame was checked when it was read")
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
