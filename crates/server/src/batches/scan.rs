//! Iterates over the batches in a range of offsets. Lookups by timestamp use this to find a record.

use crate::limits::{READ_BYTES_MAX, READ_RECORDS_MAX};
use crate::read::{ReadLimits, Reader};
use seedlog_api::ApiError;
use seedlog_log::StoredBatch;
use seedlog_runtime::memory::Charge;
use std::collections::VecDeque;
use std::ops::Range;

/// Reads the batches of a range of offsets, and leaves out those that are deleted meanwhile.
pub(crate) struct BatchScan<'a> {
    pub reader: &'a Reader,
    offsets: Range<u64>,
    buffered: VecDeque<StoredBatch>,
    charge: Charge,
}

pub(crate) struct ScannedBatch {
    pub stored: StoredBatch,
    /// The number of the batch's offsets before the range.
    pub skipped: u32,
}

impl<'a> BatchScan<'a> {
    pub fn new(reader: &'a Reader, offsets: Range<u64>) -> BatchScan<'a> {
        let charge = reader.service.caller().account.charge(0);
        BatchScan { reader, offsets, buffered: VecDeque::new(), charge }
    }

    pub async fn next(&mut self) -> Result<Option<ScannedBatch>, ApiError> {
        while !self.offsets.is_empty() {
            if let Some(stored) = self.buffered.pop_front() {
                let skipped = stored.before(self.offsets.start);
                self.offsets.start = stored.next_offset();
                return Ok(Some(ScannedBatch { stored, skipped }));
            }
            self.refill().await?;
        }
        Ok(None)
    }

    /// Reads the next batches into the buffer, or advances past offsets that have no records any more.
    async fn refill(&mut self) -> Result<(), ApiError> {
        let from = self.offsets.start;
        let limits = ReadLimits { records_max: READ_RECORDS_MAX, bytes_max: READ_BYTES_MAX };
        self.charge.set(0);
        match self.reader.batches(from, limits, &mut self.charge, |length| length).await {
            Ok(read) if read.batches.is_empty() => self.offsets.start = read.next_offset,
            Ok(read) => self.buffered = read.batches.into(),
            Err(ApiError::OffsetOutOfRange { first, .. }) if first > from => self.offsets.start = first,
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
