//! Detects that a follower applies committed entries too slowly to serve reads, which makes it not ready.
//!
//! On a busy cluster, a follower is nearly always a few entries behind, so the lag is measured as a time.

use seedlog_runtime::clock::Instant;
use std::time::Duration;

/// Measures the lag in rounds. A round begins with the leader's current commit index, and ends when the follower has
/// applied that index.
#[derive(Default)]
pub struct ApplyLagDetector {
    /// The committed index at the start of the round, and the time of this start.
    round: Option<(Option<u64>, Instant)>,
    /// Whether the round before ended in time. It did not if the follower has just started, or has heard no leader.
    was_in_time: bool,
}

impl ApplyLagDetector {
    /// Records the commit index in a request from the leader, and begins a new round if the current one has ended.
    pub fn note(&mut self, committed: Option<u64>, applied: Option<u64>, now: Instant, lag_max: Duration) {
        if self.round.is_none_or(|(awaited, _)| applied >= awaited) {
            self.was_in_time = self.round.is_some_and(|(_, since)| now - since <= lag_max);
            self.round = Some((committed, now));
        }
    }

    /// Whether the current round is unfinished, and it has exceeded `lag_max` or the previous one did not end in time.
    pub fn is_behind(&self, applied: Option<u64>, now: Instant, lag_max: Duration) -> bool {
        self.round.is_some_and(|(awaited, since)| applied < awaited && (!self.was_in_time || now - since > lag_max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_follower_is_behind_from_its_start_or_a_late_round_until_a_round_ends_in_time() {
        let mut behind = ApplyLagDetector::default();
        let start = seedlog_runtime::clock::now();
        let lag_max = Duration::from_secs(5);
        for (second, committed, applied, wanted) in [
            (0, 100, 0, true),
            (1, 110, 100, false),
            (6, 200, 105, false),
            (7, 300, 106, true),
            (8, 400, 110, true),
            (9, 410, 400, false),
            (60, 900, 410, true),
        ] {
            let now = start + Duration::from_secs(second);
            behind.note(Some(committed), Some(applied), now, lag_max);
            assert_eq!(behind.is_behind(Some(applied), now, lag_max), wanted, "after {second} s");
        }
    }
}
