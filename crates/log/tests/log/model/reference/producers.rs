//! The sequences of idempotent and transactional producers.

use super::{Model, require};
use seedlog_records::ProducerSequence;
use seedlog_state::entry::Append;
use seedlog_state::refusal::Refusal;
use std::collections::BTreeMap;

const SEQUENCE_COUNT: u32 = 1 << 31;
const REMEMBERED_BATCHES: usize = 5;

#[derive(Clone, Default)]
pub struct Producer {
    pub active_ms: u64,
    /// In the partitions before this id, the producer's first batch is known to have sequence 0.
    tracked_partitions_end: u32,
    /// By partition, all batches of the newest epoch.
    pub batches: BTreeMap<u32, Vec<SentBatch>>,
}

#[derive(Clone, Copy)]
pub struct SentBatch {
    pub sent: ProducerSequence,
    pub count: u32,
    first_offset: u64,
    pub(super) precedes_abort: bool,
}

impl Producer {
    pub(super) fn registered(active_ms: u64) -> Producer {
        Producer { active_ms, tracked_partitions_end: u32::MAX, batches: BTreeMap::new() }
    }

    pub fn bytes(&self) -> usize {
        32 + 128 * self.batches.len()
    }

    pub fn position(&self, id: u64, partition: u32) -> Option<ProducerSequence> {
        let Some(last) = self.batches.get(&partition).and_then(|batches| batches.last()) else {
            return (self.tracked_partitions_end > 0).then_some(ProducerSequence { id, epoch: 0, sequence: 0 });
        };
        Some(ProducerSequence { sequence: (last.sent.sequence + last.count) % SEQUENCE_COUNT, ..last.sent })
    }

    pub fn is_tracked_in(&self, partition: u32) -> bool {
        partition < self.tracked_partitions_end || self.batches.contains_key(&partition)
    }

    /// The first offset of the batch that this one repeats, or `None` if it is the next batch.
    pub fn find_duplicate(&self, sent: ProducerSequence, partition: u32, count: u32) -> Result<Option<u64>, Refusal> {
        let next = self.position(sent.id, partition).ok_or(Refusal::ProducerForgotten { id: sent.id })?;
        let too_old = Refusal::EpochTooOld { epoch: sent.epoch.into(), current: next.epoch.into() };
        require(sent.epoch >= next.epoch, too_old)?;
        let sequence = u64::from(sent.sequence);
        let expected = if sent.epoch == next.epoch { next.sequence.into() } else { 0 };
        if sequence == expected {
            return Ok(None);
        }

        let batches = self.batches.get(&partition).into_iter().flatten();
        let mut batches = batches.filter(|it| it.sent.epoch == sent.epoch);
        let mut remembered = batches.clone().rev().take(REMEMBERED_BATCHES);
        if let Some(original) = remembered.find(|it| it.sent == sent && it.count == count && !it.precedes_abort) {
            return Ok(Some(original.first_offset));
        }
        if batches.any(|it| sent.sequence.wrapping_sub(it.sent.sequence) % SEQUENCE_COUNT < it.count) {
            return Err(Refusal::SequenceTooOld { sequence, expected });
        }
        Err(Refusal::SequenceGap { sequence, expected })
    }

    pub(super) fn forget_partition(&mut self, partition: u32, next_partition_id: u32) {
        if self.batches.remove(&partition).is_some() {
            self.tracked_partitions_end = self.tracked_partitions_end.min(next_partition_id);
        }
    }
}

impl Model {
    pub fn sequences_of(&self, producer_id: u64) -> Option<&Producer> {
        self.owner_of(producer_id).map(|it| &it.sequences).or(self.producers.get(&producer_id))
    }

    pub(super) fn find_duplicate(&self, append: &Append) -> Result<Option<u64>, Refusal> {
        let Some(sent) = append.batch.producer() else { return Ok(None) };
        let unknown = Producer::default();
        let producer = self.sequences_of(sent.id).unwrap_or(&unknown);
        if append.conditions.any_start && !producer.is_tracked_in(append.partition) {
            return Ok(None);
        }
        producer.find_duplicate(sent, append.partition, append.batch.span())
    }

    pub(super) fn remember_batch(&mut self, append: &Append, first_offset: u64) {
        let Some(sent) = append.batch.producer() else { return };
        let producer = match self.transactional_ids.values_mut().find(|it| it.producer.id == sent.id) {
            Some(owner) => {
                owner.open_mut().unwrap().partitions.insert(append.partition);
                &mut owner.sequences
            }
            None => self.producers.entry(sent.id).or_default(),
        };
        producer.active_ms = self.counted_ms;
        let batches = producer.batches.entry(append.partition).or_default();
        batches.retain(|it| it.sent.epoch == sent.epoch);
        batches.push(SentBatch { sent, count: append.batch.span(), first_offset, precedes_abort: false });
    }
}
