//! Detects that a follower applies committed entries too slowly to serve reads, which makes it not ready.
//!
//! On a busy cluster, a follower is nearly always a few entries behind, so the lag is measured as a time.

use seedlog_runtime::clock::Instant;
use std::time::Duration;

/// Measures the lag in rounds. A round begins with the highest commit index that the follower has heard of, and ends
/// when the follower has applied that index.
#[derive(Default)]
pub struct ApplyLagDetector {
    /// The committed index at the start of the round, and the time of this start.
    round: Option<(Option<u64>, Instant)>,
    /// Whether the round before ended in time. It did not if the follower has just started, or has heard no leader.
    was_in_time: bool,
    /// Requests that have waited on a slow link carry older indexes than the heartbeats that overtake them.
    committed_max: Option<u64>,
    noted_at: Option<Instant>,
    /// Set by a round that exceeds the limit, and cleared by one that takes half of it, so that a lag near the limit does
    /// not make the readiness flap.
    has_fallen_behind: bool,
}

impl ApplyLagDetector {
    /// Records the commit index in a request from the leader, and begins a new round if the current one has ended.
    pub fn note(&mut self, committed: Option<u64>, applied: Option<u64>, now: Instant, lag_max: Duration) {
        // The time without a leader says nothing about this node's speed.
        if self.noted_at.replace(now).is_some_and(|earlier| now - earlier > lag_max) {
            self.round = None;
        }
        self.committed_max = self.committed_max.max(committed);

        let elapsed = self.round.map(|(_, since)| now - since);
        if self.round.is_some_and(|(awaited, _)| applied < awaited) {
            self.has_fallen_behind |= elapsed > Some(lag_max);
            return;
        }
        if applied >= self.committed_max || elapsed.is_some_and(|elapsed| elapsed <= lag_max / 2) {
            self.has_fallen_behind = false;
        }
        self.was_in_time = elapsed.is_some_and(|elapsed| elapsed <= lag_max);
        self.round = Some((self.committed_max, now));
    }

    /// Whether the follower has fallen behind, or has yet to prove that it keeps up.
    pub fn is_behind(&self, applied: Option<u64>, now: Instant, lag_max: Duration) -> bool {
        let is_late = |(awaited, since)| applied < awaited && (!self.was_in_time || now - since > lag_max);
        self.has_fallen_behind || self.round.is_some_and(is_late)
    }

    /// Whether the follower has lagged by more than the limit while it heard its leader, and has not recovered yet.
    pub fn has_fallen_behind(&self) -> bool {
        self.has_fallen_behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step has a second, the committed and the applied index, and whether the follower is behind then.
    fn check(steps: &[(u64, u64, u64, bool)]) -> ApplyLagDetector {
        let mut behind = ApplyLagDetector::default();
        let start = seedlog_runtime::clock::now();
        let lag_max = Duration::from_secs(5);
        for &(second, committed, applied, wanted) in steps {
            let now = start + Duration::from_secs(second);
            behind.note(Some(committed), Some(applied), now, lag_max);
            assert_eq!(behind.is_behind(Some(applied), now, lag_max), wanted, "after {second} s");
        }
        behind
    }

    #[tokio::test]
    async fn a_follower_is_behind_from_its_start_or_a_late_round_until_a_round_ends_in_time() {
        let after_a_pause = check(&[
            (0, 100, 0, true),
            (1, 110, 100, false),
            (6, 200, 105, false),
            (7, 300, 106, true),
            (8, 400, 110, true),
            (9, 410, 400, false),
            (60, 900, 405, true),
        ]);
        assert!(!after_a_pause.has_fallen_behind());
    }

    #[tokio::test]
    async fn neither_an_outdated_request_nor_a_lag_near_the_limit_makes_a_follower_ready_again() {
        let falling_behind = [(0, 10, 10, false), (1, 20, 10, false), (5, 60, 15, false), (7, 80, 16, true)];
        let outdated = [(8, 21, 20, true), (9, 22, 21, true)];
        let near_the_limit = [(12, 120, 80, true), (16, 160, 120, true), (18, 180, 160, false)];
        check(&[&falling_behind[..], &outdated, &near_the_limit].concat());
    }
}
