//! [`Histogram`]: a Prometheus histogram with fixed buckets, for durations or counts. Recording a value takes a few
//! atomic additions, and takes a lock only if the value comes with a trace id.

use crate::{Mutex, clock};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const MICROSECOND: u64 = 1000;
const MILLISECOND: u64 = 1000 * MICROSECOND;
const SECOND: u64 = 1000 * MILLISECOND;

/// The upper bounds for durations, in nanoseconds.
static DURATION_BOUNDS: [u64; 17] = [
    50 * MICROSECOND,
    100 * MICROSECOND,
    250 * MICROSECOND,
    500 * MICROSECOND,
    MILLISECOND,
    2500 * MICROSECOND,
    5 * MILLISECOND,
    10 * MILLISECOND,
    25 * MILLISECOND,
    50 * MILLISECOND,
    100 * MILLISECOND,
    250 * MILLISECOND,
    500 * MILLISECOND,
    SECOND,
    2500 * MILLISECOND,
    5 * SECOND,
    10 * SECOND,
];
static COUNT_BOUNDS: [u64; 11] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 10_000];

pub struct Histogram {
    /// The upper bounds of the buckets. One more bucket has none.
    bounds: &'static [u64],
    /// The divisor that converts recorded values to the unit of a [`Distribution`], such as nanoseconds to seconds.
    scale: f64,
    buckets: Box<[AtomicU64]>,
    sum: AtomicU64,
    exemplars: Mutex<BTreeMap<usize, Exemplar>>,
}

/// The values of a [`Histogram`] at one moment: durations in seconds, or counts.
#[derive(Debug, Clone, PartialEq)]
pub struct Distribution {
    /// The upper bound of each bucket, and how many values are in it and not in a lower one.
    pub buckets: Vec<(f64, u64)>,
    pub sum: f64,
    /// The last value with a trace id, by the position of its bucket.
    pub exemplars: BTreeMap<usize, Exemplar>,
}

/// A value and the trace that explains it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Exemplar {
    pub trace_id: u128,
    pub value: f64,
    /// The wall clock's time of the value.
    pub at_ms: u64,
}

impl Histogram {
    pub fn of_durations() -> Histogram {
        Histogram::new(&DURATION_BOUNDS, SECOND as f64)
    }

    pub fn of_counts() -> Histogram {
        Histogram::new(&COUNT_BOUNDS, 1.0)
    }

    fn new(bounds: &'static [u64], scale: f64) -> Histogram {
        let buckets = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Histogram { bounds, scale, buckets, sum: AtomicU64::new(0), exemplars: Mutex::default() }
    }

    /// Records a value in a histogram of counts.
    pub fn count(&self, value: usize) {
        self.add(value as u64);
    }

    /// Measures how long `f` takes.
    pub fn time<R>(&self, f: impl FnOnce() -> R) -> R {
        let began = clock::now();
        let result = f();
        self.record_duration(began.elapsed());
        result
    }

    pub fn record_duration(&self, duration: Duration) {
        self.add(nanos(duration));
    }

    /// Records a duration. With a trace id, it also becomes its bucket's exemplar.
    pub fn record_traced_duration(&self, duration: Duration, trace_id: Option<u128>) {
        let bucket = self.add(nanos(duration));
        if let Some(trace_id) = trace_id {
            let exemplar = Exemplar { trace_id, value: duration.as_secs_f64(), at_ms: clock::wall_ms() };
            self.exemplars.lock().insert(bucket, exemplar);
        }
    }

    /// Returns the position of the value's bucket.
    fn add(&self, value: u64) -> usize {
        let bucket = self.bounds.iter().position(|bound| value <= *bound).unwrap_or(self.bounds.len());
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum.fetch_add(value, Ordering::Relaxed);
        bucket
    }

    /// Returns the current distribution. The buckets are read one after the other, not atomically.
    pub fn now(&self) -> Distribution {
        let bounds = self.bounds.iter().map(|bound| *bound as f64 / self.scale).chain([f64::INFINITY]);
        Distribution {
            buckets: bounds.zip(self.buckets.iter().map(|count| count.load(Ordering::Relaxed))).collect(),
            sum: self.sum.load(Ordering::Relaxed) as f64 / self.scale,
            exemplars: self.exemplars.lock().clone(),
        }
    }
}

impl Distribution {
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|(_, count)| count).sum()
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(distribution: &Distribution) -> Vec<(f64, u64)> {
        distribution.buckets.iter().copied().filter(|(_, count)| *count > 0).collect()
    }

    #[test]
    fn a_value_is_in_the_first_bucket_that_is_large_enough() {
        let counts = Histogram::of_counts();
        for value in [0, 1, 2, 3, 10_000, 10_001] {
            counts.count(value);
        }
        let now = counts.now();
        assert_eq!(filled(&now), [(1.0, 2), (2.0, 1), (5.0, 1), (10_000.0, 1), (f64::INFINITY, 1)]);
        assert_eq!((now.count(), now.sum), (6, 20_007.0));
    }

    #[tokio::test]
    async fn durations_are_shown_in_seconds_and_keep_the_last_trace_of_each_bucket() {
        let durations = Histogram::of_durations();
        let ms = Duration::from_millis;
        durations.record_duration(ms(1));
        for (duration, trace_id) in [(ms(2), Some(7)), (ms(2), Some(8)), (ms(2), None), (ms(30_000), Some(9))] {
            durations.record_traced_duration(duration, trace_id);
        }
        let now = durations.now();
        assert_eq!(filled(&now), [(0.001, 1), (0.0025, 3), (f64::INFINITY, 1)]);
        assert!((now.sum - 30.007).abs() < 1e-9, "{}", now.sum);
        let traces: Vec<_> = now.exemplars.values().map(|it| (it.trace_id, it.value)).collect();
        assert_eq!(traces, [(8, 0.002), (9, 30.0)]);
    }
}
