//! Where `seedlog consume` stops in each partition.

use crate::args::{StartPosition, moment};
use crate::failure::Failure;
use seedlog_client::Topic;
use seedlog_runtime::clock;
use std::str::FromStr;

/// The Unix time of September 2001, in seconds.
const UNIX_TIME_MIN: u64 = 1_000_000_000;

/// The value of `--until`. The end is exclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndPosition {
    Offset(u64),
    /// Milliseconds since 1970.
    Time(i64),
}

impl FromStr for EndPosition {
    type Err = String;

    fn from_str(given: &str) -> Result<EndPosition, String> {
        match given.parse() {
            // `+10` is rejected, because the user may mean ten records rather than offset 10.
            Ok(StartPosition::Offset(offset)) if !given.starts_with('+') => Ok(EndPosition::Offset(offset)),
            Ok(StartPosition::Time(moment)) => Ok(EndPosition::Time(moment.unix_ms(clock::wall_ms()))),
            _ => Err(moment::explain_refusal(given, "an offset (0, 1, 2, ...)")),
        }
    }
}

impl EndPosition {
    /// Refuses an offset that is far more likely a Unix time without its `@`.
    pub fn check_is_no_unix_time(self, topic: &Topic) -> Result<(), Failure> {
        let end = topic.partitions.iter().map(|partition| partition.next_offset).max().unwrap_or(0);
        match self {
            EndPosition::Offset(offset) if offset >= UNIX_TIME_MIN && offset / 2 > end => Err(Failure::usage(format!(
                "--until {offset} is far past the last offset, {end}; for a Unix time, write --until @{offset}"
            ))),
            _ => Ok(()),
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
