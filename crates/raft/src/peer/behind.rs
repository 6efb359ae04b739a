//! [`Behind`]: a follower notices that it applies the committed entries too late to serve a read.

use seedlog_runtime::clock::Instant;
use std::time::Duration;

/// The follower measures in rounds. Each round ends when it has applied what was committed at the start of the round.
#[derive(Default)]
pub struct Behind {
    /// The committed index at the start of the round, and the time of this start.
    round: Option<(Option<u64>, Instant)>,
    /// Whether the round before ended in time. It did not if the follower has just started, or has heard no leader.
    was_in_time: bool,
}

impl Behind {
    /// Notes the index that a request from the leader calls committed.
    pub fn note(&mut self, committed: Option<u64>, applied: Option<u64>, now: Instant, longest: Duration) {
        if self.round.is_none_or(|(awaited, _)| applied >= awaited) {
            self.was_in_time = self.round.is_some_and(|(_, since)| now - since <= longest);
            self.round = Some((committed, now));
        }
    }

    pub fn is_behind(&self, applied: Option<u64>, now: Instant, longest: Duration) -> bool {
        self.round.is_some_and(|(awaited, since)| applied < awaited && (!self.was_in_time || now - since > longest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_follower_is_behind_from_its_start_or_a_late_round_until_a_round_ends_in_time() {
        let mut behind = Behind::default();
        let start = seedlog_runtime::clock::now();
        let longest = Duration::from_secs(5);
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
            behind.note(Some(committed), Some(applied), now, longest);
            assert_eq!(behind.is_behind(Some(applied), now, longest), wanted, "after {second} s");
        }
    }
}
