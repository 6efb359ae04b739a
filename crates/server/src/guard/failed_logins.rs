//! Counts and logs failed logins. Anyone can cause them, so the log gets a limited number each second.

use seedlog_runtime::clock::{self, Instant};
use std::fmt::Display;
use std::sync::Mutex;
use std::time::Duration;

const LINES_PER_SECOND_MAX: u32 = 20;

#[derive(Default)]
pub struct FailedLogins(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    total: u64,
    second_began: Option<Instant>,
    lines_in_second: u32,
    /// The failures since the last line.
    not_logged: u64,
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
        let Some(not_logged) = self.0.lock().expect("no holder panics").add() else { return };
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

    #[cfg(feature = "http")]
    pub fn total(&self) -> u64 {
        self.0.lock().expect("no holder panics").total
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
