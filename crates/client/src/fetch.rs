//! Where a read starts, how much it asks for, and what it returns.

use seedlog_api::v1::{self, ConsumeRequest, Record};
use std::time::Duration;

/// Where to start reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Offset(u64),
    Earliest,
    /// The first record that is appended from now on.
    Latest,
    /// The first record whose timestamp is at least this, in milliseconds since 1970. Later records may be older.
    Time(i64),
}

/// A read of a limited number of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fetch {
    pub start: Start,
    pub records_max: u32,
    /// About how many bytes the response may have. 0: the node decides.
    pub bytes_max: u32,
    /// How long the node waits for a record if there is none.
    pub wait: Duration,
}

/// The result of one read.
#[derive(Debug, Clone, PartialEq)]
pub struct Page {
    /// Empty if compaction has removed all records that the read covered.
    pub records: Vec<Record>,
    /// Where the next read continues.
    pub next_offset: u64,
    /// The end of the partition when it was read.
    pub end_offset: u64,
}

impl Fetch {
    pub(crate) fn request(self) -> ConsumeRequest {
        ConsumeRequest {
            max_records: self.records_max.max(1),
            max_bytes: self.bytes_max,
            wait_ms: u32::try_from(self.wait.as_millis()).unwrap_or(u32::MAX),
            ..self.start.request()
        }
    }
}

impl Start {
    pub(crate) fn offset(self) -> Option<u64> {
        match self {
            Start::Offset(offset) => Some(offset),
            _ => None,
        }
    }

    pub(crate) fn time_ms(self) -> Option<i64> {
        match self {
            Start::Time(time_ms) => Some(time_ms),
            _ => None,
        }
    }

    pub(crate) fn request(self) -> ConsumeRequest {
        let at = |start: v1::Start| ConsumeRequest { start: start.into(), ..ConsumeRequest::default() };
        match self {
            Start::Offset(offset) => ConsumeRequest { offset, ..at(v1::Start::Offset) },
            Start::Earliest => at(v1::Start::Earliest),
            Start::Latest => at(v1::Start::Latest),
            Start::Time(start_time_ms) => ConsumeRequest { start_time_ms, ..at(v1::Start::Time) },
        }
    }
}
