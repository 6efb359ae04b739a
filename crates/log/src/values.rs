//! Simple reads of one partition, for tests and for the checks of the simulation. A node does not use this module.

use crate::{BatchPage, ReadBounds, ReadError, ReadRequest, Reader, StoredBatch};
use bytes::Bytes;
use seedlog_state::cleaner::PartitionLocation;
use std::ops::Range;

/// The value of a record, with its place in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredValue {
    pub offset: u64,
    pub term: u64,
    pub append_time_ms: u64,
    pub bytes: Bytes,
}

/// The values of the batches from the offset `from` on. Records that do not decode are missing.
pub fn values(batches: &[StoredBatch], from: u64) -> Vec<StoredValue> {
    let mut values = Vec::new();
    for stored @ &StoredBatch { first_offset, term, append_time_ms, .. } in batches {
        let Ok(records) = stored.batch.records(crate::segment::format::PAYLOAD_BYTES_MAX) else { continue };
        for record in records.iter_from(stored.before(from)).flatten() {
            let bytes = records.bytes().slice_ref(record.value.unwrap_or_default());
            values.push(StoredValue {
                offset: first_offset + u64::from(record.offset_delta),
                term,
                append_time_ms,
                bytes,
            });
        }
    }
    values
}

impl Reader {
    /// [`Reader::read_partitions`] for one partition of a durable log, without a deadline.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn read(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<BatchPage, ReadError> {
        let request = ReadRequest { location: location.clone(), offsets, records_max, bytes_max };
        self.read_partitions(&[request], ReadBounds { bytes_max, end_index: u64::MAX }, &mut || false).remove(0)
    }

    /// The batches with the offsets `from..end`, including aborted and empty ones: at least one unless the range is
    /// empty, and about `bytes_max` bytes at most.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn batches(
        &self,
        location: impl Into<PartitionLocation>,
        from: u64,
        end: u64,
        bytes_max: usize,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let frames = self.record_frames(&location.into(), from..end, bytes_max, usize::MAX)?;
        Ok(frames.iter().map(StoredBatch::from_frame).collect())
    }

    /// At most `count_max` values of `from..end`.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn values(
        &self,
        location: impl Into<PartitionLocation>,
        from: u64,
        end: u64,
        count_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<StoredValue>, ReadError> {
        let end = end.min(from.saturating_add(count_max as u64));
        Ok(values(&self.batches(location, from, end, bytes_max)?, from)
            .into_iter()
            .filter(|value| value.offset < end)
            .collect())
    }
}
