//! Ends a process in which no event happens for a minute. If a task spins without simulated time passing, no check
//! inside the simulation can notice it, and the sweep would never end.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The number of events in this process, which runs one plan.
static EVENTS: AtomicU64 = AtomicU64::new(0);

/// Even on a busy machine, an event happens within this real time.
const SILENCE_MAX: Duration = Duration::from_secs(60);

pub fn record_progress() {
    EVENTS.fetch_add(1, Ordering::Relaxed);
}

/// Starts the watchdog. Must be called before the simulation begins, because a simulation cannot start threads.
pub fn watch() {
    drop(std::thread::spawn(|| {
        let mut before = None;
        loop {
            let now = EVENTS.load(Ordering::Relaxed);
            if before == Some(now) {
                eprintln!("no event for {SILENCE_MAX:?} since event {now}: a task may be spinning");
                std::process::exit(101);
            }
            before = Some(now);
            std::thread::sleep(SILENCE_MAX);
        }
    }));
}
