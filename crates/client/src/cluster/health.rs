//! Remembers which addresses have failed recently.

use seedlog_runtime::clock::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the client avoids an address after a failure, if there is another address. The time doubles with each
/// further failure, up to `AVOIDED_MAX`.
const AVOIDED_MIN: Duration = Duration::from_millis(500);
const AVOIDED_MAX: Duration = Duration::from_secs(8);

/// The last failure of each address. An address that responds is removed.
#[derive(Debug, Default)]
pub(crate) struct Health {
    failed: BTreeMap<String, Failure>,
}

#[derive(Debug, Clone, Copy)]
struct Failure {
    at: Instant,
    avoided_for: Duration,
}

impl Failure {
    fn is_recent(&self, now: Instant) -> bool {
        now - self.at < self.avoided_for
    }
}

impl Health {
    pub fn failed(&mut self, address: &str, now: Instant) {
        let avoided_for = match self.failed.get(address) {
            None => AVOIDED_MIN,
            // The same outage: one outage may fail many calls.
            Some(before) if before.is_recent(now) => before.avoided_for,
            Some(before) => (before.avoided_for * 2).min(AVOIDED_MAX),
        };
        self.failed.insert(address.to_owned(), Failure { at: now, avoided_for });
    }

    pub fn responded(&mut self, address: &str) {
        self.failed.remove(address);
    }

    /// The first address without a recent failure, or else the one whose failure is longest ago.
    pub fn best<'a>(&self, addresses: impl IntoIterator<Item = &'a String>, now: Instant) -> Option<&'a String> {
        // Of equal addresses `min_by_key` returns the first.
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
        let mut health = Health::default();
        let all = ["a", "b"].map(str::to_owned);
        let start = clock::now();
        assert_eq!(health.best(&all, start), Some(&all[0]));
        health.failed("a", start);
        assert_eq!(health.best(&all, start), Some(&all[1]));
        health.failed("b", start + Duration::from_millis(1));
        assert_eq!(health.best(&all, start + Duration::from_millis(1)), Some(&all[0]), "its failure is longer ago");
        health.responded("a");
        assert_eq!(health.best(&all, start), Some(&all[0]));
        health.failed("a", start);
        assert_eq!(health.best(&all, start + AVOIDED_MIN * 2), Some(&all[0]));
        assert_eq!(health.best(&[], start), None);
    }

    #[tokio::test]
    async fn a_server_that_keeps_failing_is_avoided_longer_until_it_responds() {
        let mut health = Health::default();
        let all = ["a", "b"].map(str::to_owned);
        let mut now = clock::now();
        let avoided_for = |health: &Health, since: Instant| {
            let ms = Duration::from_millis(1);
            (0..).find(|waited| health.best(&all, since + ms * *waited) == Some(&all[0])).unwrap()
        };
        let mut waited = Vec::new();
        for _ in 0..6 {
            // Two failures at the same time count as one.
            health.failed("a", now);
            health.failed("a", now);
            waited.push(avoided_for(&health, now));
            now += Duration::from_secs(10);
        }
        assert_eq!(waited, [500, 1000, 2000, 4000, 8000, 8000]);
        health.responded("a");
        health.failed("a", now);
        assert_eq!(avoided_for(&health, now), 500);
    }
}
