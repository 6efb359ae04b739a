//! The retry policy of a call: its deadline and its exponential backoff.

use super::resolver::Resolver;
use crate::error::{Error, Outcome};
use rand::RngExt as _;
use seedlog_runtime::clock::{self, Instant};
use std::time::Duration;

/// The first pause between two attempts. Each further pause is twice as long, up to `BACKOFF_MAX`.
pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// The retry state of one call. With a call timeout of zero, the call has one attempt per known address instead of a
/// deadline.
#[derive(Debug)]
pub(crate) struct CallRetries {
    pub deadline: Instant,
    call_timeout: Duration,
    pause: Duration,
    failed_attempts: usize,
    /// An attempt with an unknown outcome may have written the records.
    pub maybe_written: bool,
}

impl CallRetries {
    pub fn new(call_timeout: Duration) -> CallRetries {
        CallRetries {
            deadline: clock::now() + call_timeout,
            call_timeout,
            pause: BACKOFF_MIN,
            failed_attempts: 0,
            maybe_written: false,
        }
    }

    /// Pauses before the next attempt. Returns false if there is no time for one.
    pub async fn wait_for_retry(&mut self, resolver: &Resolver) -> bool {
        self.failed_attempts += 1;
        let pause = next_backoff(&mut self.pause);
        let in_time = if self.call_timeout.is_zero() {
            self.failed_attempts < resolver.address_count()
        } else {
            clock::now() + pause < self.deadline
        };
        if !in_time {
            return false;
        }

        clock::sleep(pause).await;
        true
    }

    /// Runs one attempt within the deadline of the call. Box `call` if it is large, because the returned future
    /// reserves space for several copies of it.
    pub async fn with_timeout<T>(&self, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        if self.call_timeout.is_zero() {
            return call.await;
        }
        let left = self.deadline - clock::now();
        clock::timeout(left, call).await.unwrap_or(Err(Error::Deadline { after: self.call_timeout }))
    }

    /// Converts the error of the last attempt to the error of the call. If an earlier attempt may have written the
    /// records, the outcome is unknown even if the last one wrote nothing.
    pub fn final_error(&self, error: Error) -> Error {
        if self.maybe_written && error.outcome() == Outcome::NotWritten {
            return Error::Unsettled { last: Box::new(error) };
        }
        error
    }
}

/// Returns between half of `pause` and all of it, and doubles `pause`. The jitter keeps clients from retrying in step.
pub(crate) fn next_backoff(pause: &mut Duration) -> Duration {
    let current = *pause;
    *pause = (current * 2).min(BACKOFF_MAX);
    seedlog_runtime::rng("client pause").random_range(current / 2..=current)
}
