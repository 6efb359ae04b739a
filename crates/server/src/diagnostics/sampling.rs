//! [`Ticker`]: the schedule of the tasks that sample a node's state.

use crate::stopping::StopSignal;
use seedlog_raft::Monitor;
use seedlog_runtime::clock::{self, Instant};
use std::time::Duration;

pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// A tick that is later than this follows a pause of the process.
const DELAY_MAX: Duration = Duration::from_secs(2);

pub struct Ticker {
    next_at: Instant,
}

pub struct Tick {
    /// Whether a whole interval, and not much more, has passed since the last tick.
    pub is_on_time: bool,
    /// Whether the node's state is that of the cluster. A node that catches up would see old writes as a burst, and one
    /// that is cut off would see no commits.
    pub is_current: bool,
}

impl Ticker {
    pub fn new() -> Ticker {
        Ticker { next_at: clock::now() + SAMPLE_INTERVAL }
    }

    /// Waits for the next tick. `None` when the node stops.
    pub async fn next(&mut self, stopping: &StopSignal, monitor: &Monitor) -> Option<Tick> {
        seedlog_runtime::select! {
            () = stopping.wait() => return None,
            () = clock::sleep_until(self.next_at) => {}
        }
        let now = clock::now();
        let is_on_time = now <= self.next_at + DELAY_MAX;
        self.next_at = if is_on_time { self.next_at } else { now } + SAMPLE_INTERVAL;
        Some(Tick { is_on_time, is_current: is_on_time && monitor.why_not_ready().is_none() })
    }
}
