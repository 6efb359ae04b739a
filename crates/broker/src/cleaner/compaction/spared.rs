//! Divides the disk budget for spared records among the partitions. Compaction *spares* the newest records of each
//! partition, just as Kafka never compacts the active segment, but only as far as the disk has room for them.

/// Returns the max-min fair share: the largest per-partition cap under which the `wanted` bytes of all partitions fit
/// into `total_bytes`. Returns `u64::MAX` if they fit without a cap.
pub(super) fn fair_share_bytes(mut wanted: Vec<u64>, total_bytes: u64) -> u64 {
    wanted.sort_unstable();
    let mut left_bytes = total_bytes;
    for (served, bytes) in wanted.iter().enumerate() {
        let share = left_bytes / (wanted.len() - served) as u64;
        if *bytes > share {
            return share;
        }
        left_bytes -= bytes;
    }
    u64::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greedy_partition_does_not_take_the_share_of_a_quiet_one() {
        let share = |total_bytes| fair_share_bytes(vec![1_000, 10, 200], total_bytes);
        assert_eq!([1_210, 610, 110, 0].map(share), [u64::MAX, 400, 50, 0]);
    }
}
