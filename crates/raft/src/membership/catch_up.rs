//! Says when a learner has caught up: when it is behind by less than an election timeout. A fixed number of entries is
//! not enough, because a busy leader commits hundreds of them during one sync of the learner. Source: Ongaro,
//! *Consensus: Bridging Theory and Practice*, section 4.2.1.

use seedlog_runtime::Mutex;
use std::collections::VecDeque;

/// A node that is at most this many entries behind always counts as caught up.
pub const LAG_ENTRIES_MAX: u64 = 64;
/// By how many heartbeats a learner may be behind.
const LAG_HEARTBEATS_MAX: usize = 8;

/// The committed indexes of a leader at its last heartbeats, the oldest first.
#[derive(Default)]
pub struct CatchUpThreshold(Mutex<VecDeque<u64>>);

impl CatchUpThreshold {
    /// Records the leader's commit index. Call this once per heartbeat, with `None` unless this node is a ready leader.
    pub fn note(&self, committed: Option<u64>) {
        let mut indexes = self.0.lock();
        let Some(committed) = committed else { return indexes.clear() };
        if indexes.len() == LAG_HEARTBEATS_MAX {
            indexes.pop_front();
        }
        indexes.push_back(committed);
    }

    /// Returns the index that a learner must have reached to count as caught up. `last` is the leader's last index.
    pub fn index(&self, last: Option<u64>) -> u64 {
        let earlier = self.0.lock().front().copied();
        earlier.unwrap_or(u64::MAX).min(last.unwrap_or(0).saturating_sub(LAG_ENTRIES_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_allowed_lag_grows_with_the_rate_of_commits() {
        let catch_up = CatchUpThreshold::default();
        for heartbeat in 1..=20 {
            catch_up.note(Some(1000 * heartbeat));
        }
        assert_eq!(catch_up.index(Some(20_000)), 13_000);
        for _ in 0..LAG_HEARTBEATS_MAX {
            catch_up.note(Some(20_000));
        }
        assert_eq!(catch_up.index(Some(20_000)), 20_000 - LAG_ENTRIES_MAX);
        // Another node has led meanwhile.
        catch_up.note(None);
        assert_eq!(catch_up.index(Some(90_000)), 90_000 - LAG_ENTRIES_MAX);
    }
}
