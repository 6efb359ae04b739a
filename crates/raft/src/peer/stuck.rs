//! Lets the leader detect followers that are reachable but do not replicate properly.
//!
//! A follower is *stuck* if it responds to heartbeats but stores no entries, for example because a wrong MTU drops only
//! large packets. It is *late* if its responses arrive after the leader's lease has ended, as on a congested link.

use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A lagging follower is stuck after this many heartbeats without progress. That is 15 s by default, which is longer
/// than the largest entry may take on the slowest link.
const STUCK_AFTER_HEARTBEATS: u32 = 100;

#[derive(Default)]
pub struct StuckFollowerDetector {
    /// For each follower that lags: the last index that it has, and for how many heartbeats it has had no later one.
    lagging: BTreeMap<NodeId, (Option<u64>, u32)>,
    /// Since when late responses keep the leader from accepting entries.
    late_since: Option<Instant>,
}

impl StuckFollowerDetector {
    /// Call this once for each heartbeat, with the followers that lag and their last indexes. Returns the stuck ones.
    pub fn update_lagging(&mut self, lagging: impl Iterator<Item = (NodeId, Option<u64>)>) -> BTreeSet<NodeId> {
        let count = |(node_id, matched)| {
            let unmoved = self.lagging.get(&node_id).filter(|(before, _)| *before == matched);
            (node_id, (matched, unmoved.map_or(0, |(_, count)| count.saturating_add(1))))
        };
        self.lagging = lagging.map(count).collect();
        self.lagging
            .iter()
            .filter(|(_, (_, count))| *count >= STUCK_AFTER_HEARTBEATS)
            .map(|(node_id, _)| *node_id)
            .collect()
    }

    /// Call this once for each heartbeat, with the voters whose late responses keep the leader from accepting entries.
    /// Returns them if there have been some for `grace_period`.
    pub fn update_late(&mut self, voters: BTreeSet<NodeId>, grace_period: Duration) -> BTreeSet<NodeId> {
        self.late_since = (!voters.is_empty()).then(|| self.late_since.unwrap_or_else(clock::now));
        if self.late_since.is_some_and(|since| since.elapsed() >= grace_period) { voters } else { BTreeSet::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_that_lags_is_stuck_only_while_it_makes_no_progress() {
        let mut stuck = StuckFollowerDetector::default();
        for heartbeat in 0..=STUCK_AFTER_HEARTBEATS {
            let found = stuck.update_lagging([(NodeId(2), Some(7)), (NodeId(3), Some(heartbeat.into()))].into_iter());
            assert_eq!(
                Vec::from_iter(found),
                if heartbeat < STUCK_AFTER_HEARTBEATS { vec![] } else { vec![NodeId(2)] }
            );
        }
        assert!(stuck.update_lagging([(NodeId(2), Some(8))].into_iter()).is_empty());
    }
}
