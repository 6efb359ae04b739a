//! [`TrafficMetrics`]: the records that clients write and read through one node, and its open tails.

use seedlog_runtime::Mutex;
use seedlog_runtime::histogram::Histogram;
use seedlog_state::entry::Append;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The position of a tail that has not found its start yet.
const UNKNOWN_OFFSET: u64 = u64::MAX;

pub struct TrafficMetrics {
    /// What clients appended. A repeated batch counts once.
    pub produced: VolumeCounter,
    /// What this node read for clients.
    pub consumed: VolumeCounter,
    /// How many records a produce request has.
    pub batch_records: Histogram,
    /// The time from the acceptance of a batch to its acknowledgement.
    pub acks: Histogram,
    /// The partition and the next offset of each open tail, by the tail's number.
    tails: Mutex<BTreeMap<u64, (PartitionId, Arc<AtomicU64>)>>,
    tails_begun: AtomicU64,
}

#[derive(Default)]
pub struct VolumeCounter {
    records: AtomicU64,
    bytes: AtomicU64,
}

impl VolumeCounter {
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

impl Default for TrafficMetrics {
    fn default() -> TrafficMetrics {
        TrafficMetrics {
            produced: VolumeCounter::default(),
            consumed: VolumeCounter::default(),
            batch_records: Histogram::of_counts(),
            acks: Histogram::of_durations(),
            tails: Mutex::default(),
            tails_begun: AtomicU64::new(0),
        }
    }
}

impl TrafficMetrics {
    /// Adds a valid produce request to the histogram of batch sizes. Returns the bytes of the batch without its header.
    pub fn record_request(&self, batch: &Append) -> u64 {
        self.batch_records.count(batch.batch.count() as usize);
        (batch.batch.bytes().len() - seedlog_records::HEADER_BYTES) as u64
    }

    pub fn begin_tail(self: &Arc<TrafficMetrics>, partition: PartitionId) -> OpenTail {
        let next = Arc::new(AtomicU64::new(UNKNOWN_OFFSET));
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
            let lowest = slowest.entry(*partition).or_insert(UNKNOWN_OFFSET);
            *lowest = next.load(Ordering::Relaxed).min(*lowest);
        }
        (tails.len() as u64, slowest)
    }
}

/// Counts a tail as open until it is dropped.
pub struct OpenTail {
    traffic: Arc<TrafficMetrics>,
    number: u64,
    next: Arc<AtomicU64>,
}

impl OpenTail {
    /// Notes the offset of the next record that the client gets.
    pub fn set_next_offset(&self, next: u64) {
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
        let traffic = Arc::new(TrafficMetrics::default());
        assert_eq!(traffic.tails(), (0, [].into()));
        let slow = traffic.begin_tail(1);
        let fast = traffic.begin_tail(1);
        let new = traffic.begin_tail(2);
        slow.set_next_offset(10);
        fast.set_next_offset(100);
        assert_eq!(traffic.tails(), (3, [(1, 10), (2, UNKNOWN_OFFSET)].into()));
        drop(slow);
        assert_eq!(traffic.tails(), (2, [(1, 100), (2, UNKNOWN_OFFSET)].into()));
        drop((fast, new));
        assert_eq!(traffic.tails(), (0, [].into()));
    }
}
