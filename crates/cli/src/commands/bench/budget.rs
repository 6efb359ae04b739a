//! [`CallBudget`] decides when the tasks of a benchmark phase may make their next call, and when the phase ends. It
//! also counts the completed records for the progress bar. All tasks of a phase share one budget.

use seedlog_runtime::clock::{self, Instant};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A task that waits for its call notices a stop within this time.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy)]
pub enum PhaseLength {
    Elapsed(Duration),
    Records(u64),
}

#[derive(Debug)]
pub struct CallBudget {
    started: Instant,
    deadline: Option<Instant>,
    calls_left: AtomicU64,
    /// With a rate limit: the interval between calls, and the number of calls scheduled so far.
    pace: Option<(Duration, AtomicU64)>,
    records_done: AtomicU64,
}

impl CallBudget {
    /// Creates the budget of a phase that starts now.
    pub fn new(until: PhaseLength, records_per_call: u32) -> CallBudget {
        let started = clock::now();
        let (deadline, calls) = match until {
            PhaseLength::Elapsed(duration) => (Some(started + duration), u64::MAX),
            PhaseLength::Records(records) => (None, records.div_ceil(u64::from(records_per_call))),
        };
        CallBudget { started, deadline, calls_left: AtomicU64::new(calls), pace: None, records_done: AtomicU64::new(0) }
    }

    /// Limits the rate to one call per `between_calls`, across all tasks.
    pub fn paced(self, between_calls: Option<Duration>) -> CallBudget {
        CallBudget { pace: between_calls.map(|between| (between, AtomicU64::new(0))), ..self }
    }

    /// Waits for the time of the next call, and returns whether it may be made.
    pub async fn wait_for_call(&self) -> bool {
        if let Some((between, calls)) = &self.pace {
            let due = self.started + between.mul_f64(calls.fetch_add(1, Ordering::Relaxed) as f64);
            let due = self.deadline.map_or(due, |deadline| due.min(deadline));
            while clock::now() < due && self.calls_left.load(Ordering::Relaxed) > 0 {
                clock::sleep_until(due.min(clock::now() + STOP_CHECK_INTERVAL)).await;
            }
        }
        self.take()
    }

    /// Takes one call from the budget. Once the budget is exhausted, this always returns `false`.
    fn take(&self) -> bool {
        if self.deadline.is_some_and(|deadline| clock::now() >= deadline) {
            return false;
        }
        self.calls_left.try_update(Ordering::Relaxed, Ordering::Relaxed, |calls| calls.checked_sub(1)).is_ok()
    }

    /// Allows no further calls. Open calls continue.
    pub fn stop(&self) {
        self.calls_left.store(0, Ordering::Relaxed);
    }

    pub fn add_records_done(&self, records: u64) {
        self.records_done.fetch_add(records, Ordering::Relaxed);
    }

    pub fn records_done(&self) -> u64 {
        self.records_done.load(Ordering::Relaxed)
    }

    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_rounded_up_to_whole_calls_and_a_stop_is_final() {
        let budget = CallBudget::new(PhaseLength::Records(5), 2);
        assert_eq!((0..9).filter(|_| budget.take()).count(), 3);
        let budget = CallBudget::new(PhaseLength::Elapsed(Duration::from_secs(3600)), 1);
        assert!(budget.take());
        budget.stop();
        assert!(!budget.take());
        assert!(!CallBudget::new(PhaseLength::Elapsed(Duration::ZERO), 1).take());
    }
}
