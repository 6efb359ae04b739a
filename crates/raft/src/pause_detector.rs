//! [`PauseDetector`]: notices that this process has not run for a while. `pauses.rs` says what follows from that.

use seedlog_runtime::clock::{self, Instant};
use std::sync::Mutex;
use std::time::Duration;

pub(crate) const TICK: Duration = Duration::from_millis(250);
/// A longer gap between two ticks is a pause.
const GAP_MAX: Duration = Duration::from_secs(1);
/// How long the node may need after a pause to accept the waiting connections and read their requests.
pub(crate) const BACKLOG_READ_MAX: Duration = Duration::from_secs(1);

pub(crate) struct PauseDetector(Mutex<Ticks>);

struct Ticks {
    last_at: Instant,
    last_pause: Option<Pause>,
}

#[derive(Clone, Copy)]
pub(crate) struct Pause {
    pub ended_at: Instant,
    pub length: Duration,
}

impl PauseDetector {
    pub fn new() -> PauseDetector {
        PauseDetector(Mutex::new(Ticks { last_at: clock::now(), last_pause: None }))
    }

    pub fn pause_affecting(&self, received_at: Instant) -> Option<Pause> {
        // After a pause, the request's task may run before the one that ticks.
        self.tick().filter(|pause| received_at < pause.ended_at + BACKLOG_READ_MAX)
    }

    /// Notes that the process is running, and returns its last pause.
    pub fn tick(&self) -> Option<Pause> {
        let mut ticks = self.0.lock().expect("no holder panics");
        let now = clock::now();
        let gap = now - std::mem::replace(&mut ticks.last_at, now);
        if gap > GAP_MAX {
            ticks.last_pause = Some(Pause { ended_at: now, length: gap });
            tracing::warn!("this process was paused for {gap:.1?}; clients must repeat the commands that were waiting");
        }
        ticks.last_pause
    }
}
