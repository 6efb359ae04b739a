//! The operating system's clocks and tokio's timers.

use super::{Instant, now};
use std::time::{SystemTime, UNIX_EPOCH};

pub fn wall_nanos() -> u64 {
    // A wall clock before 1970 was never set, so no result would be right.
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

/// Reads the clock directly: the difference of two `std::time::Instant`s takes several hundred instructions, and a
/// record needs about ten readings.
pub fn monotonic_nanos() -> i64 {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is valid for writes. The call cannot fail, because every Unix has this clock.
    unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC, &raw mut now) };
    now.tv_sec * 1_000_000_000 + now.tv_nsec
}

pub async fn sleep_until(deadline: Instant) {
    tokio::time::sleep(deadline - now()).await
}
