//! Writes and reads plain values, for tests and for the checks of the simulation. A node does not use this module.

use crate::{ReadError, Reader, StoredBatch};
use bytes::Bytes;
use seedlog_state::cleaner::PartitionLocation;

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
    /// At most `count_max` values of `from..end`.
    ///
    /// # Errors
    /// The same as for [`Reader::batches`].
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
