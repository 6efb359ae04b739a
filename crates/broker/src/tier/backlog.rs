//! [`BacklogTrend`]: notices a bucket that works, but is too slow.

use seedlog_runtime::clock::Instant;
use std::time::Duration;

/// The backlog counts as growing if it has grown by this much within a window of at least this length.
const GROWTH_BYTES_MIN: u64 = 16 << 20;
const WINDOW: Duration = Duration::from_secs(120);

#[derive(Default)]
pub(super) struct BacklogTrend {
    /// The time and the backlog when the current window began.
    window_start: Option<(Instant, u64)>,
    /// The backlog, while it is growing.
    pub growing_bytes: Option<u64>,
}

impl BacklogTrend {
    pub fn note(&mut self, now: Instant, bytes: u64) {
        match self.window_start {
            Some((start, earlier)) if bytes > earlier && now < start + WINDOW => {}
            Some((_, earlier)) => {
                self.growing_bytes = (bytes >= earlier + GROWTH_BYTES_MIN).then_some(bytes);
                self.window_start = Some((now, bytes));
            }
            None => self.window_start = Some((now, bytes)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_growth_counts() {
        let mut trend = BacklogTrend::default();
        let start = seedlog_runtime::clock::now();
        let samples = [(0, 0), (60, 900), (90, 0), (200, 50), (220, 60), (230, 70), (240, 40), (400, 45)];
        let growing = samples.map(|(seconds, mib): (u64, u64)| {
            trend.note(start + Duration::from_secs(seconds), mib << 20);
            trend.growing_bytes.is_some()
        });
        assert_eq!(growing, [false, false, false, false, true, true, false, false]);
    }
}
