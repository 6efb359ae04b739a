//! Detects a clock that is far behind another time, so that the operator learns why append times stand still or do not
//! follow this node's clock.

use std::sync::atomic::{AtomicBool, Ordering};

/// A smaller difference between two clocks is normal.
pub const TOLERATED_MS: u64 = 60_000;

#[derive(Default)]
pub struct LateClock {
    reported: AtomicBool,
}

impl LateClock {
    /// Returns how far the clock is behind `time_ms`, if this is more than normal. Reports it only once until the clock
    /// has caught up.
    pub fn newly_behind(&self, clock_ms: u64, time_ms: u64) -> Option<u64> {
        let behind_ms = time_ms.saturating_sub(clock_ms);
        if behind_ms == 0 {
            self.reported.store(false, Ordering::Relaxed);
        }
        (behind_ms > TOLERATED_MS && !self.reported.swap(true, Ordering::Relaxed)).then_some(behind_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_set_back_is_told_once_until_it_has_caught_up() {
        let late = LateClock::default();
        assert_eq!(late.newly_behind(5_000_000, 5_000_000), None);
        assert_eq!(late.newly_behind(5_000_000 - TOLERATED_MS, 5_000_000), None);
        assert_eq!(late.newly_behind(1_400_000, 5_000_000), Some(3_600_000));
        assert_eq!(late.newly_behind(1_400_001, 5_000_000), None);
        assert_eq!(late.newly_behind(5_000_001, 5_000_000), None);
        assert_eq!(late.newly_behind(1_400_000, 5_000_001), Some(3_600_001));
    }
}
