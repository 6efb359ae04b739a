//! The offsets of a partition that belong to open or aborted transactions.
//!
//! The log has no transaction markers, so only these ranges say which batches a reader of committed records must not
//! get. A committed transaction leaves no range.

use crate::codec;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::ops::Range;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "Ranges")]
pub struct TransactionRanges {
    /// The first offset of each open transaction, by producer id.
    #[serde(with = "codec::map")]
    open: OrdMap<u64, u64>,
    /// The end of each aborted range, which is the partition's next offset at the time of the abort.
    #[serde(with = "codec::map")]
    aborted: OrdMap<TransactionStart, u64>,
}

/// The first batch of a transaction in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Start")]
pub struct TransactionStart {
    pub producer_id: u64,
    pub first_offset: u64,
}

impl TransactionRanges {
    /// The number of open and aborted transactions.
    pub fn len(&self) -> usize {
        self.open.len() + self.aborted.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The open transactions, by producer id.
    pub fn open(&self) -> impl Iterator<Item = TransactionStart> {
        self.open.iter().map(|(&producer_id, &first_offset)| TransactionStart { producer_id, first_offset })
    }

    /// The open transaction that holds back the stable end.
    pub fn oldest_open(&self) -> Option<TransactionStart> {
        self.open().min_by_key(|start| start.first_offset)
    }

    pub fn is_open(&self, producer_id: u64) -> bool {
        self.open.contains_key(&producer_id)
    }

    /// The offsets of the aborted transactions, in no useful order. They may contain batches of other producers.
    pub fn aborted(&self) -> impl Iterator<Item = Range<u64>> {
        self.aborted.iter().map(|(start, end)| start.first_offset..*end)
    }

    /// Whether the batch of this producer at `offset` belongs to an aborted transaction.
    pub fn is_aborted(&self, producer_id: u64, offset: u64) -> bool {
        let Some((start, end)) = self.aborted.get_prev(&TransactionStart { producer_id, first_offset: offset }) else {
            return false;
        };
        start.producer_id == producer_id && offset < *end
    }

    pub(crate) fn begin(&mut self, start: TransactionStart) {
        self.open.entry(start.producer_id).or_insert(start.first_offset);
    }

    pub(crate) fn commit(&mut self, producer_id: u64) {
        self.open.remove(&producer_id);
    }

    /// Turns the producer's open range into an aborted one that ends at `end`, the partition's next offset.
    pub(crate) fn abort(&mut self, producer_id: u64, end: u64) {
        if let Some(first_offset) = self.open.remove(&producer_id) {
            self.aborted.insert(TransactionStart { producer_id, first_offset }, end);
        }
    }

    /// Drops the aborted ranges that end at or before `offset`, after a trim or compaction has removed their batches.
    pub(crate) fn drop_aborted_before(&mut self, offset: u64) {
        let ended = self.aborted.iter().filter(|(_, end)| **end <= offset);
        let starts: Vec<TransactionStart> = ended.map(|(start, _)| *start).collect();
        for start in starts {
            self.aborted.remove(&start);
        }
    }

    /// Validates ranges that were decoded from a checkpoint against the partition's `offsets`.
    pub(crate) fn is_consistent(&self, offsets: Range<u64>) -> bool {
        !self.is_empty()
            && self.open().all(|start| offsets.contains(&start.first_offset))
            && self.aborted().all(|aborted| !aborted.is_empty() && aborted.end <= offsets.end)
    }
}
