//! The results of the load so far, shared by the producers, the tails and the test.

use super::check::Value;
use super::cluster::Addresses;
use seedlog_client::{ApiError, Client, Error, Options};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Longer than a healthy node needs to answer, and short enough to leave a hanging node soon.
pub const ANSWER_MAX: Duration = Duration::from_secs(1);
/// The pause between two tries.
pub const TRY_AGAIN_AFTER: Duration = Duration::from_millis(20);

pub struct Load {
    addresses: Addresses,
    acks: Mutex<Vec<Ack>>,
    /// The producers send no new records.
    stopped: AtomicBool,
    /// The end of the log, set when the producers have ended.
    end: AtomicU64,
    /// Wrong answers, which no fault excuses.
    wrong: Mutex<Vec<String>>,
    /// The latest errors that led to another try, for the output of a failed test.
    failures: Mutex<VecDeque<String>>,
    /// The minimum size of a value.
    pub value_bytes: usize,
}

#[derive(Debug, Clone, Copy)]
pub struct Ack {
    pub value: Value,
    pub offset: u64,
    /// When the call started.
    begun: Instant,
    at: Instant,
}

impl Load {
    pub fn new(addresses: Addresses, value_bytes: usize) -> Load {
        Load {
            addresses,
            acks: Mutex::default(),
            stopped: AtomicBool::new(false),
            end: AtomicU64::new(u64::MAX),
            wrong: Mutex::default(),
            failures: Mutex::default(),
            value_bytes,
        }
    }

    /// A new client of one node. `turn` chooses the node.
    pub fn client(&self, turn: usize, in_flight_max: usize) -> Client {
        let address = {
            let addresses = self.addresses.lock().unwrap();
            addresses[turn % addresses.len()].clone()
        };
        // A produce stream ends at the first failure. The producer then sends the later records again, in order.
        let options =
            Options { response_timeout: ANSWER_MAX, in_flight_max, continue_on_error: false, ..Options::default() };
        Client::connect_with(&address, options).unwrap()
    }

    pub fn acked(&self, value: Value, offset: u64, begun: Instant) {
        self.acks.lock().unwrap().push(Ack { value, offset, begun, at: Instant::now() });
    }

    pub fn acks(&self) -> Vec<Ack> {
        self.acks.lock().unwrap().clone()
    }

    pub fn acked_count(&self) -> usize {
        self.acks.lock().unwrap().len()
    }

    pub fn failed(&self, who: &str, error: &Error) {
        // The producers repeat their requests in order, and the log remembers enough of them. So these errors are
        // wrong. A tail that has seen a record must never learn that the log ends before it.
        let refused = matches!(
            error,
            Error::Server(
                ApiError::SequenceGap { .. }
                    | ApiError::SequenceTooOld { .. }
                    | ApiError::EpochTooOld { .. }
                    | ApiError::ProducerForgotten { .. }
                    | ApiError::OffsetOutOfRange { .. }
                    | ApiError::Internal { .. }
            ) | Error::BadAnswer { .. }
        );
        if refused {
            self.wrong.lock().unwrap().push(format!("{who}: {error}"));
        }
        let mut failures = self.failures.lock().unwrap();
        if failures.len() == 30 {
            failures.pop_front();
        }
        failures.push_back(format!("{who}: {error}"));
    }

    pub fn wrong(&self) -> Vec<String> {
        self.wrong.lock().unwrap().clone()
    }

    pub fn failures(&self) -> Vec<String> {
        self.failures.lock().unwrap().iter().cloned().collect()
    }

    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    pub fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    pub fn ends_at(&self, end: u64) {
        self.end.store(end, Ordering::Relaxed);
    }

    pub fn has_ended(&self, next: u64) -> bool {
        next >= self.end.load(Ordering::Relaxed)
    }

    /// How the load went on after `since`. `None` until each producer has an answer.
    pub fn resumed(&self, since: Instant, producers: usize) -> Option<Resumed> {
        let acks = self.acks.lock().unwrap();
        let mut first = vec![None; producers];
        let (mut until, mut longest_pause) = (Instant::now(), Duration::ZERO);
        // The acknowledgements are in the order of their time. Only the newest matter.
        for ack in acks.iter().rev().take_while(|ack| ack.at >= since) {
            longest_pause = longest_pause.max(until.saturating_duration_since(ack.at));
            until = ack.at;
            if ack.begun >= since {
                first[ack.value.producer] = Some(ack.at - since);
            }
        }
        longest_pause = longest_pause.max(until.saturating_duration_since(since));
        let first: Vec<Duration> = first.into_iter().collect::<Option<_>>()?;
        Some(Resumed { first: *first.iter().min()?, last: *first.iter().max()?, longest_pause })
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Resumed {
    /// The time until the first producer had an answer to a new call, and below until all producers had one.
    pub first: Duration,
    pub last: Duration,
    /// The longest time in which no producer had an answer.
    pub longest_pause: Duration,
}
