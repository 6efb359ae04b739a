//! [`ProducerSequence`] holds the header fields of an idempotent producer, by which the log recognizes a retried batch.

use crate::BadBatch;

/// A log remembers this many batches of a producer in each partition. So a producer has at most this many in flight.
pub const IN_FLIGHT_MAX: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ProducerSequence {
    /// The id that the cluster registered, below 2^63.
    pub id: u64,
    /// The producer's epoch in this partition. A higher epoch restarts at sequence 0, and fences all lower ones.
    pub epoch: u16,
    /// The number of the batch's first record among those of this producer, partition and epoch.
    pub sequence: u32,
}

impl ProducerSequence {
    pub const EPOCH_MAX: u16 = i16::MAX as u16;
    /// The largest sequence number, after which the sequence wraps to 0.
    pub const SEQUENCE_MAX: u32 = i32::MAX as u32;

    /// # Errors
    /// If a value does not fit into the header of a batch.
    pub fn new(id: u64, epoch: u64, sequence: u64) -> Result<ProducerSequence, BadBatch> {
        let check =
            |field, found, max| if found > max { Err(BadBatch::Producer { field, found, max }) } else { Ok(found) };
        Ok(ProducerSequence {
            id: check("producer id", id, i64::MAX as u64)?,
            epoch: check("producer epoch", epoch, Self::EPOCH_MAX.into())? as u16,
            sequence: check("sequence", sequence, Self::SEQUENCE_MAX.into())? as u32,
        })
    }

    /// The position after `count` more records.
    #[must_use]
    pub fn after(self, count: u32) -> ProducerSequence {
        ProducerSequence { sequence: self.sequence.wrapping_add(count) & Self::SEQUENCE_MAX, ..self }
    }

    /// The number of records from this position to the sequence `later`.
    pub fn records_until(self, later: u32) -> u32 {
        later.wrapping_sub(self.sequence) & Self::SEQUENCE_MAX
    }
}
