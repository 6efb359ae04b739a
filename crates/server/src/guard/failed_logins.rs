//! Counts, logs and delays failed logins. Anyone can cause them, so the log gets a limited number each second.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use std::fmt::Display;
use std::time::Duration;

const LINES_PER_SECOND_MAX: u32 = 20;
const DELAY_MIN: Duration = Duration::from_millis(500);
const DELAY_MAX: Duration = Duration::from_secs(5);
/// The time between two responses. A Kafka client needs a new TLS handshake for each attempt, so hundreds of clients
/// that retry at once would otherwise keep the node busy.
const RESPONSE_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Default)]
pub struct FailedLogins(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    total: u64,
    second_began: Option<Instant>,
    lines_in_second: u32,
    /// The failures since the last line.
    not_logged: u64,
    last_response: Option<Instant>,
}

/// Who tries to log in, and how.
pub struct Attempt {
    /// Empty if the client's message was malformed.
    pub user: String,
    pub mechanism: &'static str,
    pub address: String,
}

impl FailedLogins {
    pub fn note(&self, attempt: &Attempt, reason: impl Display) {
        let Some(not_logged) = self.0.lock().add() else { return };
        tracing::warn!(
            target: "audit",
            user = format!("{:.255}", attempt.user),
            mechanism = attempt.mechanism,
            address = %attempt.address,
            reason = reason.to_string(),
            earlier_failures_not_logged = (not_logged > 0).then_some(not_logged),
            "login failed"
        );
    }

    /// When the client of a login that `began` at this time may learn of its failure.
    pub fn response_time(&self, began: Instant) -> Instant {
        let mut counts = self.0.lock();
        let in_turn = counts.last_response.map_or(began, |last| last + RESPONSE_INTERVAL);
        let time = in_turn.clamp(began + DELAY_MIN, began + DELAY_MAX);
        counts.last_response = counts.last_response.max(Some(time));
        time
    }

    #[cfg(feature = "http")]
    pub fn total(&self) -> u64 {
        self.0.lock().total
    }
}

impl Counts {
    /// If this failure gets a line, returns how many before it got none.
    fn add(&mut self) -> Option<u64> {
        self.total += 1;
        if self.second_began.is_none_or(|began| began.elapsed() >= Duration::from_secs(1)) {
            self.second_began = Some(clock::now());
            self.lines_in_second = 0;
        }
        if self.lines_in_second == LINES_PER_SECOND_MAX {
            self.not_logged += 1;
            return None;
        }
        self.lines_in_second += 1;
        Some(std::mem::take(&mut self.not_logged))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_delay_grows_during_a_flood_and_returns_to_its_minimum() {
        let failed = FailedLogins::default();
        let now = clock::now();
        let delays_ms: Vec<_> = (0..1000).map(|_| (failed.response_time(now) - now).as_millis()).collect();
        assert_eq!([delays_ms[0], delays_ms[100], delays_ms[999]], [500, 2500, 5000]);
        assert_eq!(failed.response_time(now + DELAY_MAX), now + DELAY_MAX + DELAY_MIN);
    }
}
