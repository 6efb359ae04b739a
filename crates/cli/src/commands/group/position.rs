//! The value of `seedlog group seek --to`.

use crate::commands::consume::StartAt;
use crate::moment::Moment;
use seedlog_client::{Client, Error, Fetch, GroupPartition, Start};
use std::str::FromStr;
use std::time::Duration;

/// A place in a partition that does not depend on the group's offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    Start,
    End,
    Offset(u64),
    Time(Moment),
}

impl FromStr for Position {
    type Err = String;

    fn from_str(given: &str) -> Result<Position, String> {
        match given.parse() {
            Ok(StartAt::Earliest) => Ok(Position::Start),
            Ok(StartAt::Latest) => Ok(Position::End),
            Ok(StartAt::Time(moment)) => Ok(Position::Time(moment)),
            Ok(StartAt::Offset(number)) if given.starts_with('+') => Err(format!(
                "this is ambiguous; use `--shift-by {number}` to skip ahead, or `--to {number}` for offset {number}"
            )),
            Ok(StartAt::Offset(offset)) => Ok(Position::Offset(offset)),
            Ok(StartAt::Last(count)) => Err(format!(
                "this is ambiguous; use `--shift-by -{count}` to go back from the committed offset, or `--to end \
                 --shift-by -{count}` to go back from the end"
            )),
            Err(_) => {
                Err("expected `start`, `end`, an offset, or a time (2026-11-24T10:00:00Z, @1764000000, -1h)".to_owned())
            }
        }
    }
}

impl Position {
    /// The offset of this position in a partition of `topic`. A time after all records is the end.
    pub async fn offset_in(self, partition: &GroupPartition, topic: &Client, now_ms: u64) -> Result<u64, Error> {
        let end = partition.stable_end();
        let start = match self {
            Position::Start => return Ok(partition.first_offset),
            Position::End => return Ok(end),
            Position::Offset(offset) => return Ok(offset),
            Position::Time(moment) => Start::Time(moment.unix_ms(now_ms)),
        };

        let fetch = Fetch { start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        match topic.partition(partition.partition).fetch(fetch).await {
            Ok(records) => Ok(records.first().map_or(end, |record| record.offset.min(partition.next_offset))),
            Err(error) if error.out_of_range().is_some() => Ok(end),
            Err(error) => Err(error),
        }
    }
}
