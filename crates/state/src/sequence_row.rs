//! [`SequenceRow`]: the next sequence number and the most recent batches of one producer in one partition.

use crate::refusal::Refusal;
use crate::topics::{PartitionId, Placement};
use seedlog_records::{IN_FLIGHT_MAX, ProducerSequence};
use serde::{Deserialize, Serialize};

/// The sequence state of a producer in one partition, for its newest epoch there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "Row")]
pub(crate) struct SequenceRow {
    pub partition: PartitionId,
    pub epoch: u16,
    pub next_sequence: u32,
    /// Tells an old sequence from a gap. Sequences wrap, so the count stops at half of their range.
    #[serde(rename = "records")]
    appended_records: u32,
    /// Newest first. Unused slots have a count of 0.
    #[serde(rename = "batches")]
    recent_batches: [RecentBatch; IN_FLIGHT_MAX],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "(u32, u64)", into = "(u32, u64)")]
struct RecentBatch {
    count: u32,
    first_offset: u64,
}

impl From<(u32, u64)> for RecentBatch {
    fn from((count, first_offset): (u32, u64)) -> RecentBatch {
        RecentBatch { count, first_offset }
    }
}

impl From<RecentBatch> for (u32, u64) {
    fn from(batch: RecentBatch) -> (u32, u64) {
        (batch.count, batch.first_offset)
    }
}

/// How a batch relates to the earlier batches of its producer in the same partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SequenceVerdict {
    /// It has the expected sequence.
    Next,
    /// It repeats the recent batch that was appended at `first_offset`.
    Repeated {
        first_offset: u64,
    },
    Refused(Refusal),
}

impl SequenceRow {
    /// A row without batches, which expects sequence 0.
    pub fn new(partition: PartitionId, epoch: u16) -> SequenceRow {
        SequenceRow { partition, epoch, ..SequenceRow::default() }
    }

    /// Checks the epoch and the sequence of a batch of `count` records.
    pub fn check(&self, sent: ProducerSequence, count: u32) -> SequenceVerdict {
        if sent.epoch < self.epoch {
            let refusal = Refusal::EpochTooOld { epoch: sent.epoch.into(), current: self.epoch.into() };
            return SequenceVerdict::Refused(refusal);
        }
        let row = if sent.epoch > self.epoch { SequenceRow::new(self.partition, sent.epoch) } else { *self };
        row.check_within_epoch(sent, count)
    }

    /// Checks a batch of `count` records that has the epoch of this row.
    fn check_within_epoch(&self, sent: ProducerSequence, count: u32) -> SequenceVerdict {
        // Sequences wrap, so a batch that is ahead seems to be very far behind.
        let records_behind = sent.records_until(self.next_sequence);
        if records_behind == 0 {
            return SequenceVerdict::Next;
        }

        // A repeat begins where a recent batch began, and has as many records.
        let mut recent_records = 0;
        for batch in self.recent_batches.iter().filter(|batch| batch.count > 0) {
            recent_records += u64::from(batch.count);
            if recent_records == u64::from(records_behind) && batch.count == count {
                return SequenceVerdict::Repeated { first_offset: batch.first_offset };
            }
        }

        let sequence = sent.sequence.into();
        let expected = self.next_sequence.into();
        if records_behind <= self.appended_records {
            SequenceVerdict::Refused(Refusal::SequenceTooOld { sequence, expected })
        } else {
            SequenceVerdict::Refused(Refusal::SequenceGap { sequence, expected })
        }
    }

    pub fn note_batch(&mut self, sent: ProducerSequence, placement: Placement) {
        let Placement { partition, first_offset, count } = placement;
        if self.epoch != sent.epoch {
            *self = SequenceRow::new(partition, sent.epoch);
        }
        self.next_sequence = sent.after(count).sequence;
        self.appended_records = self.appended_records.saturating_add(count).min(ProducerSequence::SEQUENCE_MAX / 2);
        self.recent_batches.rotate_right(1);
        self.recent_batches[0] = RecentBatch { count, first_offset };
    }

    pub fn forget_batches(&mut self) {
        self.recent_batches = Default::default();
    }
}
