//! Bounds the cost of passes that rewrite much to remove little, such as those for expired tombstones.
//!
//! A partition owes the bytes that its last pass has written. Until it has paid them off, it gets only passes that clean
//! at least an eighth as much as they keep. So compaction writes at most nine times as much as the clients, plus
//! [`PAID_BYTES_PER_S`], plus each partition once a day and once for each new leader.

use seedlog_runtime::clock::Instant;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A pass with up to this many clean bytes for each dirty one does not wait.
const CLEAN_PER_DIRTY_MAX: u64 = 8;
/// All partitions in debt share this rate equally.
const PAID_BYTES_PER_S: f64 = 64.0 * 1024.0;
const FORGIVEN_AFTER: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
pub(super) struct Debts {
    by_partition: BTreeMap<PartitionId, Debt>,
    paid_until: Option<Instant>,
}

struct Debt {
    bytes: f64,
    since: Instant,
}

impl Debts {
    pub fn note_pass(&mut self, partition: PartitionId, written_bytes: u64, now: Instant) {
        self.by_partition.insert(partition, Debt { bytes: written_bytes as f64, since: now });
    }

    /// Pays for the time since the last call.
    pub fn pay(&mut self, now: Instant) {
        let paid_until = self.paid_until.replace(now).unwrap_or(now);
        let share_per_s = PAID_BYTES_PER_S / self.by_partition.len() as f64;
        self.by_partition.retain(|_, debt| {
            debt.bytes -= share_per_s * (now - paid_until.max(debt.since)).as_secs_f64();
            debt.bytes > 0.0 && now - debt.since < FORGIVEN_AFTER
        });
    }

    pub fn allows_pass(&self, partition: PartitionId, dirty_bytes: u64, clean_bytes: u64) -> bool {
        dirty_bytes >= clean_bytes / CLEAN_PER_DIRTY_MAX || !self.by_partition.contains_key(&partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_table_waits_longer_than_a_small_one_but_at_most_a_day() {
        let start = Instant::default();
        let mut debts = Debts::default();
        debts.pay(start);
        debts.note_pass(1, 64 << 10, start);
        debts.note_pass(2, 1 << 40, start);
        assert!(debts.allows_pass(2, 100, 800));

        for (seconds, allowed) in [(1, [false, false]), (2, [true, false]), (86_400, [true, true])] {
            debts.pay(start + Duration::from_secs(seconds));
            assert_eq!([1, 2].map(|partition| debts.allows_pass(partition, 99, 800)), allowed, "after {seconds} s");
        }
    }
}
