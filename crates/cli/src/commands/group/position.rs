//! Parses the value of `seedlog group seek --to`, and resolves it to an offset in each partition.

use crate::args::StartPosition;
use crate::args::moment::{self, Moment};
use seedlog_client::{Client, Error, Fetch, GroupPartition, Start};
use std::str::FromStr;
use std::time::Duration;

/// A place in a partition that does not depend on the group's offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeekPosition {
    Start,
    End,
    Offset(u64),
    Time(Moment),
}

impl FromStr for SeekPosition {
    type Err = String;

    fn from_str(given: &str) -> Result<SeekPosition, String> {
        match given.parse() {
            Ok(StartPosition::Earliest) => Ok(SeekPosition::Start),
            Ok(StartPosition::Latest) => Ok(SeekPosition::End),
            Ok(StartPosition::Time(moment)) => Ok(SeekPosition::Time(moment)),
            Ok(StartPosition::Offset(number)) if given.starts_with('+') => Err(format!(
                "this is ambiguous; use `--shift-by {number}` to skip ahead, or `--to {number}` for offset {number}"
            )),
            Ok(StartPosition::Offset(offset)) => Ok(SeekPosition::Offset(offset)),
            Ok(StartPosition::Last(count)) => Err(format!(
                "this is ambiguous; use `--shift-by -{count}` to go back from the committed offset, or `--to end \
                 --shift-by -{count}` to go back from the end"
            )),
            Err(_) => Err(moment::explain_refusal(given, "`start`, `end`, an offset")),
        }
    }
}

impl SeekPosition {
    /// The offset of this position in a partition of `topic`. A time after all records is the end.
    pub async fn offset_in(self, partition: &GroupPartition, topic: &Client, now_ms: u64) -> Result<u64, Error> {
        let end = partition.stable_end();
        let start = match self {
            SeekPosition::Start => return Ok(partition.first_offset),
            SeekPosition::End => return Ok(end),
            SeekPosition::Offset(offset) => return Ok(offset),
            SeekPosition::Time(moment) => Start::Time(moment.unix_ms(now_ms)),
        };

        let fetch = Fetch { start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        match topic.partition(partition.partition).fetch(fetch).await {
            Ok(records) => Ok(records.first().map_or(end, |record| record.offset.min(partition.next_offset))),
            Err(error) if error.out_of_range().is_some() => Ok(end),
            Err(error) => Err(error),
        }
    }
}
