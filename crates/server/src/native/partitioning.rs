//! Chooses the partition for a write that names none: by the hash of its keys, or round-robin if it has no keys.

use seedlog_api::{ApiError, partition_of_key};
use seedlog_records::Batch;
use seedlog_state::topics::TopicId;
use std::sync::atomic::{AtomicU32, Ordering};

/// The partition of the keys in `batch`. None if no record has a key. `bytes_max` limits the decompression.
///
/// # Errors
/// If two keys belong to different partitions: a request writes all its records to one partition.
pub fn of_keys(batch: &Batch, partitions: u32, bytes_max: usize) -> Result<Option<u32>, ApiError> {
    let mut first = None;
    for record in batch.records(bytes_max)?.iter_from(0) {
        let record = record?;
        let Some(partition) = record.key.map(|key| partition_of_key(key, partitions)) else { continue };
        let (index, chosen) = *first.get_or_insert((record.offset_delta, partition));
        if partition != chosen {
            let what = format!(
                "the key of record {index} belongs to partition {chosen}, and the key of record {} to partition \
                 {partition}; a request writes to one partition: send a request for each key, or name the partition",
                record.offset_delta
            );
            return Err(ApiError::Malformed { what });
        }
    }
    Ok(first.map(|(_, partition)| partition))
}

/// Round-robin counters for writes without a key, indexed by topic id modulo their number. With a single counter, a
/// client that alternates between two topics could reach only half of their partitions.
pub struct RoundRobin([AtomicU32; 1024]);

impl Default for RoundRobin {
    fn default() -> RoundRobin {
        RoundRobin([const { AtomicU32::new(0) }; _])
    }
}

impl RoundRobin {
    pub fn next(&self, topic: TopicId, partitions: u32) -> u32 {
        self.0[topic as usize % self.0.len()].fetch_add(1, Ordering::Relaxed) % partitions
    }
}
