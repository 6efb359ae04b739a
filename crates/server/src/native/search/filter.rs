//! Matches records against the conditions of a search: key, text and time range. This module does no I/O.

use crate::error::malformed;
use bytes::Bytes;
use regex::bytes::{Regex, RegexBuilder};
use seedlog_api::v1::{Header, Record, SearchRequest, StoredBatch};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX, record_bytes};
use seedlog_records::{BadBatch, Batch, Records};
use std::collections::VecDeque;
use std::ops::Range;

const TEXT_BYTES_MAX: usize = 1024;
/// [`Filter::examine`] takes no further batch after this many bytes. A small read can decompress to gigabytes.
const EXAMINED_BYTES_MAX: usize = 8 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Forward,
    Backward,
}

pub struct Filter {
    pub direction: Direction,
    pub since_ms: Option<i64>,
    until_ms: Option<i64>,
    key: Option<Bytes>,
    text: Option<Regex>,
}

/// [`Filter::examine`] ends with the match that reaches one of these.
#[derive(Clone, Copy)]
pub struct MatchLimits {
    pub records_max: usize,
    pub bytes_max: usize,
}

/// The matches that [`Filter::examine`] has found, and how far it got.
#[derive(Default)]
pub struct FilterOutput {
    /// The matching records in search order. They are copies, so they do not keep their batches in memory.
    pub matches: Vec<Record>,
    /// The examined offsets end here in a forward search, and begin here in a backward search.
    pub boundary: u64,
    /// The approximate timestamp at the boundary. `None` if there was no batch.
    pub reached_ms: Option<i64>,
    /// The size of the examined batches, as far as they were decompressed.
    pub bytes: usize,
}

/// The approximate memory of a match, in bytes.
pub fn memory_of(record: &Record) -> usize {
    size_of::<Record>() + record.headers.len() * size_of::<Header>() + record_bytes(record)
}

impl Filter {
    /// # Errors
    /// If the text is too long, or if the time range ends before its start.
    pub fn new(request: &SearchRequest) -> Result<Filter, ApiError> {
        let SearchRequest { since_ms, until_ms, newest_first, .. } = *request;
        if let Some((since_ms, until_ms)) = since_ms.zip(until_ms)
            && until_ms < since_ms
        {
            return Err(malformed(format!("until_ms is {until_ms}, which is before since_ms, {since_ms}")));
        }

        let text = match request.text.len() {
            0 => None,
            1..=TEXT_BYTES_MAX => {
                let built = RegexBuilder::new(&regex::escape(&request.text)).case_insensitive(true).build();
                Some(built.map_err(|error| malformed(format!("cannot search for this text: {error}")))?)
            }
            bytes => {
                return Err(malformed(format!("the search text has {bytes} bytes, the limit is {TEXT_BYTES_MAX}")));
            }
        };
        let direction = if newest_first { Direction::Backward } else { Direction::Forward };
        Ok(Filter { direction, since_ms, until_ms, key: request.key.clone(), text })
    }

    /// Finds the first matches among `offsets`. `batches` ascend, and have all records of these offsets.
    ///
    /// # Errors
    /// If a batch does not decode.
    pub fn examine(
        &self,
        mut batches: Vec<StoredBatch>,
        offsets: Range<u64>,
        limits: MatchLimits,
    ) -> Result<FilterOutput, BadBatch> {
        if self.direction == Direction::Backward {
            batches.reverse();
        }
        let mut examined = FilterOutput::default();
        let mut match_bytes = 0;

        for stored in &batches {
            if examined.bytes >= EXAMINED_BYTES_MAX {
                return Ok(examined);
            }
            let batch = Batch::parse(stored.batch.clone())?;
            let newest_ms = stored.timestamp_ms(Batch::timestamp_ms_max_of(&stored.batch));
            examined.reached_ms = Some(newest_ms);
            examined.boundary = self.boundary_after(stored.first_offset..stored.first_offset + u64::from(batch.span()));
            if self.since_ms.is_some_and(|since_ms| newest_ms < since_ms) {
                examined.bytes += stored.batch.len();
                continue;
            }

            let records = batch.records(DECOMPRESSED_BYTES_MAX)?;
            examined.bytes += records.bytes().len();
            for found in self.matches_in(stored, &records, offsets.end, limits.records_max)? {
                let record = stored.record(found, Bytes::copy_from_slice);
                let past_record = self.boundary_after(record.offset..record.offset + 1);
                examined.reached_ms = record.timestamp_ms;
                match_bytes += memory_of(&record);
                examined.matches.push(record);
                if examined.matches.len() >= limits.records_max || match_bytes >= limits.bytes_max {
                    return Ok(FilterOutput { boundary: past_record, ..examined });
                }
            }
        }
        Ok(FilterOutput { boundary: self.boundary_after(offsets), ..examined })
    }

    /// The boundary of a search that has just passed these offsets.
    fn boundary_after(&self, offsets: Range<u64>) -> u64 {
        match self.direction {
            Direction::Forward => offsets.end,
            Direction::Backward => offsets.start,
        }
    }

    /// The first `count_max` matches of one batch before `end_offset`, in the direction of the search.
    fn matches_in<'a>(
        &self,
        stored: &StoredBatch,
        records: &'a Records,
        end_offset: u64,
        count_max: usize,
    ) -> Result<VecDeque<seedlog_records::Record<'a>>, BadBatch> {
        let mut found = VecDeque::new();
        // One pass over the whole batch is much faster than one for each field.
        if self.text.as_ref().is_some_and(|text| !text.is_match(records.bytes())) {
            return Ok(found);
        }

        for record in records.iter_from(stored.skip) {
            let record = record?;
            if stored.first_offset + u64::from(record.offset_delta) >= end_offset {
                break;
            }
            if !self.is_match(&record, stored.timestamp_ms(record.timestamp_ms)) {
                continue;
            }
            match self.direction {
                Direction::Forward if found.len() == count_max => break,
                Direction::Forward => found.push_back(record),
                Direction::Backward => {
                    found.push_front(record);
                    found.truncate(count_max);
                }
            }
        }
        Ok(found)
    }

    fn is_match(&self, record: &seedlog_records::Record<'_>, timestamp_ms: i64) -> bool {
        let has_text = |text: &Regex| {
            let headers = record.headers.clone().flat_map(|(name, value)| [Some(name.as_bytes()), value]);
            [record.key, record.value].into_iter().chain(headers).flatten().any(|field| text.is_match(field))
        };
        self.since_ms.is_none_or(|since_ms| timestamp_ms >= since_ms)
            && self.until_ms.is_none_or(|until_ms| timestamp_ms < until_ms)
            && self.key.as_deref().is_none_or(|key| record.key == Some(key))
            && self.text.as_ref().is_none_or(has_text)
    }
}
