//! Remembers the last batches of each producer, so that the fold appends a batch only once, even if it arrives twice.

use crate::state::partition::{PartitionId, Placement};
use crate::state::refusal::Refusal;
use seedlog_records::{IN_FLIGHT_MAX, ProducerSequence};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The budget for all producers. The next two sizes are upper bounds for a checkpoint, and close to those in memory.
const BYTES_MAX: usize = 3_000_000;
const PRODUCER_BYTES: usize = 32;
const ROW_BYTES: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Producers {
    /// For each producer id, the index of its last appended entry, or of its registration.
    last_index: BTreeMap<u64, u64>,
    rows: BTreeMap<(u64, PartitionId), Row>,
}

/// A producer in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Row {
    epoch: u16,
    next_sequence: u32,
    /// Count and first offset of the last batches of this epoch, the newest first. The count of an unused place is 0.
    batches: [(u32, u64); IN_FLIGHT_MAX],
}

impl Producers {
    pub fn len(&self) -> usize {
        self.last_index.len()
    }

    pub fn is_empty(&self) -> bool {
        self.last_index.is_empty()
    }

    /// The epoch and the next sequence of a producer in a partition. `None` if the fold does not know the producer.
    pub fn position(&self, id: u64, partition: PartitionId) -> Option<ProducerSequence> {
        self.row(id, partition).map(|row| ProducerSequence { id, epoch: row.epoch, sequence: row.next_sequence })
    }

    /// A registered producer begins in each partition with epoch 0 and sequence 0.
    fn row(&self, id: u64, partition: PartitionId) -> Option<Row> {
        self.rows.get(&(id, partition)).copied().or_else(|| self.last_index.contains_key(&id).then(Row::default))
    }

    pub(crate) fn register(&mut self, id: u64, index: u64) -> Result<(), Refusal> {
        if self.last_index.contains_key(&id) {
            return Err(Refusal::ProducerExists);
        }
        self.last_index.insert(id, index);
        self.keep_budget();
        Ok(())
    }

    /// The first offset of the batch if the partition has it already, and `None` if the batch is the next one.
    pub(crate) fn check(
        &self,
        producer: ProducerSequence,
        partition: PartitionId,
        count: u32,
    ) -> Result<Option<u64>, Refusal> {
        let ProducerSequence { id, epoch, sequence } = producer;
        let row = self.row(id, partition).ok_or(Refusal::ProducerForgotten { id })?;
        if epoch < row.epoch {
            return Err(Refusal::EpochTooOld { epoch: epoch.into(), current: row.epoch.into() });
        }
        let row = if epoch > row.epoch { Row::default() } else { row };
        let behind = producer.records_until(row.next_sequence);
        if behind == 0 {
            return Ok(None);
        }
        let mut records = 0;
        for (known_count, first_offset) in row.batches.into_iter().filter(|(count, _)| *count > 0) {
            records += u64::from(known_count);
            if (records, known_count) == (behind.into(), count) {
                return Ok(Some(first_offset));
            }
        }
        // Sequences wrap, so half of them count as earlier ones.
        let is_earlier = records > 0 && behind <= ProducerSequence::SEQUENCE_MAX / 2;
        let (sequence, expected) = (sequence.into(), row.next_sequence.into());
        Err(if is_earlier {
            Refusal::SequenceTooOld { sequence, expected }
        } else {
            Refusal::SequenceGap { sequence, expected }
        })
    }

    /// Notes the batch that the entry `index` has appended.
    pub(crate) fn note(&mut self, producer: ProducerSequence, placement: Placement, index: u64) {
        let row = self.rows.entry((producer.id, placement.partition)).or_default();
        if row.epoch != producer.epoch {
            *row = Row { epoch: producer.epoch, ..Row::default() };
        }
        row.next_sequence = producer.after(placement.count).sequence;
        row.batches.rotate_right(1);
        row.batches[0] = (placement.count, placement.first_offset);
        self.last_index.insert(producer.id, index);
        self.keep_budget();
    }

    pub(crate) fn keep_partitions(&mut self, exists: impl Fn(PartitionId) -> bool) {
        self.rows.retain(|(_, partition), _| exists(*partition));
    }

    fn exceeds(&self, bytes_max: usize) -> bool {
        self.len() * PRODUCER_BYTES + self.rows.len() * ROW_BYTES > bytes_max
            || self.len() > seedlog_runtime::scaled(bytes_max / PRODUCER_BYTES)
    }

    /// Forgets whole producers, the longest idle first. It frees a sixteenth of the budget, so that it seldom sorts.
    fn keep_budget(&mut self) {
        if !self.exceeds(BYTES_MAX) {
            return;
        }
        let mut by_index: Vec<(u64, u64)> = self.last_index.iter().map(|(id, index)| (*index, *id)).collect();
        by_index.sort_unstable();
        for (_, id) in by_index {
            if !self.exceeds(BYTES_MAX - BYTES_MAX / 16) {
                break;
            }
            self.last_index.remove(&id);
            self.rows.extract_if((id, 0)..=(id, PartitionId::MAX), |_, _| true).for_each(drop);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(id: u64, sequence: u32) -> ProducerSequence {
        ProducerSequence { id, epoch: 0, sequence }
    }

    #[test]
    fn sequences_wrap_and_a_batch_across_the_wrap_is_appended_once() {
        let (mut producers, last) = (Producers::default(), ProducerSequence::SEQUENCE_MAX);
        producers.note(at(1, last - 1), Placement { partition: 0, first_offset: 70, count: 5 }, 1);
        assert_eq!(producers.check(at(1, 3), 0, 1), Ok(None));
        assert_eq!(producers.check(at(1, last - 1), 0, 5), Ok(Some(70)));
        assert!(matches!(producers.check(at(1, last - 9), 0, 5), Err(Refusal::SequenceTooOld { expected: 3, .. })));
        assert!(matches!(producers.check(at(1, 4), 0, 5), Err(Refusal::SequenceGap { expected: 3, .. })));
    }

    #[test]
    fn above_the_budget_the_longest_idle_producer_is_forgotten_in_all_its_partitions() {
        let (mut producers, mut index) = (Producers::default(), 0);
        for id in [1, 2, 1, 3] {
            for partition in 0..10_000 {
                index += 1;
                producers.note(at(id, 0), Placement { partition, first_offset: 1 << 61, count: 1 }, index);
            }
        }
        assert_eq!([1, 2, 3].map(|id| producers.position(id, 9_999).is_some()), [true, false, true]);
        assert_eq!(producers.check(at(2, 0), 0, 1), Err(Refusal::ProducerForgotten { id: 2 }));
        assert!(crate::state::codec::encode(&producers).len() <= BYTES_MAX);
    }
}
