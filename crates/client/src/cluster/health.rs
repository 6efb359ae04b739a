//! Remembers which node addresses have failed recently, so that the resolver can prefer the others.

use seedlog_runtime::clock::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the client avoids an address after a failure, if there is another address. The time doubles with each
/// further failure, up to `AVOID_TIME_MAX`.
const AVOID_TIME_MIN: Duration = Duration::from_millis(500);
const AVOID_TIME_MAX: Duration = Duration::from_secs(8);

/// The last failure of each address. An address that responds is removed.
#[derive(Debug, Default)]
pub(crate) struct AddressHealth {
    failed: BTreeMap<String, LastFailure>,
}

#[derive(Debug, Clone, Copy)]
struct LastFailure {
    at: Instant,
    avoided_for: Duration,
}

impl LastFailure {
    fn is_recent(&self, now: Instant) -> bool {
        now - self.at < self.avoided_for
    }
}

impl AddressHealth {
    pub fn note_failure(&mut self, address: &str, now: Instant) {
        let avoided_for = match self.failed.get(address) {
            None => AVOID_TIME_MIN,
            // One outage can fail many calls, and counts only once.
            Some(before) if before.is_recent(now) => before.avoided_for,
            Some(before) => (before.avoided_for * 2).min(AVOID_TIME_MAX),
        };
        self.failed.insert(address.to_owned(), LastFailure { at: now, avoided_for });
    }

    pub fn note_success(&mut self, address: &str) {
        self.failed.remove(address);
    }

    /// The first address without a recent failure, or else the one whose failure is longest ago.
    pub fn best<'a>(&self, addresses: impl IntoIterator<Item = &'a String>, now: Instant) -> Option<&'a String> {
        // `None` sorts first, and `min_by_key` returns the first of several minima.
        addresses.into_iter().min_by_key(|address| {
            self.failed.get(*address).filter(|failure| failure.is_recent(now)).map(|failure| failure.at)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock;

    #[tokio::test]
    async fn a_server_that_failed_is_avoided_for_a_while_if_there_is_another_one() {
        let mut health = AddressHealth::default();
        let all = ["a", "b"].map(str::to_owned);
        let start = clock::now();
        assert_eq!(health.best(&all, start), Some(&all[0]));
        health.note_failure("a", start);
        assert_eq!(health.best(&all, start), Some(&all[1]));
        health.note_failure("b", start + Duration::from_millis(1));
        assert_eq!(health.best(&all, start + Duration::from_millis(1)), Some(&all[0]), "its failure is longer ago");
        health.note_success("a");
        assert_eq!(health.best(&all, start), Some(&all[0]));
        health.note_failure("a", start);
        assert_eq!(health.best(&all, start + AVOID_TIME_MIN * 2), Some(&all[0]));
        assert_eq!(health.best(&[], start), None);
    }

    #[tokio::test]
    async fn a_server_that_keeps_failing_is_avoided_longer_until_it_responds() {
        let mut health = AddressHealth::default();
        let all = ["a", "b"].map(str::to_owned);
        let mut now = clock::now();
        let avoided_for = |health: &AddressHealth, since: Instant| {
            let ms = Duration::from_millis(1);
            (0..).find(|waited| health.best(&all, since + ms * *waited) == Some(&all[0])).unwrap()
        };
        let mut waited = Vec::new();
        for _ in 0..6 {
            // Two failures at the same time count as one.
            health.note_failure("a", now);
            health.note_failure("a", now);
            waited.push(avoided_for(&health, now));
            now += Duration::from_secs(10);
        }
        assert_eq!(waited, [500, 1000, 2000, 4000, 8000, 8000]);
        health.note_success("a");
        health.note_failure("a", now);
        assert_eq!(avoided_for(&health, now), 500);
    }
}
