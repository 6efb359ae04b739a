//! Searches one partition during one step of a search, forwards or backwards.
//!
//! A [`SearchCursor`] reads a window of offsets at a time, filters it, and buffers the matches until the merge in
//! `mod.rs` takes them. At the end of the step, its remaining range is returned to the client for the next request.

use super::filter::{DecodeFailures, Direction, Filter, Match, MatchLimits};
use crate::error::malformed;
use crate::limits::{READ_BYTES_MAX, READ_RECORDS_MAX};
use crate::read::{ReadLimits, Reader};
use seedlog_api::ApiError;
use seedlog_api::v1::{SearchOrigin, SearchRange, StoredBatch};
use seedlog_runtime::blocking;
use seedlog_runtime::memory::Charge;
use seedlog_state::topics::PartitionState;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// A smaller read takes about as long as one of this size.
const READ_BYTES_MIN: usize = 16 << 10;

/// What the cursors of one step share.
pub struct SearchStep {
    pub filter: Filter,
    pub limits: MatchLimits,
    /// The size of a cursor's first read. It is small, because a few records often fill the response.
    pub first_read_bytes: usize,
    /// Limits concurrent searches. It is stored here so that a blocking thread holds it even if the call is cancelled.
    pub _permit: OwnedSemaphorePermit,
}

pub struct SearchCursor {
    reader: Reader,
    step: Arc<SearchStep>,
    /// The offsets that have not been examined. The start never exceeds the end.
    unread: Range<u64>,
    /// The matches of the last read that the response does not have yet.
    matches: VecDeque<PendingMatch>,
    /// The timestamp at which the last read ended. `None` before the first read of the whole search.
    reached_ms: Option<i64>,
    /// The cursor's time before its first read: a bound that no timestamp precedes in the direction of the search.
    start_ms: i64,
    /// The number of offsets for the next read.
    window_offsets: u64,
    last_read_bytes: usize,
    /// The partition's end and compaction revision when the search began. `None` if the client has chosen the end.
    origin: Option<SearchOrigin>,
    /// The size of the range that the step has begun with.
    initial_offsets: u64,
    /// The part of `initial_offsets` that was deleted before the search reached it.
    pub deleted_offsets: u64,
    /// The number of requested offsets that cannot be searched yet because of an open transaction.
    pub held_back_offsets: u64,
    /// The records that could not be decoded in all reads before the last one, and in the last one.
    earlier_undecoded: u64,
    last_undecoded: u64,
    pub decode_failures: DecodeFailures,
}

struct PendingMatch {
    found: Match,
    /// The sort key for the merge: the earliest timestamp (the latest, when searching backwards) of this match and the
    /// buffered ones after it. With its own timestamp, one outlier would hold up the rest of its partition.
    merge_ms: i64,
}

/// A range of offsets, and the batches that cover it.
struct ReadWindow {
    offsets: Range<u64>,
    batches: Vec<StoredBatch>,
}

impl SearchCursor {
    /// # Errors
    /// If the range ends before its start, or if the topic was deleted.
    pub fn new(reader: Reader, step: Arc<SearchStep>, range: &SearchRange) -> Result<SearchCursor, ApiError> {
        let SearchRange { partition, first_offset, end_offset, reached_ms, origin } = *range;
        let has_end = end_offset.is_some();
        let end_offset = end_offset.unwrap_or(u64::MAX);
        if end_offset < first_offset {
            let what =
                format!("the range of partition {partition} ends at {end_offset}, before its start {first_offset}");
            return Err(malformed(what));
        }
        let state = reader.state()?;
        let end = end_offset.min(state.stable_end());
        let start = first_offset.max(state.first_offset).min(end);
        let deleted_offsets = if has_end { start.saturating_sub(first_offset) } else { 0 };

        let offsets_per_byte = (state.next_offset - state.first_offset) as f64 / state.total_bytes().max(1) as f64;
        let start_ms = match step.filter.direction {
            Direction::Forward => i64::MIN,
            Direction::Backward => reader.timestamp_ms_max()?,
        };
        Ok(SearchCursor {
            reader,
            unread: start..end,
            matches: VecDeque::new(),
            reached_ms,
            start_ms,
            window_offsets: (offsets_per_byte * step.first_read_bytes.max(READ_BYTES_MIN) as f64).max(1.0) as u64,
            last_read_bytes: 0,
            origin: if has_end { origin } else { (start < end).then(|| origin_of(&state)) },
            initial_offsets: end - start + deleted_offsets,
            deleted_offsets,
            held_back_offsets: end_offset.min(state.next_offset).saturating_sub(end.max(first_offset)),
            earlier_undecoded: 0,
            last_undecoded: 0,
            decode_failures: DecodeFailures::default(),
            step,
        })
    }

    /// The offsets that are unread, or whose matches the response does not have.
    fn remaining(&self) -> Range<u64> {
        match (self.matches.front().map(|next| &next.found.record), self.step.filter.direction) {
            (None, _) => self.unread.clone(),
            (Some(next), Direction::Forward) => next.offset..self.unread.end,
            (Some(next), Direction::Backward) => self.unread.start..next.offset + 1,
        }
    }

    /// The number of offsets that this step has covered.
    pub fn searched_offsets(&self) -> u64 {
        let remaining = self.remaining();
        self.initial_offsets - self.deleted_offsets - (remaining.end - remaining.start)
    }

    /// The number of records among [`SearchCursor::searched_offsets`] that could not be decoded.
    pub fn undecoded_records(&self) -> u64 {
        self.earlier_undecoded + self.matches.front().map_or(self.last_undecoded, |next| next.found.undecoded_before)
    }

    /// Where the next step continues. `None` if the search of this partition is complete.
    pub fn to_range(&self) -> Option<SearchRange> {
        let remaining = self.remaining();
        if remaining.is_empty() {
            return self.range_after_compaction();
        }
        Some(SearchRange {
            partition: self.reader.number,
            first_offset: remaining.start,
            end_offset: Some(remaining.end),
            reached_ms: self.time_ms(),
            origin: self.origin,
        })
    }

    /// Returns the offsets appended since the search began, if the partition has been compacted meanwhile. Compaction
    /// may have removed a record in favour of one of these, so the search could otherwise miss a key that always
    /// existed.
    fn range_after_compaction(&self) -> Option<SearchRange> {
        let then = self.origin?;
        let now = origin_of(&self.reader.state().ok()?);
        if now.compaction_revision == then.compaction_revision || now.end_offset <= then.end_offset {
            return None;
        }
        Some(SearchRange {
            partition: self.reader.number,
            first_offset: then.end_offset,
            end_offset: Some(now.end_offset),
            reached_ms: None,
            origin: Some(now),
        })
    }

    fn time_ms(&self) -> Option<i64> {
        self.matches.front().map(|next| next.merge_ms).or(self.reached_ms)
    }

    /// The cursor with the highest priority comes next. `None` if the search of this partition is complete.
    pub fn priority(&self) -> Option<i64> {
        let time_ms = self.time_ms().unwrap_or(self.start_ms);
        let priority = match self.step.filter.direction {
            Direction::Forward => time_ms.saturating_neg(),
            Direction::Backward => time_ms,
        };
        (!self.remaining().is_empty()).then_some(priority)
    }

    /// Whether the priority is meaningful. In a forward search, the first timestamp is unknown until the first read.
    pub fn has_known_priority(&self) -> bool {
        self.reached_ms.is_some() || self.step.filter.direction == Direction::Backward || self.remaining().is_empty()
    }

    pub fn take_match(&mut self) -> Option<Match> {
        self.matches.pop_front().map(|next| next.found)
    }

    /// The memory that the buffered matches take.
    pub fn match_bytes(&self) -> usize {
        self.matches.iter().map(|waiting| waiting.found.memory()).sum()
    }

    /// The number of bytes that the last read counts against the limit of the step.
    pub fn last_read_bytes(&self) -> usize {
        self.last_read_bytes
    }

    /// Examines at least one more offset. The earlier matches must have been taken.
    pub async fn read(&mut self) -> Result<(), ApiError> {
        // Before the first read, skip the offsets that are known to be too old.
        if self.reached_ms.is_none()
            && let Some(since_ms) = self.step.filter.since_ms
        {
            let candidates = self.reader.candidates_since(self.unread.clone(), since_ms).await?;
            self.unread.start = candidates.map_or(self.unread.end, |candidates| candidates.start);
        }

        self.last_read_bytes = READ_BYTES_MIN;
        let mut charge = self.reader.service.caller().account.charge(0);
        let Some(ReadWindow { offsets, batches }) = self.read_window(&mut charge).await? else { return Ok(()) };

        let step = self.step.clone();
        let first_offset = offsets.start;
        let examined = blocking(move || step.filter.examine(batches, offsets, step.limits)).await.map_err(|bad| {
            ApiError::Internal { what: format!("a batch at or after offset {first_offset} is invalid: {bad}") }
        })?;

        match self.step.filter.direction {
            Direction::Forward => self.unread.start = examined.boundary,
            Direction::Backward => self.unread.end = examined.boundary,
        }
        self.matches = with_merge_times(examined.matches, self.step.filter.direction);
        self.earlier_undecoded += self.last_undecoded;
        self.last_undecoded = examined.undecoded;
        self.decode_failures.extend(examined.decode_failures);
        self.reached_ms = examined.reached_ms.or(self.reached_ms);
        self.last_read_bytes = examined.bytes.max(charge.bytes()).max(READ_BYTES_MIN);
        if examined.bytes < READ_BYTES_MAX / 2 {
            self.window_offsets = self.window_offsets.saturating_mul(2);
        }
        Ok(())
    }

    /// Reads the next unread offsets. `None` if a trim has left none.
    ///
    /// The log can only be read forwards. To go backwards, the cursor guesses how many offsets fit into one read, and
    /// tries at most half as many if the read does not reach their end.
    async fn read_window(&mut self, charge: &mut Charge) -> Result<Option<ReadWindow>, ApiError> {
        let direction = self.step.filter.direction;
        while !self.unread.is_empty() {
            let Range { start, end } = self.unread;
            let count = self.window_offsets.min(end - start);
            let from = if direction == Direction::Forward { start } else { end - count };
            let records_max = count.min(READ_RECORDS_MAX as u64) as usize;
            let limits = ReadLimits { records_max, bytes_max: 2 * READ_BYTES_MAX };

            charge.set(0);
            let read = match self.reader.batches(from, limits, charge, |length| length).await {
                Err(ApiError::OffsetOutOfRange { first, .. }) if first > from => {
                    self.deleted_offsets += first.min(end) - start;
                    self.unread.start = first.min(end);
                    continue;
                }
                read => read?,
            };
            if direction == Direction::Backward && read.next_offset < end {
                self.window_offsets = (read.next_offset - from).min(end - read.next_offset);
                continue;
            }

            // The first batch is examined completely, so that the next read does not need it again.
            let first_read = read.batches.first().map_or(from, |first| first.first_offset.min(from));
            let offsets = first_read.max(start).max(read.partition.first_offset)..read.next_offset.min(end);
            let types = self.reader.partition.timestamp_types();
            let wanted = read.batches.iter().filter(|stored| stored.first_offset < offsets.end);
            let batches = wanted.map(|stored| self.reader.to_message(stored, offsets.start, &types)).collect();
            return Ok(Some(ReadWindow { offsets, batches }));
        }
        Ok(None)
    }
}

fn origin_of(state: &PartitionState) -> SearchOrigin {
    SearchOrigin { end_offset: state.stable_end(), compaction_revision: state.compaction.revision }
}

fn with_merge_times(records: Vec<Match>, direction: Direction) -> VecDeque<PendingMatch> {
    let mut matches: VecDeque<PendingMatch> = VecDeque::with_capacity(records.len());
    for found in records.into_iter().rev() {
        let own_ms = found.record.timestamp_ms();
        let next_ms = matches.front().map_or(own_ms, |next| next.merge_ms);
        let merge_ms = if direction == Direction::Forward { own_ms.min(next_ms) } else { own_ms.max(next_ms) };
        matches.push_front(PendingMatch { found, merge_ms });
    }
    matches
}
