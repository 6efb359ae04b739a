//! The throughput and latency of this node over the last ten minutes, for the charts of the web UI. `http/activity.rs`
//! adds a step every five seconds and serves the history.

use seedlog_runtime::Mutex;
use serde::Serialize;
use std::collections::VecDeque;

const STEPS_MAX: usize = 120;

/// The last steps, the oldest first.
#[derive(Default)]
pub struct ActivityHistory(Mutex<VecDeque<ActivityStep>>);

impl ActivityHistory {
    pub fn add(&self, step: ActivityStep) {
        let mut steps = self.0.lock();
        steps.push_back(step);
        if steps.len() > STEPS_MAX {
            steps.pop_front();
        }
    }

    pub fn steps(&self) -> Vec<ActivityStep> {
        self.0.lock().iter().cloned().collect()
    }
}

/// The activity during one sampling interval.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ActivityStep {
    /// When the step ended, in milliseconds since 1970.
    at_ms: u64,
    /// Records appended to the log through any node of the cluster.
    appended_records: u64,
    /// What clients appended through this node, and what it read for them.
    produced_records: u64,
    produced_bytes: u64,
    consumed_records: u64,
    consumed_bytes: u64,
    /// How long this node's clients waited for an acknowledgement. Null if there was none.
    ack_ms_p50: Option<f64>,
    ack_ms_p99: Option<f64>,
}

/// A snapshot of the node's cumulative counters.
pub struct ActivityTotals {
    pub appended_records: u64,
    /// Records and bytes.
    pub produced: (u64, u64),
    pub consumed: (u64, u64),
    /// The histogram of acknowledgement latency: the upper bound of each bucket in seconds, and its count.
    pub acks: Vec<(f64, u64)>,
}

impl ActivityTotals {
    /// Returns the difference from the snapshot `before`, as a step that ends at `at_ms`.
    pub fn since(&self, before: &ActivityTotals, at_ms: u64) -> ActivityStep {
        let acks = self.acks.iter().zip(&before.acks).map(|((bound, now), (_, before))| (*bound, now - before));
        let acks: Vec<(f64, u64)> = acks.collect();
        let ack_ms = |share| quantile(&acks, share).map(|seconds| seconds * 1e3);
        ActivityStep {
            at_ms,
            appended_records: self.appended_records.saturating_sub(before.appended_records),
            produced_records: self.produced.0 - before.produced.0,
            produced_bytes: self.produced.1 - before.produced.1,
            consumed_records: self.consumed.0 - before.consumed.0,
            consumed_bytes: self.consumed.1 - before.consumed.1,
            ack_ms_p50: ack_ms(0.5),
            ack_ms_p99: ack_ms(0.99),
        }
    }
}

/// Estimates a quantile of a histogram (`share` is 0.5 for the median) by linear interpolation within its bucket. For
/// the last bucket, which is unbounded, the lower bound is returned.
fn quantile(buckets: &[(f64, u64)], share: f64) -> Option<f64> {
    let all: u64 = buckets.iter().map(|(_, count)| count).sum();
    let mut left = all as f64 * share;
    let mut lower = 0.0;
    for (upper, count) in buckets {
        let count = *count as f64;
        if count > 0.0 && left <= count {
            return Some(if upper.is_finite() { lower + left / count * (upper - lower) } else { lower });
        }
        left -= count;
        lower = *upper;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_lies_inside_its_bucket() {
        let buckets = [(1.0, 0), (2.0, 50), (4.0, 50), (f64::INFINITY, 0)];
        assert_eq!(
            [0.25, 0.5, 0.75, 1.0].map(|share| quantile(&buckets, share)),
            [Some(1.5), Some(2.0), Some(3.0), Some(4.0)]
        );
        assert_eq!(quantile(&[(1.0, 0), (f64::INFINITY, 3)], 0.5), Some(1.0));
        assert_eq!(quantile(&[(1.0, 0)], 0.5), None);
    }

    #[test]
    fn a_step_has_only_what_came_since_the_last_one() {
        let totals = |many: u64| ActivityTotals {
            appended_records: 10 * many,
            produced: (many, 100 * many),
            consumed: (0, 0),
            acks: vec![(0.001, many), (f64::INFINITY, 0)],
        };
        let step = totals(5).since(&totals(3), 7);
        assert_eq!((step.appended_records, step.produced_records, step.produced_bytes), (20, 2, 200));
        assert_eq!((step.at_ms, step.ack_ms_p50), (7, Some(0.5)));
        assert_eq!(totals(5).since(&totals(5), 8).ack_ms_p99, None);
    }
}
