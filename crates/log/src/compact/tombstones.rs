//! Finds the tombstones among the dirty records of a partition, up to which an erasure compacts it.

use super::pass::{PassError, STEP_BYTES_MAX, STEP_ROUNDS_MAX};
use crate::reader::Reader;
use crate::segment::format::PAYLOAD_BYTES_MAX;
use crate::stored_batch::StoredBatch;
use seedlog_state::cleaner::PartitionLocation;
use std::ops::Range;

/// How far a search for tombstones has come.
#[derive(Debug, Clone, Copy)]
pub struct TombstoneScan {
    pub next_offset: u64,
    /// The end of the last batch with a tombstone.
    pub tombstone_end: Option<u64>,
}

impl Reader {
    /// Reads the first batches of `offsets`, at most about a mebibyte. Aborted transactions delete nothing.
    ///
    /// # Errors
    /// If a batch cannot be read or decoded.
    pub fn scan_tombstones(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
    ) -> Result<TombstoneScan, PassError> {
        let mut scan = TombstoneScan { next_offset: offsets.start, tombstone_end: None };
        for frame in self.record_frames(location, offsets, STEP_BYTES_MAX, STEP_ROUNDS_MAX.get())? {
            let stored = StoredBatch::from_frame(&frame);
            scan.next_offset = stored.next_offset();
            if location.is_aborted(&stored.batch, stored.first_offset) {
                continue;
            }

            let invalid = |error| PassError::Batch { offset: stored.first_offset, error };
            for record in stored.batch.records(PAYLOAD_BYTES_MAX).map_err(invalid)?.iter_from(0) {
                let record = record.map_err(invalid)?;
                if record.key.is_some() && record.value.is_none() {
                    scan.tombstone_end = Some(scan.next_offset);
                }
            }
        }
        Ok(scan)
    }
}
