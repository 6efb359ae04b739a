//! Tracks what each partition has appended recently.

use seedlog_runtime::buggify::Threshold;
use seedlog_state::topics::{PartitionId, Topics};

/// The quiet partitions together append at most one of this many bytes.
const BYTES_PER_QUIET_BYTE: Threshold<u64> = Threshold::new(32, "eager_gathering", 1);
/// Gathering may write one byte for this many that clients append.
const BYTES_PER_GATHERED_BYTE: Threshold<u64> = Threshold::new(8, "eager_gathering", 1);

pub(super) struct RecentTraffic {
    /// Sorted by id.
    partitions: Vec<PartitionTraffic>,
    /// The appended bytes that no gathered byte has been set against.
    unspent_bytes: u64,
}

#[derive(Clone, Copy, Default)]
struct PartitionTraffic {
    id: PartitionId,
    /// At the last update.
    appended_bytes: u64,
    /// Halved whenever all partitions together exceed the window.
    recent_bytes: u64,
}

impl RecentTraffic {
    pub fn starting_at(topics: &Topics) -> RecentTraffic {
        let partitions = topics.partitions();
        let traffic =
            partitions.map(|it| PartitionTraffic { id: it.id, appended_bytes: it.appended_bytes, recent_bytes: 0 });
        RecentTraffic { partitions: traffic.collect(), unspent_bytes: 0 }
    }

    /// Adds what was appended since the last call.
    pub fn update(&mut self, topics: &Topics, window_bytes: u64) {
        let halvings = u32::from(self.total_bytes() > window_bytes);
        let mut known = std::mem::take(&mut self.partitions).into_iter().peekable();
        for partition in topics.partitions() {
            while known.next_if(|deleted| deleted.id < partition.id).is_some() {}
            let before = known.next_if(|it| it.id == partition.id).unwrap_or_default();
            let new_bytes = partition.appended_bytes.saturating_sub(before.appended_bytes);
            self.unspent_bytes += new_bytes;
            self.partitions.push(PartitionTraffic {
                id: partition.id,
                appended_bytes: partition.appended_bytes,
                recent_bytes: (before.recent_bytes >> halvings) + new_bytes,
            });
        }
        self.unspent_bytes = self.unspent_bytes.min(window_bytes);
    }

    fn total_bytes(&self) -> u64 {
        self.partitions.iter().map(|it| it.recent_bytes).sum()
    }

    /// A partition is quiet if all that are at most twice as busy stay within the quiet share together. So none of many
    /// equally busy partitions is quiet, however small each of them is.
    pub fn quiet_partitions(&self) -> impl Iterator<Item = PartitionId> {
        let mut sizes: Vec<u64> = self.partitions.iter().map(|it| it.recent_bytes).collect();
        sizes.sort_unstable();
        let quiet_bytes_max = self.total_bytes() / BYTES_PER_QUIET_BYTE.get();
        let mut sum = 0;
        let smallest_busy = sizes.into_iter().find(|bytes| {
            sum += bytes;
            sum > quiet_bytes_max
        });
        let quiet =
            self.partitions.iter().filter(move |it| smallest_busy.is_none_or(|busy| 2 * it.recent_bytes < busy));
        quiet.map(|it| it.id)
    }

    /// How much gathering may write now.
    pub fn credit_bytes(&self) -> u64 {
        self.unspent_bytes / BYTES_PER_GATHERED_BYTE.get()
    }

    pub fn spend(&mut self, gathered_bytes: u64) {
        self.unspent_bytes = self.unspent_bytes.saturating_sub(gathered_bytes * BYTES_PER_GATHERED_BYTE.get());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quiet_count(sizes: impl IntoIterator<Item = u64>) -> usize {
        let traffic = |(id, recent_bytes)| PartitionTraffic { id, appended_bytes: 0, recent_bytes };
        let partitions = (0..).zip(sizes).map(traffic).collect();
        RecentTraffic { partitions, unspent_bytes: 0 }.quiet_partitions().count()
    }

    #[test]
    fn partitions_are_quiet_only_together_with_their_peers() {
        assert_eq!(quiet_count([250, 16_000]), 1);
        assert_eq!(quiet_count([1_000, 16_000]), 0);
        assert_eq!(quiet_count(1_000..1_180), 0);
        assert_eq!(quiet_count((100..300).chain([2_000_000])), 200);
        assert_eq!(quiet_count((1_000..1_180).chain([10, 20])), 2);
    }
}
