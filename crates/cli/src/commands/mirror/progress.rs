//! Shows the progress of a mirror, with its rate and the remaining time.

use super::status::failures_json;
use crate::output::{counted, progress};
use indicatif::{HumanBytes, HumanDuration};
use seedlog_mirror::{MirrorError, Progress};
use seedlog_runtime::clock::{self, Instant};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::Duration;

/// How often the progress line is drawn. Without a terminal, a line is logged instead, every `LOG_INTERVAL`.
const DRAW_INTERVAL: Duration = Duration::from_millis(500);
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The rate and the remaining time are averages over this time.
const AVERAGE_OVER: Duration = Duration::from_secs(60);

/// Shows the progress until the future is dropped.
pub async fn show<T>(current: impl Fn() -> Progress) -> T {
    let bar = progress::bar(None, "{spinner} {msg}").with_finish(indicatif::ProgressFinish::AndClear);
    let mut history = History::default();
    let mut logged_at = clock::now();
    loop {
        clock::sleep(DRAW_INTERVAL).await;
        let progress = current();
        history.add(&progress, clock::now());
        let text = format!("{}{}{}", counts_text(&progress), history.forecast_text(), failures_text(&progress));
        if bar.is_hidden() && logged_at.elapsed() >= LOG_INTERVAL {
            logged_at = clock::now();
            tracing::info!(lag = progress.lag, copied = progress.copied, "mirroring: {text}");
        }
        bar.set_message(text);
        bar.tick();
    }
}

#[derive(Default)]
struct History(VecDeque<Sample>);

struct Sample {
    at: Instant,
    lag: u64,
    copied_bytes: u64,
}

impl History {
    fn add(&mut self, progress: &Progress, now: Instant) {
        self.0.extend(progress.lag.map(|lag| Sample { at: now, lag, copied_bytes: progress.copied_bytes }));
        self.0.retain(|sample| sample.at + AVERAGE_OVER >= now);
    }

    /// Empty unless the lag is shrinking. New records at the source count, because they make it shrink more slowly.
    fn forecast_text(&self) -> String {
        let Some((first, last)) = self.0.front().zip(self.0.back()) else { return String::new() };
        if last.lag == 0 || last.lag >= first.lag {
            return String::new();
        }
        let seconds = (last.at - first.at).as_secs_f64();
        let rate = HumanBytes(((last.copied_bytes - first.copied_bytes) as f64 / seconds) as u64);
        let remaining_seconds = (seconds * last.lag as f64 / (first.lag - last.lag) as f64).min(u32::MAX.into());
        format!(", {rate}/s, about {} left", HumanDuration(Duration::from_secs_f64(remaining_seconds.max(1.0))))
    }
}

pub fn summary_text(progress: &Progress) -> String {
    format!("{}{}\n", counts_text(progress), failures_text(progress))
}

/// Null stands for an unknown value.
pub fn summary_json(progress: &Progress) -> Value {
    json!({ "lag": progress.lag, "copied": progress.copied, "failed_topics": failures_json(&progress.failed_topics) })
}

fn counts_text(progress: &Progress) -> String {
    let lag = progress.lag.map_or_else(|| "?".to_owned(), |lag| lag.to_string());
    format!("{} copied, lag {lag}", counted(progress.copied, "record"))
}

/// Empty if no topic has failed.
fn failures_text(progress: &Progress) -> String {
    let failures = progress.failed_topics.values().filter(|error| !matches!(error, MirrorError::Closing { .. }));
    match failures.count() as u64 {
        0 if progress.failed_topics.is_empty() => String::new(),
        0 => "; group offsets are held back by a cutover".to_owned(),
        count => format!("; group offsets are held back by {}", counted(count, "failed topic")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_lag_is_a_question_mark() {
        assert_eq!(
            counts_text(&Progress { lag: Some(7), copied: 2, ..Progress::default() }),
            "2 records copied, lag 7"
        );
        assert_eq!(counts_text(&Progress::default()), "0 records copied, lag ?");
        assert_eq!(summary_json(&Progress::default())["lag"], Value::Null);
    }

    #[test]
    fn the_remaining_time_follows_from_the_last_minute() {
        let start = clock::now();
        let mut history = History::default();
        let mut forecast = |second, lag, mib: u64| {
            let progress = Progress { lag: Some(lag), copied_bytes: mib << 20, ..Progress::default() };
            history.add(&progress, start + Duration::from_secs(second));
            history.forecast_text()
        };
        assert_eq!(forecast(0, 9000, 0), "");
        assert_eq!(forecast(30, 1000, 30), ", 1.00 MiB/s, about 4 seconds left");
        assert_eq!(forecast(80, 900, 130), ", 2.00 MiB/s, about 8 minutes left");
        assert_eq!(forecast(90, 2000, 140), "");
    }
}
