//! Finds the records of some batches that meet the conditions of a search. This module reads no disk, but it blocks if
//! a record names a schema that the node must ask its registry for.

use super::conditions::{Conditions, Outcome};
use crate::decoding::{decode_record, decoded_bytes};
use crate::error::malformed;
use bytes::Bytes;
use seedlog_api::v1::{DecodedRecord, Header, Record, SearchRequest, StoredBatch};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX, record_bytes};
use seedlog_records::{BadBatch, Batch, Records};
use seedlog_schemas::{DecodeError, Decoder, RegistryView};
use std::collections::VecDeque;
use std::ops::Range;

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
    pub conditions: Conditions,
    /// Whether the caller wants the matches decoded.
    decodes_matches: bool,
    registry: Option<RegistryView>,
}

/// A record that meets the conditions. It is a copy, so it does not keep its batch in memory.
pub struct Match {
    pub record: Record,
    pub decoded: Option<Box<DecodedRecord>>,
    /// The part of [`FilterOutput::undecoded`] that precedes this record in the direction of the search.
    pub undecoded_before: u64,
}

struct BatchToSearch<'a> {
    stored: &'a StoredBatch,
    records: &'a Records,
    /// The search ends before this offset.
    end_offset: u64,
}

/// A match within its batch.
struct BatchMatch<'a> {
    record: seedlog_records::Record<'a>,
    undecoded_before: u64,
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
    /// The matching records in search order.
    pub matches: Vec<Match>,
    /// How many of the examined records might match, but could not be decoded.
    pub undecoded: u64,
    pub decode_failures: DecodeFailures,
    /// The examined offsets end here in a forward search, and begin here in a backward search.
    pub boundary: u64,
    /// The approximate timestamp at the boundary. `None` if there was no batch.
    pub reached_ms: Option<i64>,
    /// The size of the examined batches, as far as they were decompressed, and of the JSON that they were decoded to.
    pub bytes: usize,
}

/// Why records could not be decoded.
#[derive(Default)]
pub struct DecodeFailures {
    /// Names the first such record, and its reason.
    pub first: Option<String>,
    pub has_transient: bool,
}

impl DecodeFailures {
    fn add(&mut self, partition: u32, offset: u64, error: &DecodeError) {
        self.first.get_or_insert_with(|| format!("offset {offset} of partition {partition}: {error}"));
        self.has_transient |= error.is_transient();
    }

    pub fn extend(&mut self, later: DecodeFailures) {
        self.first = self.first.take().or(later.first);
        self.has_transient |= later.has_transient;
    }
}

impl Match {
    /// The approximate memory, in bytes.
    pub fn memory(&self) -> usize {
        let Match { record, decoded, .. } = self;
        let plain_bytes = size_of::<Record>() + record.headers.len() * size_of::<Header>() + record_bytes(record);
        plain_bytes + decoded.as_deref().map_or(0, decoded_bytes)
    }
}

impl Filter {
    /// # Errors
    /// If a condition is invalid, or if the time range ends before its start.
    pub fn new(request: &SearchRequest, registry: Option<RegistryView>) -> Result<Filter, ApiError> {
        let SearchRequest { since_ms, until_ms, newest_first, .. } = *request;
        if let Some((since_ms, until_ms)) = since_ms.zip(until_ms)
            && until_ms < since_ms
        {
            return Err(malformed(format!("until_ms is {until_ms}, which is before since_ms, {since_ms}")));
        }

        let conditions = Conditions::new(request)?;
        let direction = if newest_first { Direction::Backward } else { Direction::Forward };
        Ok(Filter { direction, since_ms, until_ms, conditions, decodes_matches: request.decode, registry })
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
        let mut decoder = Decoder::new(self.registry.clone());

        for stored in &batches {
            if examined.bytes >= EXAMINED_BYTES_MAX || decoder.is_due_for_renewal() {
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
            let output_bytes = decoder.output_bytes();
            let batch = BatchToSearch { stored, records: &records, end_offset: offsets.end };
            let batch_matches = self.matches_in(batch, limits.records_max, &mut decoder, &mut examined)?;
            examined.bytes += records.bytes().len() + decoder.output_bytes() - output_bytes;

            for BatchMatch { record, undecoded_before } in batch_matches {
                let record = stored.record(record, Bytes::copy_from_slice);
                let past_record = self.boundary_after(record.offset..record.offset + 1);
                examined.reached_ms = record.timestamp_ms;
                let decoded = self.decodes_matches.then(|| decode_record(&mut decoder, &record).into());
                let found = Match { record, decoded, undecoded_before };
                match_bytes += found.memory();
                examined.matches.push(found);

                let is_full = examined.matches.len() >= limits.records_max || match_bytes >= limits.bytes_max;
                // Without conditions, no schema of this batch was needed before, and it may name very many.
                if is_full || (self.conditions.is_empty() && decoder.is_due_for_renewal()) {
                    return Ok(FilterOutput { boundary: past_record, undecoded: undecoded_before, ..examined });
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

    /// The first `count_max` matches of one batch, in the direction of the search. Adds the records that could not be
    /// decoded to `examined`.
    fn matches_in<'a>(
        &self,
        BatchToSearch { stored, records, end_offset }: BatchToSearch<'a>,
        count_max: usize,
        decoder: &mut Decoder,
        examined: &mut FilterOutput,
    ) -> Result<VecDeque<BatchMatch<'a>>, BadBatch> {
        let mut found = VecDeque::new();
        let Some(conditions) = self.conditions.for_batch(records.bytes()) else { return Ok(found) };

        let undecoded_at_start = examined.undecoded;
        for record in records.iter_from(stored.skip) {
            let record = record?;
            let offset = stored.first_offset + u64::from(record.offset_delta);
            if offset >= end_offset {
                break;
            }
            if !self.is_in_time(stored.timestamp_ms(record.timestamp_ms)) {
                continue;
            }
            match conditions.check(&record, decoder) {
                Outcome::Match => {}
                Outcome::NoMatch => continue,
                Outcome::Undecoded(error) => {
                    examined.undecoded += 1;
                    examined.decode_failures.add(stored.partition, offset, &error);
                    continue;
                }
            }

            let batch_match = BatchMatch { record, undecoded_before: examined.undecoded };
            match self.direction {
                Direction::Forward if found.len() == count_max => break,
                Direction::Forward => found.push_back(batch_match),
                Direction::Backward => {
                    found.push_front(batch_match);
                    found.truncate(count_max);
                }
            }
        }

        // A batch can only be read forwards, so the records that were counted after a match are those that precede it.
        if self.direction == Direction::Backward {
            for batch_match in &mut found {
                batch_match.undecoded_before = undecoded_at_start + examined.undecoded - batch_match.undecoded_before;
            }
        }
        Ok(found)
    }

    fn is_in_time(&self, timestamp_ms: i64) -> bool {
        self.since_ms.is_none_or(|since_ms| timestamp_ms >= since_ms)
            && self.until_ms.is_none_or(|until_ms| timestamp_ms < until_ms)
    }
}
