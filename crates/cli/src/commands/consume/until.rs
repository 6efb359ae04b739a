//! Where `seedlog consume` stops in each partition.

use super::start::StartPosition;
use crate::failure::Failure;
use crate::moment;
use seedlog_client::Record;
use seedlog_runtime::clock;
use std::str::FromStr;

/// The value of `--until`. The end is exclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndPosition {
    Offset(u64),
    /// Milliseconds since 1970.
    Time(i64),
}

impl FromStr for EndPosition {
    type Err = &'static str;

    fn from_str(given: &str) -> Result<EndPosition, Self::Err> {
        match given.parse() {
            // `+10` is rejected, because the user may mean ten records rather than offset 10.
            Ok(StartPosition::Offset(offset)) if !given.starts_with('+') => Ok(EndPosition::Offset(offset)),
            Ok(StartPosition::Time(moment)) => Ok(EndPosition::Time(moment.unix_ms(clock::wall_ms()))),
            _ => Err("expected an offset (0, 1, 2, ...) or a time (2026-11-24T10:00:00Z, @1764000000, -1h)"),
        }
    }
}

impl EndPosition {
    /// Whether `record` is at or past this position.
    pub fn is_reached_by(self, record: &Record) -> bool {
        match self {
            EndPosition::Offset(offset) => record.offset >= offset,
            EndPosition::Time(ms) => record.timestamp_ms.unwrap_or(record.append_time_ms) >= ms,
        }
    }

    /// Refuses a reversed range, whose empty result would look as if the topic had no such records.
    pub fn check_after(self, from: StartPosition) -> Result<(), Failure> {
        let now_ms = clock::wall_ms();
        let [from, until] = match (from, self) {
            (StartPosition::Offset(first), EndPosition::Offset(end)) if end < first => {
                [first.to_string(), end.to_string()]
            }
            (StartPosition::Time(since), EndPosition::Time(end_ms)) if end_ms < since.unix_ms(now_ms) => {
                [since.unix_ms(now_ms), end_ms].map(moment::format_timestamp)
            }
            _ => return Ok(()),
        };
        Err(Failure::usage(format!("--until {until} is before --from {from}")))
    }
}
