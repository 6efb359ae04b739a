//! The append time of new entries. It follows the clocks of a majority of the voters, so that one wrong clock does not
//! change the log's time. The responses of the other voters carry the time of their clocks.

use crate::monitor::Monitor;
use crate::node::Node;
use seedlog_runtime::clock;
use std::sync::atomic::{AtomicBool, Ordering};

/// An append time is at most this much ahead of the time that the clocks of a majority have reached.
const AHEAD_MS_MAX: u64 = 60_000;

/// A smaller difference between two clocks is normal.
pub const TOLERATED_MS: u64 = 60_000;

/// Remembers whether a lagging clock has been reported, so that the warning is not logged for every entry.
#[derive(Default)]
pub struct ClockLagWarning {
    reported: AtomicBool,
}

impl ClockLagWarning {
    /// Returns how far the clock is behind `time_ms`, if this is more than normal. Reports it only once until the clock
    /// has caught up.
    pub fn newly_behind(&self, clock_ms: u64, time_ms: u64) -> Option<u64> {
        let behind_ms = time_ms.saturating_sub(clock_ms);
        if behind_ms == 0 {
            self.reported.store(false, Ordering::Relaxed);
        }
        (behind_ms > TOLERATED_MS && !self.reported.swap(true, Ordering::Relaxed)).then_some(behind_ms)
    }
}

impl Monitor {
    /// By how many milliseconds this node's clock is behind the log's last append time. `None` up to two minutes: an
    /// append time may be a minute ahead of a majority, whose clocks may differ from this one.
    pub fn clock_behind_log_ms(&self) -> Option<u64> {
        let behind_ms = self.node.progress().now().time_ms.saturating_sub(clock::wall_ms());
        (behind_ms > AHEAD_MS_MAX + TOLERATED_MS).then_some(behind_ms)
    }
}

impl Node {
    /// The append time of an entry that this node proposes now, in milliseconds since 1970.
    pub(crate) fn append_time_ms(&self) -> u64 {
        let own_ms = clock::wall_ms();
        if let Some(behind_ms) =
            self.group.proposer.clock_behind_log.newly_behind(own_ms, self.progress().now().time_ms)
        {
            tracing::warn!(
                behind_ms,
                "this node's clock is behind the log's last append time: append times stand still until the clock has \
                 caught up. No record is lost. If the clock is wrong, set it"
            );
        }

        let Some(majority_ms) = self.majority_clock(own_ms) else { return own_ms };
        if let Some(ahead_ms) = self.group.proposer.majority_behind_clock.newly_behind(majority_ms, own_ms) {
            tracing::warn!(
                ahead_ms,
                "this node's clock is ahead of the clocks of a majority of the voters: append times follow the majority. \
                 No record is lost. If a clock is wrong, set it"
            );
        }
        own_ms.min(majority_ms.saturating_add(AHEAD_MS_MAX))
    }

    /// The time that the clocks of a majority have reached. In a joint membership, this is the earlier of the times of
    /// the old and the new voters.
    fn majority_clock(&self, own_ms: u64) -> Option<u64> {
        let metrics = self.server_metrics().borrow_watched();
        let voters = metrics.membership_config.membership().get_joint_config();
        let own = (self.config().node_id, own_ms);
        // `None` is the smallest value.
        voters.iter().map(|voters| self.peers().clocks().majority_time_ms(own, voters)).min().flatten()
    }

    /// How far this node's clock is ahead of the clocks of a majority of the voters.
    pub(crate) fn ahead_of_majority_ms(&self) -> Option<i64> {
        let own_ms = clock::wall_ms();
        own_ms.checked_signed_diff(self.majority_clock(own_ms)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_set_back_is_told_once_until_it_has_caught_up() {
        let late = ClockLagWarning::default();
        assert_eq!(late.newly_behind(5_000_000, 5_000_000), None);
        assert_eq!(late.newly_behind(5_000_000 - TOLERATED_MS, 5_000_000), None);
        assert_eq!(late.newly_behind(1_400_000, 5_000_000), Some(3_600_000));
        assert_eq!(late.newly_behind(1_400_001, 5_000_000), None);
        assert_eq!(late.newly_behind(5_000_001, 5_000_000), None);
        assert_eq!(late.newly_behind(1_400_000, 5_000_001), Some(3_600_001));
    }
}
