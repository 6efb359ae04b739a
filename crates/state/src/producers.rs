//! The table of idempotent producers, and the bytes that it takes. A producer has a row for each partition to which it
//! writes (`sequence_row.rs`), by which a retried batch is recognized and not appended twice.
//!
//! All times here are counted times: sums of the log's time counts.

pub use crate::sequence_row::SequenceVerdict;
pub use seedlog_records::ProducerSequence;

use crate::codec;
use crate::invariants::{BrokenInvariant, require};
use crate::refusal::Refusal;
use crate::sequence_row::SequenceRow;
use crate::topics::{PartitionId, Placement};
use imbl::OrdMap;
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
    total: usize,
    by_last_active_ms: OrdMap<u64, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Producer {
    /// The time of the producer's last appended batch, or of its registration.
    #[serde(rename = "active_ms")]
    last_active_ms: u64,
    /// False if a batch has created the producer. It may then have sent earlier batches that have been forgotten.
    is_registered: bool,
    /// Partitions from this id on are newer than the first deletion of a topic to which the producer has written. They
    /// may belong to a topic of the same name, in which Kafka clients continue their old sequences.
    #[serde(rename = "recreated_from")]
    maybe_recreated_from: Option<PartitionId>,
    /// Sorted by partition.
    rows: Vec<SequenceRow>,
}

impl Producer {
    fn bytes(&self) -> usize {
        PRODUCER_BYTES + self.rows.len() * PRODUCER_ROW_BYTES
    }

    fn row(&self, partition: PartitionId) -> Option<&SequenceRow> {
        let at = self.rows.binary_search_by_key(&partition, |row| row.partition).ok()?;
        Some(&self.rows[at])
    }

    fn row_or_insert(&mut self, partition: PartitionId) -> &mut SequenceRow {
        let at = match self.rows.binary_search_by_key(&partition, |row| row.partition) {
            Ok(at) => at,
            Err(at) => {
                // The usual growth of a vector would take up to four times the counted memory.
                if self.rows.len() == self.rows.capacity() {
                    self.rows.reserve_exact(self.rows.len() / 8 + 1);
                }
                self.rows.insert(at, SequenceRow::new(partition, 0));
                at
            }
        };
        &mut self.rows[at]
    }
}

impl ProducerSizes {
    fn add(&mut self, last_active_ms: u64, bytes: usize) {
        self.total += bytes;
        *self.by_last_active_ms.entry(last_active_ms).or_default() += bytes;
    }

    fn remove(&mut self, last_active_ms: u64, bytes: usize) {
        self.total -= bytes;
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
        self.sizes.total
    }

    /// The id and the bytes of each producer that has been active since `since_ms`.
    pub fn active(&self, since_ms: u64) -> impl Iterator<Item = (u64, usize)> {
        let active = self.by_id.iter().filter(move |(_, producer)| producer.last_active_ms >= since_ms);
        active.map(|(id, producer)| (*id, producer.bytes()))
    }

    /// The earliest time for [`Producers::forget_idle`] that leaves at most `bytes_max`, but no later than `latest_ms`.
    /// `None` if it would forget no producer.
    pub(crate) fn idle_cutoff_ms(&self, bytes_max: usize, latest_ms: u64) -> Option<u64> {
        let mut kept_bytes = self.bytes();
        let mut cutoff_ms = None;
        for (last_active_ms, bytes) in self.sizes.by_last_active_ms.range(..latest_ms) {
            if kept_bytes <= bytes_max {
                break;
            }
            kept_bytes -= bytes;
            cutoff_ms = Some(last_active_ms + 1);
        }
        cutoff_ms
    }

    /// The bytes charged for one producer, or 0 if it is unknown.
    pub(crate) fn bytes_of(&self, id: u64) -> usize {
        self.by_id.get(&id).map_or(0, |producer| producer.bytes())
    }

    /// The bytes that a batch of the producer in this partition would add.
    pub(crate) fn growth_bytes(&self, id: u64, partition: PartitionId) -> usize {
        match self.by_id.get(&id) {
            Some(producer) if producer.row(partition).is_some() => 0,
            Some(_) => PRODUCER_ROW_BYTES,
            None => PRODUCER_BYTES + PRODUCER_ROW_BYTES,
        }
    }

    /// The epoch and the next sequence of a producer in a partition. `None` if the producer is unknown, or is
    /// unregistered and has not written to this partition.
    pub fn position(&self, id: u64, partition: PartitionId) -> Option<ProducerSequence> {
        let row = self.current_row(id, partition)?;
        Some(ProducerSequence { id, epoch: row.epoch, sequence: row.next_sequence })
    }

    fn current_row(&self, id: u64, partition: PartitionId) -> Option<SequenceRow> {
        let producer = self.by_id.get(&id)?;
        match producer.row(partition) {
            Some(row) => Some(*row),
            // A registered producer begins in each partition with epoch 0 and sequence 0.
            None if producer.is_registered => Some(SequenceRow::new(partition, 0)),
            None => None,
        }
    }

    /// Whether the producer may be continuing a sequence in this partition of which the table knows nothing.
    pub fn is_next_sequence_unknown(&self, id: u64, partition: PartitionId) -> bool {
        let Some(producer) = self.by_id.get(&id) else { return true };
        let may_be_recreated = producer.maybe_recreated_from.is_some_and(|from| partition >= from);
        let starts_at_0 = producer.is_registered && !may_be_recreated;
        producer.row(partition).is_none() && !starts_at_0
    }

    pub(crate) fn register(&mut self, id: u64, now_ms: u64) -> Result<(), Refusal> {
        if self.contains(id) {
            return Err(Refusal::ProducerExists);
        }
        self.insert(id, Producer { last_active_ms: now_ms, is_registered: true, ..Producer::default() });
        Ok(())
    }

    /// Checks the epoch and the sequence of a batch of `count` records.
    pub fn check_sequence(&self, sent: ProducerSequence, partition: PartitionId, count: u32) -> SequenceVerdict {
        match self.current_row(sent.id, partition) {
            Some(row) => row.check(sent, count),
            None => SequenceVerdict::Refused(Refusal::ProducerForgotten { id: sent.id }),
        }
    }

    /// Notes an appended batch.
    pub(crate) fn note_batch(&mut self, sent: ProducerSequence, placement: Placement, now_ms: u64) {
        self.change_or_create(sent.id, |producer| {
            producer.last_active_ms = now_ms;
            producer.row_or_insert(placement.partition).note_batch(sent, placement);
        });
    }

    /// Forgets the producer's last batches in a partition, so that no batch counts as a repeat of them. The next
    /// sequence stays the same.
    pub(crate) fn forget_batches(&mut self, id: u64, partition: PartitionId) {
        self.change_or_create(id, |producer| producer.row_or_insert(partition).forget_batches());
    }

    /// Removes the rows of the `deleted` partitions, which are sorted. `next_id` is the id of the next new partition.
    pub(crate) fn remove_partitions(&mut self, deleted: &[PartitionId], next_id: PartitionId) {
        let is_deleted = |row: &SequenceRow| deleted.binary_search(&row.partition).is_ok();
        let affected = self.by_id.iter().filter(|(_, producer)| producer.rows.iter().any(is_deleted));
        let ids: Vec<u64> = affected.map(|(id, _)| *id).collect();
        for id in ids {
            self.change_or_create(id, |producer| {
                producer.rows.retain(|row| !is_deleted(row));
                producer.rows.shrink_to_fit();
                producer.maybe_recreated_from.get_or_insert(next_id);
            });
        }
    }

    /// Removes the producers that were last active before `before_ms`.
    pub(crate) fn forget_idle(&mut self, before_ms: u64) {
        for (id, _) in self.by_id.clone().iter().filter(|(_, producer)| producer.last_active_ms < before_ms) {
            self.remove(*id);
        }
    }

    pub(crate) fn remove(&mut self, id: u64) {
        if let Some(removed) = self.by_id.remove(&id) {
            self.sizes.remove(removed.last_active_ms, removed.bytes());
        }
    }

    fn insert(&mut self, id: u64, new: Producer) {
        self.sizes.add(new.last_active_ms, new.bytes());
        self.by_id.insert(id, new.into());
    }

    /// Keeps [`Producers::sizes`] up to date.
    fn change_or_create(&mut self, id: u64, change: impl FnOnce(&mut Producer)) {
        let Some(producer) = self.by_id.get_mut(&id) else {
            let mut new = Producer::default();
            change(&mut new);
            return self.insert(id, new);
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
    use super::SequenceVerdict::{Next, Refused, Repeated};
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
        let check = |sequence, count| producers.check_sequence(at(1, sequence), 0, count);
        assert_eq!(check(3, 1), Next);
        assert_eq!(check(last - 1, 5), Repeated { first_offset: 70 });
        assert!(matches!(check(last - 9, 5), Refused(Refusal::SequenceTooOld { expected: 3, .. })));
        assert!(matches!(check(4, 5), Refused(Refusal::SequenceGap { expected: 3, .. })));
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
        assert_eq!(producers.idle_cutoff_ms(3 * each, 9), None);
        assert_eq!(producers.idle_cutoff_ms(0, 1), None);
        assert_eq!(producers.idle_cutoff_ms(2 * each, 9), Some(2));

        producers.forget_idle(2);
        assert_eq!([1, 2, 3].map(|id| producers.position(id, 99).is_some()), [true, false, true]);
        assert_eq!(producers.check_sequence(at(2, 0), 0, 1), Refused(Refusal::ProducerForgotten { id: 2 }));
        assert_eq!(producers.bytes(), 2 * each);
        assert_eq!(Vec::from_iter(producers.active(3)), [(3, each)]);
    }
}
