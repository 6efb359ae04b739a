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
    by_id: BTreeMap<u64, Producer>,
    rows: BTreeMap<(u64, PartitionId), Row>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Producer {
    /// The index of the producer's last appended entry, or of its registration.
    last_index: u64,
    /// False if the fold learnt the id from a batch. The fold may then have forgotten earlier batches.
    is_registered: bool,
    /// The next partition id at the time when a topic with batches of the producer was first deleted. Later partitions
    /// may have the same name, and Kafka's clients continue their sequences there.
    recreated_from: Option<PartitionId>,
}

/// A producer in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Row {
    epoch: u16,
    next_sequence: u32,
    /// How many sequences before the next one were appended. Sequences wrap, so at most half of them count.
    records: u32,
    /// Count and first offset of the last batches of this epoch, the newest first. The count of an unused place is 0.
    batches: [(u32, u64); IN_FLIGHT_MAX],
}

impl Producers {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The epoch and the next sequence of a producer in a partition. `None` if the fold does not know the producer.
    pub fn position(&self, id: u64, partition: PartitionId) -> Option<ProducerSequence> {
        self.row(id, partition).map(|row| ProducerSequence { id, epoch: row.epoch, sequence: row.next_sequence })
    }

    /// A registered producer begins in each partition with epoch 0 and sequence 0.
    fn row(&self, id: u64, partition: PartitionId) -> Option<Row> {
        self.rows.get(&(id, partition)).copied().or_else(|| self.by_id.get(&id)?.is_registered.then(Row::default))
    }

    /// Whether the fold cannot know with which sequence a Kafka client continues in the partition.
    pub fn is_untracked(&self, id: u64, partition: PartitionId) -> bool {
        let starts_at_0 = |it: &Producer| it.is_registered && it.recreated_from.is_none_or(|from| partition < from);
        !self.rows.contains_key(&(id, partition)) && !self.by_id.get(&id).is_some_and(starts_at_0)
    }

    pub(crate) fn register(&mut self, id: u64, index: u64) -> Result<(), Refusal> {
        if self.by_id.contains_key(&id) {
            return Err(Refusal::ProducerExists);
        }
        self.by_id.insert(id, Producer { last_index: index, is_registered: true, recreated_from: None });
        self.keep_budget();
        Ok(())
    }

    /// The first offset of the batch if the partition has it already, and `None` if the batch is the next one.
    pub fn check(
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
        let (sequence, expected) = (sequence.into(), row.next_sequence.into());
        Err(if behind <= row.records {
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
        row.records = row.records.saturating_add(placement.count).min(ProducerSequence::SEQUENCE_MAX / 2);
        row.batches.rotate_right(1);
        row.batches[0] = (placement.count, placement.first_offset);
        self.by_id.entry(producer.id).or_default().last_index = index;
        self.keep_budget();
    }

    /// Forgets the deleted partitions. `next_id` is the id of the next new partition.
    pub(crate) fn keep_partitions(&mut self, exists: impl Fn(PartitionId) -> bool, next_id: PartitionId) {
        for ((id, _), _) in self.rows.extract_if(.., |(_, partition), _| !exists(*partition)) {
            self.by_id.entry(id).or_default().recreated_from.get_or_insert(next_id);
        }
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
        let mut by_index: Vec<(u64, u64)> = self.by_id.iter().map(|(id, it)| (it.last_index, *id)).collect();
        by_index.sort_unstable();
        for (_, id) in by_index {
            if !self.exceeds(BYTES_MAX - BYTES_MAX / 16) {
                break;
            }
            self.by_id.remove(&id);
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
        producers.note(at(1, last - 9), Placement { partition: 0, first_offset: 62, count: 8 }, 0);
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
