//! Limits the write amplification of compaction. Some passes, such as those that only remove expired tombstones,
//! rewrite a whole partition to free a few bytes.
//!
//! The bytes that a pass writes become the partition's *debt*, which is paid off as time passes. While a partition is
//! in debt, a new pass is allowed only if there is at least one dirty byte for every eight clean ones. These passes
//! therefore write at most nine times as much as the clients, plus [`PAID_BYTES_PER_S`], plus one rewrite of each
//! partition per day and per leader change.

use seedlog_runtime::clock::Instant;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A pass may run despite a debt if the partition has at most this many clean bytes per dirty byte.
const CLEAN_PER_DIRTY_MAX: u64 = 8;
/// The total rate at which debts are paid off. It is divided equally among the partitions in debt.
const PAID_BYTES_PER_S: f64 = 64.0 * 1024.0;
const FORGIVEN_AFTER: Duration = Duration::from_secs(24 * 3600);

#[derive(Default)]
pub(super) struct WriteDebts {
    by_partition: BTreeMap<PartitionId, WriteDebt>,
    paid_until: Option<Instant>,
}

struct WriteDebt {
    bytes: f64,
    since: Instant,
}

impl WriteDebts {
    pub fn note_pass(&mut self, partition: PartitionId, written_bytes: u64, now: Instant) {
        self.by_partition.insert(partition, WriteDebt { bytes: written_bytes as f64, since: now });
    }

    /// Reduces all debts according to the time since the last call, and drops those that are paid off or forgiven.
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
        let mut debts = WriteDebts::default();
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
