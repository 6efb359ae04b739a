//! Decodes batches for the node's own checks and searches, and for the clients that read single records.

use crate::limits::READ_RECORDS_MAX;
use crate::service::Service;
use bytes::Bytes;
use seedlog_api::DECOMPRESSED_BYTES_MAX;
use seedlog_api::v1::{Record, StoredBatch};
use seedlog_records::{BadBatch, Batch, Compression, Records};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::{Mutex, blocking};
use seedlog_state::topics::PartitionId;
use std::collections::VecDeque;

/// Decoded fields share the buffer of a batch up to this size. From a larger batch they are copied, unless they make up
/// at least half of it, so that a small record does not keep a large buffer alive.
const SHARED_BYTES_MAX: Threshold = Threshold::new(64 << 10, "small_caches", 256);
/// The cache is searched linearly, so it must stay short.
const CACHED_BATCHES_MAX: Threshold = Threshold::new(256, "small_caches", 4);

/// Runs `read`, which goes through the records of `batch`. Even a small compressed batch can take milliseconds, so
/// it is read on a blocking thread, where it cannot delay Raft.
pub async fn inspect_batch<T: Send + 'static, E: From<BadBatch> + Send + 'static>(
    service: &Service,
    batch: Batch,
    read: impl FnOnce(Batch) -> Result<T, E> + Send + 'static,
) -> Result<T, E> {
    if batch.compression()? == Compression::None {
        return read(batch);
    }

    let permit = service.decompression_permits().acquire_owned().await;
    let read_with_permit = move || {
        let _permit = permit;
        read(batch)
    };
    blocking(read_with_permit).await
}

/// Decodes batches into records. Recently decompressed batches are cached for clients that read record by record.
#[derive(Default)]
pub(crate) struct RecordDecoder {
    /// The newest first.
    cache: Mutex<VecDeque<(CacheKey, Records)>>,
}

/// Identifies a batch. Partition ids are never reused, but the offset alone is not enough: compaction can replace a
/// batch by one with the same base offset and fewer records.
#[derive(PartialEq, Eq)]
struct CacheKey {
    partition: PartitionId,
    first_offset: u64,
    record_count: u32,
    checksum: u32,
}

impl RecordDecoder {
    /// Decodes up to `records_max` records and `bytes_max` bytes, and returns them with their encoded size. The first
    /// record is returned even if it exceeds the limits.
    pub fn records(
        &self,
        partition: PartitionId,
        batches: &[StoredBatch],
        records_max: usize,
        bytes_max: usize,
    ) -> Result<(Vec<Record>, usize), BadBatch> {
        let mut out = Vec::new();
        let mut bytes = 0;
        let mut elements = 0;
        for stored in batches {
            let records = self.decompressed(partition, stored)?;
            let batch_bytes = records.bytes();
            let may_share = |part: &[u8]| batch_bytes.len() <= SHARED_BYTES_MAX.get().max(2 * part.len());
            for record in records.iter_from(stored.skip) {
                let record = record?;
                if !out.is_empty() && bytes + record.bytes > bytes_max {
                    return Ok((out, bytes));
                }
                bytes += record.bytes;
                let record = stored.record(record, |part| {
                    if may_share(part) { batch_bytes.slice_ref(part) } else { Bytes::copy_from_slice(part) }
                });
                elements += 1 + record.headers.len();
                out.push(record);
                if out.len() >= records_max || elements >= READ_RECORDS_MAX {
                    return Ok((out, bytes));
                }
            }
        }
        Ok((out, bytes))
    }

    fn decompressed(&self, partition: PartitionId, stored: &StoredBatch) -> Result<Records, BadBatch> {
        let batch = Batch::parse(stored.batch.clone())?;
        if batch.compression()? == Compression::None {
            return batch.records(DECOMPRESSED_BYTES_MAX);
        }
        let key = CacheKey {
            partition,
            first_offset: stored.first_offset,
            record_count: batch.count(),
            checksum: batch.checksum(),
        };
        let cache = || self.cache.lock();
        if let Some((_, records)) = cache().iter().find(|(cached, _)| *cached == key) {
            return Ok(records.clone());
        }
        let records = batch.records(DECOMPRESSED_BYTES_MAX)?;
        let mut cache = cache();
        let mut bytes = 0;
        cache.push_front((key, records.clone()));
        cache.truncate(CACHED_BATCHES_MAX.get());
        cache.retain(|(_, records)| {
            bytes += records.bytes().len();
            bytes <= Budget::current().recent_bytes()
        });
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_does_not_return_records_that_compaction_has_removed() {
        let records = vec![Record { value: vec![b'x'; 1000].into(), ..Record::default() }; 2];
        let whole = seedlog_api::encode(&records, 0, Compression::Lz4).unwrap();
        let compacted = whole.filter(DECOMPRESSED_BYTES_MAX, |record| record.offset_delta == 1).unwrap();

        let decoder = RecordDecoder::default();
        for (batch, first_offset) in [(whole, 0), (compacted, 1)] {
            let stored = [StoredBatch { batch: batch.bytes().clone(), ..StoredBatch::default() }];
            let (read, _) = decoder.records(1, &stored, 1, usize::MAX).unwrap();
            assert_eq!(read[0].offset, first_offset);
        }
    }

    #[test]
    fn a_record_keeps_its_batch_in_memory_only_if_the_batch_is_small_or_mostly_this_record() {
        for (lengths, is_shared) in [([10, 60_000], true), ([10, 70_000], false), ([70_000, 10], true)] {
            let records = lengths.map(|bytes| Record { value: vec![b'x'; bytes].into(), ..Record::default() });
            let batch = seedlog_api::encode(&records, 0, Compression::None).unwrap().bytes().clone();
            let stored = [StoredBatch { batch, ..StoredBatch::default() }];
            let (read, _) = RecordDecoder::default().records(1, &stored, 1, usize::MAX).unwrap();
            assert_eq!(read[0].value, records[0].value);
            assert_eq!(stored[0].batch.as_ptr_range().contains(&read[0].value.as_ptr()), is_shared, "{lengths:?}");
        }
    }
}
