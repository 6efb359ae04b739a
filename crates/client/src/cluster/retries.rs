//! The retry policy of a call: its deadline and its exponential backoff.

use super::resolver::Resolver;
use crate::error::{Error, Outcome};
use rand::RngExt as _;
use seedlog_runtime::clock::{self, Instant};
use std::time::Duration;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The retry state of one call. With a call timeout of zero, the call has one attempt per known address instead of a
/// deadline.
#[derive(Debug)]
pub(crate) struct CallRetries {
    pub deadline: Instant,
    call_timeout: Duration,
    backoff: Backoff,
    failed_attempts: usize,
    /// An attempt with an unknown outcome may have written the records.
    pub maybe_written: bool,
}

impl CallRetries {
    pub fn new(call_timeout: Duration) -> CallRetries {
        CallRetries {
            deadline: clock::now() + call_timeout,
            call_timeout,
            backoff: Backoff::default(),
            failed_attempts: 0,
            maybe_written: false,
        }
    }

    /// Pauses before the next attempt. Returns false if there is no time for one.
    pub async fn wait_for_retry(&mut self, resolver: &Resolver) -> bool {
        self.failed_attempts += 1;
        let pause = self.backoff.next_pause();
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

/// The pauses between the attempts of a call. Each is about twice as long as the last, from 10 ms up to 500 ms.
#[derive(Debug, Clone, Copy)]
pub struct Backoff {
    next_pause_max: Duration,
}

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff { next_pause_max: PAUSE_MIN }
    }
}

impl Backoff {
    /// The length is random, so that clients do not retry in step.
    pub fn next_pause(&mut self) -> Duration {
        let pause_max = self.next_pause_max;
        self.next_pause_max = (pause_max * 2).min(PAUSE_MAX);
        seedlog_runtime::rng("client pause").random_range(pause_max / 2..=pause_max)
    }
}
