//! Limits the rate of the warnings about connections.

use crate::Mutex;
use crate::clock::{self, Instant};
use std::collections::BTreeMap;
use std::time::Duration;

/// The shortest time between two warnings with the same reason.
const WARN_EVERY: Duration = Duration::from_secs(60);

static WARNINGS: WarningLimiter = WarningLimiter::new(64);

/// Logs a warning, unless there was one for the same reason within the last minute.
pub(crate) fn warn(reason: &str, what: &str) {
    WARNINGS.warn(reason, what);
}

/// Limits the rate of warnings that clients can cause.
pub(crate) struct WarningLimiter {
    /// The maximum number of lines per minute. A reason can contain text from the client.
    reasons_max: usize,
    last_by_reason: Mutex<BTreeMap<String, Instant>>,
}

impl WarningLimiter {
    pub const fn new(reasons_max: usize) -> WarningLimiter {
        WarningLimiter { reasons_max, last_by_reason: Mutex::new(BTreeMap::new()) }
    }

    /// Logs `what`, unless the last minute had a warning for the same reason, or `reasons_max` warnings in all.
    pub fn warn(&self, reason: &str, what: &str) {
        let mut warned = self.last_by_reason.lock();
        warned.retain(|_, last| last.elapsed() < WARN_EVERY);
        if warned.len() < self.reasons_max && !warned.contains_key(reason) {
            warned.insert(reason.to_owned(), clock::now());
            tracing::warn!("{what}");
        }
    }
}
