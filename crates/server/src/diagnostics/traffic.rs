//! [`Traffic`]: the records that clients write and read through one node, and its open tails.

use seedlog_runtime::Mutex;
use seedlog_runtime::histogram::Histogram;
use seedlog_state::entry::Append;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The position of a tail that has not found its start yet.
const UNKNOWN: u64 = u64::MAX;

pub struct Traffic {
    /// What clients appended. A repeated batch counts once.
    pub produced: Volume,
    /// What this node read for clients.
    pub consumed: Volume,
    /// How many records a produce request has.
    pub batch_records: Histogram,
    /// The time from the acceptance of a batch to its acknowledgement.
    pub acks: Histogram,
    /// The partition and the next offset of each open tail, by the tail's number.
    tails: Mutex<BTreeMap<u64, (PartitionId, Arc<AtomicU64>)>>,
    tails_begun: AtomicU64,
}

#[derive(Default)]
pub struct Volume {
    records: AtomicU64,
    bytes: AtomicU64,
}

impl Volume {
    pub fn add(&self, records: u64, bytes: u64) {
        self.records.fetch_add(records, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records and bytes.
    #[cfg(feature = "http")]
    pub fn now(&self) -> (u64, u64) {
        (self.records.load(Ordering::Relaxed), self.bytes.load(Ordering::Relaxed))
    }
}

impl Default for Traffic {
    fn default() -> Traffic {
        Traffic {
            produced: Volume::default(),
            consumed: Volume::default(),
            batch_records: Histogram::of_counts(),
            acks: Histogram::of_durations(),
            tails: Mutex::default(),
            tails_begun: AtomicU64::new(0),
        }
    }
}

impl Traffic {
    /// Notes a valid produce request. Returns its bytes.
    pub fn requested(&self, batch: &Append) -> u64 {
        self.batch_records.count(batch.batch.count() as usize);
        (batch.batch.bytes().len() - seedlog_records::HEADER_BYTES) as u64
    }

    pub fn begin_tail(self: &Arc<Traffic>, partition: PartitionId) -> OpenTail {
        let next = Arc::new(AtomicU64::new(UNKNOWN));
        let number = self.tails_begun.fetch_add(1, Ordering::Relaxed);
        self.tails.lock().insert(number, (partition, next.clone()));
        OpenTail { traffic: self.clone(), number, next }
    }

    /// How many tails are open, and the next offset of the slowest one in each partition.
    #[cfg(feature = "http")]
    pub fn tails(&self) -> (u64, BTreeMap<PartitionId, u64>) {
        let tails = self.tails.lock();
        let mut slowest = BTreeMap::new();
        for (partition, next) in tails.values() {
            let lowest = slowest.entry(*partition).or_insert(UNKNOWN);
            *lowest = next.load(Ordering::Relaxed).min(*lowest);
        }
        (tails.len() as u64, slowest)
    }
}

/// Counts a tail as open until it is dropped.
pub struct OpenTail {
    traffic: Arc<Traffic>,
    number: u64,
    next: Arc<AtomicU64>,
}

impl OpenTail {
    /// Notes the offset of the next record that the client gets.
    pub fn is_at(&self, next: u64) {
        self.next.store(next, Ordering::Relaxed);
    }
}

impl Drop for OpenTail {
    fn drop(&mut self) {
        self.traffic.tails.lock().remove(&self.number);
    }
}

#[cfg(test)]
#[cfg(feature = "http")]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_tail_counts_and_closed_ones_do_not() {
        let traffic = Arc::new(Traffic::default());
        assert_eq!(traffic.tails(), (0, [].into()));
        let slow = traffic.begin_tail(1);
        let fast = traffic.begin_tail(1);
        let new = traffic.begin_tail(2);
        slow.is_at(10);
        fast.is_at(100);
        assert_eq!(traffic.tails(), (3, [(1, 10), (2, UNKNOWN)].into()));
        drop(slow);
        assert_eq!(traffic.tails(), (2, [(1, 100), (2, UNKNOWN)].into()));
        drop((fast, new));
        assert_eq!(traffic.tails(), (0, [].into()));
    }
}
