//! The state of idempotent producers. For each producer and partition, it holds the next sequence number and the most
//! recent batches, so that a retried batch is recognized and not appended twice.

use crate::codec;
use crate::invariants::{BrokenInvariant, require};
use crate::refusal::Refusal;
use crate::topics::{PartitionId, Placement};
use imbl::OrdMap;
use seedlog_records::IN_FLIGHT_MAX;
pub use seedlog_records::ProducerSequence;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The bytes charged against the limit for a producer, and for each partition to which it writes. Both are upper bounds
/// for the size in a checkpoint.
pub const PRODUCER_BYTES: usize = 32;
pub const PRODUCER_ROW_BYTES: usize = 128;

/// A table of producers by id. A producer remains until a command removes it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Producers {
    #[serde(with = "codec::map")]
    by_id: OrdMap<u64, Arc<Producer>>,
    #[serde(skip)]
    sizes: ProducerSizes,
}

/// The sum of [`Producer::bytes`], both in total and grouped by the time of last activity.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct ProducerSizes {
    all: usize,
    by_last_active_ms: OrdMap<u64, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Producer {
    /// The counted time (the log's own clock: the sum of all time counts) at the producer's last appended batch, or at
    /// its registration.
    #[serde(rename = "active_ms")]
    last_active_ms: u64,
    /// False if the producer was created implicitly by a batch. It may then have sent earlier batches that have been
    /// forgotten.
    is_registered: bool,
    /// Set when a topic to which the producer has written is first deleted: the next unused partition id at that time.
    /// Partitions from this id on may belong to a recreated topic, in which Kafka clients continue their old sequences.
    recreated_from: Option<PartitionId>,
    /// Sorted by partition.
    rows: Vec<SequenceRow>,
}

/// The sequence state of a producer in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "Row")]
struct SequenceRow {
    partition: PartitionId,
    epoch: u16,
    next_sequence: u32,
    /// The number of records appended in this epoch, used to tell an old sequence from a gap. Sequences wrap, so it is
    /// capped at half of their range.
    records: u32,
    /// The record count and first offset of the most recent batches of this epoch, newest first. Unused slots have a
    /// count of 0.
    batches: [(u32, u64); IN_FLIGHT_MAX],
}

impl Producer {
    fn bytes(&self) -> usize {
        PRODUCER_BYTES + self.rows.len() * PRODUCER_ROW_BYTES
    }

    /// The position of the partition's row, or the position at which it belongs.
    fn find(&self, partition: PartitionId) -> Result<usize, usize> {
        self.rows.binary_search_by_key(&partition, |row| row.partition)
    }

    fn row_mut(&mut self, partition: PartitionId) -> &mut SequenceRow {
        let at = self.find(partition).unwrap_or_else(|at| {
            // The usual growth of a vector would take up to four times the counted memory.
            if self.rows.len() == self.rows.capacity() {
                self.rows.reserve_exact(self.rows.len() / 8 + 1);
            }
            self.rows.insert(at, SequenceRow { partition, ..SequenceRow::default() });
            at
        });
        &mut self.rows[at]
    }
}

impl ProducerSizes {
    fn add(&mut self, last_active_ms: u64, bytes: usize) {
        self.all += bytes;
        *self.by_last_active_ms.entry(last_active_ms).or_default() += bytes;
    }

    fn remove(&mut self, last_active_ms: u64, bytes: usize) {
        self.all -= bytes;
        self.by_last_active_ms[&last_active_ms] -= bytes;
        if self.by_last_active_ms[&last_active_ms] == 0 {
            self.by_last_active_ms.remove(&last_active_ms);
        }
    }
}

impl Producers {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub fn contains(&self, id: u64) -> bool {
        self.by_id.contains_key(&id)
    }

    /// The ids of all producers, sorted.
    pub(crate) fn ids(&self) -> impl ExactSizeIterator<Item = u64> {
        self.by_id.keys().copied()
    }

    /// The partitions for which a producer has a row, sorted.
    pub(crate) fn partitions_of(&self, id: u64) -> impl Iterator<Item = PartitionId> {
        self.by_id.get(&id).into_iter().flat_map(|producer| &producer.rows).map(|row| row.partition)
    }

    /// The bytes charged for all producers.
    pub fn bytes(&self) -> usize {
        self.sizes.all
    }

    /// The id and size of each producer that has been active since the counted time `since_ms`.
    pub fn active(&self, since_ms: u64) -> impl Iterator<Item = (u64, usize)> {
        self.by_id.iter().filter(move |(_, it)| it.last_active_ms >= since_ms).map(|(id, it)| (*id, it.bytes()))
    }

    /// The earliest cutoff for [`Producers::forget`] that leaves at most `bytes_max`, but no later than `latest_ms`.
    /// `None` if it would forget no producer.
    pub(crate) fn cutoff_ms(&self, bytes_max: usize, latest_ms: u64) -> Option<u64> {
        let mut left = self.bytes();
        let mut cutoff = None;
        for (last_active_ms, bytes) in self.sizes.by_last_active_ms.range(..latest_ms) {
            if left <= bytes_max {
                break;
            }
            left -= bytes;
            cutoff = Some(last_active_ms + 1);
        }
        cutoff
    }

    /// The bytes charged for one producer, or 0 if it is unknown.
    pub(crate) fn bytes_of(&self, id: u64) -> usize {
        self.by_id.get(&id).map_or(0, |producer| producer.bytes())
    }

    /// The bytes that a batch of the producer in this partition would add.
    pub(crate) fn growth(&self, id: u64, partition: PartitionId) -> usize {
        match self.by_id.get(&id).map(|producer| producer.find(partition)) {
            Some(Ok(_)) => 0,
            Some(Err(_)) => PRODUCER_ROW_BYTES,
            None => PRODUCER_BYTES + PRODUCER_ROW_BYTES,
        }
    }

    /// The epoch and the next sequence of a producer in a partition. `None` if the producer is unknown, or is
    /// unregistered and has not written to this partition.
    pub fn position(&self, id: u64, partition: PartitionId) -> Option<ProducerSequence> {
        self.row(id, partition).map(|row| ProducerSequence { id, epoch: row.epoch, sequence: row.next_sequence })
    }

    /// A registered producer begins in each partition with epoch 0 and sequence 0.
    fn row(&self, id: u64, partition: PartitionId) -> Option<SequenceRow> {
        let producer = self.by_id.get(&id)?;
        let found = producer.find(partition).ok().map(|at| producer.rows[at]);
        found.or_else(|| producer.is_registered.then(SequenceRow::default))
    }

    /// True if the producer has no row for the partition, and is unknown, unregistered, or may be writing to a
    /// recreated topic.
    pub fn is_next_sequence_unknown(&self, id: u64, partition: PartitionId) -> bool {
        let Some(producer) = self.by_id.get(&id) else { return true };
        let may_be_recreated = producer.recreated_from.is_some_and(|from| partition >= from);
        let starts_at_0 = producer.is_registered && !may_be_recreated;
        producer.find(partition).is_err() && !starts_at_0
    }

    pub(crate) fn register(&mut self, id: u64, counted_ms: u64) -> Result<(), Refusal> {
        if self.contains(id) {
            return Err(Refusal::ProducerExists);
        }
        self.change(id, |new| {
            *new = Producer { last_active_ms: counted_ms, is_registered: true, ..Producer::default() }
        });
        Ok(())
    }

    /// Checks the epoch and sequence of a batch. Returns `None` if it is the expected next batch, or its original first
    /// offset if it repeats a recent one. Any other batch is refused.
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

        let row = if epoch > row.epoch { SequenceRow::default() } else { row };
        // Sequences wrap, so a batch that is ahead gives a very large number.
        let behind = producer.records_until(row.next_sequence);
        if behind == 0 {
            return Ok(None);
        }

        let mut records = 0;
        for (known_count, first_offset) in row.batches.into_iter().filter(|(count, _)| *count > 0) {
            records += u64::from(known_count);
            if records == u64::from(behind) && known_count == count {
                return Ok(Some(first_offset));
            }
        }

        let sequence = sequence.into();
        let expected = row.next_sequence.into();
        Err(if behind <= row.records {
            Refusal::SequenceTooOld { sequence, expected }
        } else {
            Refusal::SequenceGap { sequence, expected }
        })
    }

    /// Notes an appended batch. `counted_ms` is the counted time.
    pub(crate) fn note_batch(&mut self, sent: ProducerSequence, placement: Placement, counted_ms: u64) {
        self.change(sent.id, |producer| {
            producer.last_active_ms = counted_ms;
            let row = producer.row_mut(placement.partition);
            if row.epoch != sent.epoch {
                *row = SequenceRow { partition: row.partition, epoch: sent.epoch, ..SequenceRow::default() };
            }
            row.next_sequence = sent.after(placement.count).sequence;
            row.records = row.records.saturating_add(placement.count).min(ProducerSequence::SEQUENCE_MAX / 2);
            row.batches.rotate_right(1);
            row.batches[0] = (placement.count, placement.first_offset);
        });
    }

    /// Forgets the producer's last batches in a partition, so that no batch counts as a repeat of them. The next
    /// sequence stays the same.
    pub(crate) fn forget_batches(&mut self, id: u64, partition: PartitionId) {
        self.change(id, |producer| producer.row_mut(partition).batches = Default::default());
    }

    /// Removes the rows of the `deleted` partitions, which are sorted. `next_id` is the id of the next new partition.
    pub(crate) fn remove_partitions(&mut self, deleted: &[PartitionId], next_id: PartitionId) {
        let is_deleted = |row: &SequenceRow| deleted.binary_search(&row.partition).is_ok();
        let affected = self.by_id.iter().filter(|(_, producer)| producer.rows.iter().any(is_deleted));
        let ids: Vec<u64> = affected.map(|(id, _)| *id).collect();
        for id in ids {
            self.change(id, |producer| {
                producer.rows.retain(|row| !is_deleted(row));
                producer.rows.shrink_to_fit();
                producer.recreated_from.get_or_insert(next_id);
            });
        }
    }

    /// Removes the producers that were last active before the counted time reached `before_ms`.
    pub(crate) fn forget(&mut self, before_ms: u64) {
        for (id, _) in self.by_id.clone().iter().filter(|(_, producer)| producer.last_active_ms < before_ms) {
            self.remove(*id);
        }
    }

    pub(crate) fn remove(&mut self, id: u64) {
        if let Some(removed) = self.by_id.remove(&id) {
            self.sizes.remove(removed.last_active_ms, removed.bytes());
        }
    }

    /// Changes or creates a producer, and keeps the sums up to date.
    fn change(&mut self, id: u64, change: impl FnOnce(&mut Producer)) {
        let Some(producer) = self.by_id.get_mut(&id) else {
            let mut new = Producer::default();
            change(&mut new);
            self.sizes.add(new.last_active_ms, new.bytes());
            self.by_id.insert(id, new.into());
            return;
        };

        let old_ms = producer.last_active_ms;
        let old_bytes = producer.bytes();
        change(Arc::make_mut(producer));
        if producer.last_active_ms != old_ms || producer.bytes() != old_bytes {
            self.sizes.add(producer.last_active_ms, producer.bytes());
            self.sizes.remove(old_ms, old_bytes);
        }
    }

    pub(crate) fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        let are_sorted =
            self.by_id.values().all(|producer| producer.rows.is_sorted_by(|a, b| a.partition < b.partition));
        require(are_sorted, "a producer has one row for each of its partitions, in order")?;
        let recomputed = self.without_derived().with_derived();
        require(self.sizes == recomputed.sizes, "the byte counters of the producers equal the sums of their parts")
    }

    /// Only the fields that a checkpoint stores.
    pub(crate) fn without_derived(&self) -> Producers {
        Producers { by_id: self.by_id.clone(), sizes: ProducerSizes::default() }
    }

    /// Computes the fields that a checkpoint does not store.
    pub(crate) fn with_derived(mut self) -> Producers {
        for producer in self.by_id.values() {
            self.sizes.add(producer.last_active_ms, producer.bytes());
        }
        self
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
        let mut producers = Producers::default();
        let last = ProducerSequence::SEQUENCE_MAX;
        producers.note_batch(at(1, last - 9), Placement { partition: 0, first_offset: 62, count: 8 }, 0);
        producers.note_batch(at(1, last - 1), Placement { partition: 0, first_offset: 70, count: 5 }, 1);
        assert_eq!(producers.check(at(1, 3), 0, 1), Ok(None));
        assert_eq!(producers.check(at(1, last - 1), 0, 5), Ok(Some(70)));
        assert!(matches!(producers.check(at(1, last - 9), 0, 5), Err(Refusal::SequenceTooOld { expected: 3, .. })));
        assert!(matches!(producers.check(at(1, 4), 0, 5), Err(Refusal::SequenceGap { expected: 3, .. })));
    }

    #[test]
    fn the_longest_idle_producer_is_forgotten_first_and_in_all_its_partitions() {
        let mut producers = Producers::default();
        for (counted_ms, id) in (0..).zip([1, 2, 1, 3]) {
            for partition in 0..100 {
                producers.note_batch(at(id, 0), Placement { partition, first_offset: 1 << 61, count: 1 }, counted_ms);
            }
        }
        let each = PRODUCER_BYTES + 100 * PRODUCER_ROW_BYTES;
        assert!(codec::encode(&producers).len() <= producers.bytes());
        assert_eq!(producers.cutoff_ms(3 * each, 9), None);
        assert_eq!(producers.cutoff_ms(0, 1), None);
        assert_eq!(producers.cutoff_ms(2 * each, 9), Some(2));

        producers.forget(2);
        assert_eq!([1, 2, 3].map(|id| producers.position(id, 99).is_some()), [true, false, true]);
        assert_eq!(producers.check(at(2, 0), 0, 1), Err(Refusal::ProducerForgotten { id: 2 }));
        assert_eq!(producers.bytes(), 2 * each);
        assert_eq!(Vec::from_iter(producers.active(3)), [(3, each)]);
    }
}
