//! Where `seedlog consume` stops in each partition.

use super::start::StartAt;
use crate::failure::Failure;
use crate::moment;
use seedlog_client::Record;
use seedlog_runtime::clock;
use std::str::FromStr;

/// The value of `--until`. The record at this place is not printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    Offset(u64),
    /// Milliseconds since 1970.
    Time(i64),
}

impl FromStr for Until {
    type Err = &'static str;

    fn from_str(given: &str) -> Result<Until, Self::Err> {
        match given.parse() {
            // `+10` reads like a number of records.
            Ok(StartAt::Offset(offset)) if !given.starts_with('+') => Ok(Until::Offset(offset)),
            Ok(StartAt::Time(moment)) => Ok(Until::Time(moment.unix_ms(clock::wall_ms()))),
            _ => Err("expected an offset (0, 1, 2, ...) or a time (2026-11-24T10:00:00Z, @1764000000, -1h)"),
        }
    }
}

impl Until {
    /// Whether the partition ends before this record.
    pub fn is_reached_by(self, record: &Record) -> bool {
        match self {
            Until::Offset(offset) => record.offset >= offset,
            Until::Time(ms) => record.timestamp_ms.unwrap_or(record.append_time_ms) >= ms,
        }
    }

    /// Refuses a reversed range, whose empty result would look as if the topic had no such records.
    pub fn check_after(self, from: StartAt) -> Result<(), Failure> {
        let now_ms = clock::wall_ms();
        let [from, until] = match (from, self) {
            (StartAt::Offset(first), Until::Offset(end)) if end < first => [first.to_string(), end.to_string()],
            (StartAt::Time(since), Until::Time(end_ms)) if end_ms < since.unix_ms(now_ms) => {
                [since.unix_ms(now_ms), end_ms].map(moment::shown)
            }
            _ => return Ok(()),
        };
        Err(Failure::usage(format!("--until {until} is before --from {from}")))
    }
}
