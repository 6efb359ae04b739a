//! [`HourSeries`]: the means of a few values over the last hour, in steps of 30 seconds.

use std::collections::VecDeque;

pub const STEP_MS: u64 = 30_000;
const STEPS_MAX: u64 = 120;

/// A series of `N` values, which takes at most `512 * (N + 1)` bytes.
#[derive(Default)]
pub struct HourSeries<const N: usize> {
    /// The newest first.
    steps: VecDeque<Step<N>>,
    /// The number of the newest step since 1970.
    newest: u64,
}

#[derive(Clone, Copy)]
struct Step<const N: usize> {
    sums: [f32; N],
    samples: u32,
}

/// The start of each step in the hour before `now_ms`, the oldest first. All times are in milliseconds since 1970.
pub fn steps_until(now_ms: u64) -> impl Iterator<Item = u64> {
    let current = now_ms / STEP_MS;
    ((current + 1).saturating_sub(STEPS_MAX)..=current).map(|step| step * STEP_MS)
}

impl<const N: usize> HourSeries<N> {
    pub fn add(&mut self, at_ms: u64, values: [f32; N]) {
        let number = at_ms / STEP_MS;
        // If the clock was set back, the newest steps lie in the future.
        let future_steps = self.newest.saturating_sub(number).min(self.steps.len() as u64);
        self.steps.drain(..future_steps as usize);

        let new_steps = number.saturating_sub(self.newest).min(STEPS_MAX);
        for _ in 0..if self.steps.is_empty() { 1 } else { new_steps } {
            self.steps.push_front(Step { sums: [0.0; N], samples: 0 });
            self.steps.truncate(STEPS_MAX as usize);
        }
        self.newest = number;

        let step = &mut self.steps[0];
        step.samples += 1;
        for (sum, value) in step.sums.iter_mut().zip(values) {
            *sum += value;
        }
    }

    /// The means of the step that contains `at_ms`. `None` if it has no sample.
    pub fn mean_at(&self, at_ms: u64) -> Option<[f32; N]> {
        let age = self.newest.checked_sub(at_ms / STEP_MS)?;
        let step = self.steps.get(age as usize).filter(|step| step.samples > 0)?;
        Some(step.sums.map(|sum| sum / step.samples as f32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_has_the_means_of_one_hour_with_its_gaps() {
        let mut series = HourSeries::default();
        let day_ms = 86_400_000;
        for at_ms in (0..day_ms).step_by(5000).filter(|at_ms| at_ms / STEP_MS % 2 == 1) {
            series.add(at_ms, [(at_ms % STEP_MS) as f32]);
        }
        let means: Vec<_> = steps_until(day_ms - 1).map(|at_ms| series.mean_at(at_ms)).collect();
        assert_eq!(means, [None, Some([12_500.0])].repeat(60));
        assert_eq!((series.mean_at(STEP_MS), series.steps.capacity()), (None, 128));
    }

    #[test]
    fn a_clock_that_is_set_back_discards_the_future() {
        let mut series = HourSeries::default();
        for step in [10, 11, 12, 11] {
            series.add(step * STEP_MS, [step as f32]);
        }
        assert_eq!([10, 11, 12].map(|step| series.mean_at(step * STEP_MS)), [Some([10.0]), Some([11.0]), None]);
        series.add(0, [1.0]);
        assert_eq!((series.mean_at(0), series.steps.len()), (Some([1.0]), 1));
    }
}
