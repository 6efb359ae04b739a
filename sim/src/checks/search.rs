//! Each step of a search returns exactly the matching records of the offsets that it has covered, in their order, and
//! leaves less to search. So a search ends, returns no record twice, and misses no record that was committed before it
//! began and still exists. A read from a time begins with the first record that a search since this time would return.

use crate::model::{ModelRecord, Partition};
use seedlog_client::{Record, SearchRange, SearchRequest, SearchResponse};
use std::ops::Range;

/// The number of records in a response if the request sets no limit.
const DEFAULT_RECORDS_MAX: u32 = 100;

/// A partition of the model, when the response arrives.
pub struct SearchedPartition<'a> {
    pub partition: &'a Partition,
    /// The stable end before the request. The response may lack later records.
    pub known_end: u64,
}

/// Checks one step. `topic` has all partitions in the order of their numbers.
///
/// # Errors
/// The first record that is wrong or missing, or what is wrong with the remaining ranges.
pub fn check_step(
    topic: &[SearchedPartition<'_>],
    request: &SearchRequest,
    response: &SearchResponse,
) -> Result<(), String> {
    let SearchResponse { records, remaining, .. } = response;
    let records_max = if request.max_records == 0 { DEFAULT_RECORDS_MAX } else { request.max_records };
    if records.len() > records_max as usize {
        return Err(format!("got {} records, expected at most {records_max}", records.len()));
    }
    if let Some(record) = records.iter().find(|record| record.partition as usize >= topic.len()) {
        return Err(format!("got a record of partition {}, which does not exist", record.partition));
    }
    let remaining: &Vec<_> = &remaining.iter().filter(|range| !is_added(topic, request, range)).copied().collect();
    check_progress(&request.ranges, remaining)?;

    for (number, searched) in (0..).zip(topic) {
        let asked = if request.ranges.is_empty() { 0..u64::MAX } else { offsets_in(&request.ranges, number) };
        let found: Vec<&Record> = records.iter().filter(|record| record.partition == number).collect();
        searched.check_partition(request, asked, &found, offsets_in(remaining, number))?;
    }
    Ok(())
}

/// Whether the range has only records that are newer than the search. The node adds such a range after a compaction.
fn is_added(topic: &[SearchedPartition<'_>], request: &SearchRequest, range: &SearchRange) -> bool {
    let asked = request.ranges.iter().find(|asked| asked.partition == range.partition);
    let first_new = match asked.filter(|asked| asked.end_offset.is_some()) {
        Some(asked) => asked.origin.map(|origin| origin.end_offset),
        None => topic.get(range.partition as usize).map(|searched| searched.known_end),
    };
    range.origin.is_some() && first_new.is_some_and(|first_new| range.first_offset >= first_new)
}

/// A step covers an offset, or at least learns the timestamp with which a partition continues.
fn check_progress(asked: &[SearchRange], remaining: &[SearchRange]) -> Result<(), String> {
    if remaining.iter().any(|range| range.end_offset.is_none()) {
        return Err(format!("the remaining {remaining:?} have no end"));
    }

    let work_in = |range: &SearchRange| {
        let Range { start, end } = offsets_of(range);
        u128::from(end.saturating_sub(start)) + u128::from(range.reached_ms.is_none())
    };
    let work = |ranges: &[SearchRange]| ranges.iter().map(work_in).sum::<u128>();
    if !asked.is_empty() && !remaining.is_empty() && work(remaining) >= work(asked) {
        return Err(format!("the step makes no progress, and leaves {remaining:?}"));
    }
    Ok(())
}

fn offsets_of(range: &SearchRange) -> Range<u64> {
    range.first_offset..range.end_offset.unwrap_or(u64::MAX)
}

fn offsets_in(ranges: &[SearchRange], partition: u32) -> Range<u64> {
    ranges.iter().find(|range| range.partition == partition).map(offsets_of).unwrap_or_default()
}

impl SearchedPartition<'_> {
    /// Checks the first record of a read from `time_ms`, or that there is none.
    ///
    /// # Errors
    /// Names the record that contradicts the result.
    pub fn check_start(&self, time_ms: i64, first: Option<&Record>) -> Result<(), String> {
        let request = SearchRequest { since_ms: Some(time_ms), ..SearchRequest::default() };
        let passed = 0..first.map_or(u64::MAX, |record| record.offset);
        self.check_complete(&request, passed.clone(), &[])?;

        let Some(first) = first else { return Ok(()) };
        // A pass may remove the record between the lookup and the read, which then begins with the next one.
        let is_removed_start =
            |it: &ModelRecord| it.removal.is_some() && it.is_committed() && self.matches(&request, &it.record);
        if self.partition.records.range(passed).any(|(_, it)| is_removed_start(it)) {
            return self.check_found(&SearchRequest::default(), first);
        }
        self.check_found(&request, first)
    }

    fn check_partition(
        &self,
        request: &SearchRequest,
        asked: Range<u64>,
        found: &[&Record],
        remaining: Range<u64>,
    ) -> Result<(), String> {
        // The offsets that may follow the records so far.
        let mut ahead = asked.clone();
        for record in found {
            if !ahead.contains(&record.offset) {
                return Err(
                    self.describe_offset(record.offset, &format!("is returned where only {ahead:?} may follow"))
                );
            }
            self.check_found(request, record)?;
            if request.newest_first {
                ahead.end = record.offset;
            } else {
                ahead.start = record.offset + 1;
            }
        }

        if remaining.is_empty() {
            return self.check_complete(request, asked, found);
        }
        if remaining.start < ahead.start || remaining.end > ahead.end {
            return Err(format!(
                "offsets {remaining:?} of {} remain, but only {ahead:?} may follow",
                self.partition.name
            ));
        }
        self.check_complete(request, asked.start..remaining.start, found)?;
        self.check_complete(request, remaining.end..asked.end, found)
    }

    fn check_found(&self, request: &SearchRequest, found: &Record) -> Result<(), String> {
        let wrong = |what: &str| self.describe_offset(found.offset, &format!("is returned, and {what}"));
        let committed = self.partition.records.get(&found.offset).ok_or_else(|| wrong("does not exist"))?;
        if !committed.is_committed() {
            return Err(wrong(&format!("is {:?}", committed.fate)));
        }

        let timestamp_ms = committed.record.timestamp_ms();
        if found.timestamp_ms() != timestamp_ms {
            return Err(wrong(&format!("has the timestamp {}, expected {timestamp_ms}", found.timestamp_ms())));
        }
        let as_produced = Record { timestamp_ms: committed.record.timestamp_ms, ..found.clone() };
        self.partition.check_record(&as_produced).map_err(|what| wrong(&format!("differs: {what}")))?;

        if !self.matches(request, &committed.record) {
            return Err(wrong(&format!("does not match; its timestamp is {timestamp_ms}")));
        }
        Ok(())
    }

    /// Checks that `found` has each matching record of the `covered` offsets.
    fn check_complete(&self, request: &SearchRequest, covered: Range<u64>, found: &[&Record]) -> Result<(), String> {
        let required = covered.start.max(self.partition.start())..covered.end.min(self.known_end);
        if required.is_empty() || self.partition.is_deleted {
            return Ok(());
        }

        for (&offset, it) in self.partition.records.range(required) {
            let exists = it.is_committed() && it.removal.is_none();
            if exists && self.matches(request, &it.record) && !found.iter().any(|record| record.offset == offset) {
                let what = format!("matches and is missed; its timestamp is {}", it.record.timestamp_ms());
                return Err(self.describe_offset(offset, &what));
            }
        }
        Ok(())
    }

    /// The clients search only for ASCII text.
    fn matches(&self, request: &SearchRequest, record: &Record) -> bool {
        let text = request.text.as_bytes();
        let has_text = |field: &[u8]| field.windows(text.len()).any(|window| window.eq_ignore_ascii_case(text));
        let headers = record.headers.iter().flat_map(|header| [header.name.as_bytes(), &header.value[..]]);
        let mut fields = headers.chain(record.key.as_deref()).chain([&record.value[..]]);
        // The field `type` is stored as a header, and Kafka clients see it as one.
        let type_matches =
            || record.r#type != 0 && (has_text(b"seedlog.type") || has_text(record.r#type.to_string().as_bytes()));
        let timestamp_ms = record.timestamp_ms();

        request.since_ms.is_none_or(|since_ms| timestamp_ms >= since_ms)
            && request.until_ms.is_none_or(|until_ms| timestamp_ms < until_ms)
            && (request.key.is_none() || request.key == record.key)
            && (text.is_empty() || fields.any(has_text) || type_matches())
    }

    fn describe_offset(&self, offset: u64, what: &str) -> String {
        format!("offset {offset} of {} {what}", self.partition.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{CommitStatus, sample_partition};
    use seedlog_api::v1::SearchOrigin;

    /// The keys are a, b, a and a, and the timestamps 10, 30, 20 and 40.
    fn partition(removed: &[u64]) -> Partition {
        let mut partition = sample_partition("abaa", removed);
        for (committed, timestamp_ms) in partition.records.values_mut().zip([10, 30, 20, 40]) {
            committed.record.timestamp_ms = Some(timestamp_ms);
        }
        partition
    }

    fn searched(partition: &Partition) -> SearchedPartition<'_> {
        SearchedPartition { partition, known_end: 4 }
    }

    fn ranges(offsets: Range<u64>) -> Vec<SearchRange> {
        let range = SearchRange { first_offset: offsets.start, end_offset: Some(offsets.end), ..Default::default() };
        if offsets.is_empty() { Vec::new() } else { vec![range] }
    }

    fn response(found: &[u64], remaining: Range<u64>) -> SearchResponse {
        let records = found.iter().map(|offset| partition(&[]).records[offset].record.clone()).collect();
        SearchResponse { records, remaining: ranges(remaining), ..SearchResponse::default() }
    }

    fn passes(request: &SearchRequest, found: &[u64], remaining: Range<u64>) -> bool {
        check_step(&[searched(&partition(&[]))], request, &response(found, remaining)).is_ok()
    }

    fn by_key() -> SearchRequest {
        SearchRequest { key: Some("a".into()), ..SearchRequest::default() }
    }

    #[test]
    fn canaries_a_record_too_many_or_too_few_for_each_condition() {
        let by_text = SearchRequest { text: "B".into(), ..SearchRequest::default() };
        let by_time = SearchRequest { since_ms: Some(20), until_ms: Some(40), ..SearchRequest::default() };
        for (request, right) in [(by_key(), &[0, 2, 3][..]), (by_text, &[1]), (by_time, &[1, 2])] {
            assert!(passes(&request, right, 0..0));
            assert!(!passes(&request, &right[1..], 0..0));
            assert!(!passes(&request, &[0, 1, 2, 3], 0..0));
        }
    }

    #[test]
    fn canaries_records_twice_out_of_order_or_above_the_limit() {
        let backwards = SearchRequest { newest_first: true, ..by_key() };
        assert!(passes(&backwards, &[3, 2, 0], 0..0));
        assert!(!passes(&backwards, &[0, 2, 3], 0..0));
        assert!(!passes(&by_key(), &[2, 0, 3], 0..0));
        assert!(!passes(&by_key(), &[0, 2, 2, 3], 0..0));
        assert!(!passes(&SearchRequest { max_records: 2, ..by_key() }, &[0, 2, 3], 0..0));
    }

    #[test]
    fn canaries_a_remaining_range_that_repeats_or_skips_a_record() {
        let verdicts = [1..4, 2..4, 0..4, 3..4, 1..3].map(|remaining| passes(&by_key(), &[0], remaining));
        assert_eq!(verdicts, [true, true, false, false, false]);
    }

    #[test]
    fn canaries_a_step_without_progress_and_a_range_without_an_end() {
        let request = SearchRequest { ranges: ranges(1..4), ..by_key() };
        assert!(passes(&request, &[], 2..4));
        assert!(!passes(&request, &[], 1..4));
        assert!(check_progress(&[], &[SearchRange::default()]).is_err());
    }

    #[test]
    fn canary_an_added_range_that_repeats_an_offset() {
        let with_origin = |offsets: Range<u64>| {
            let origin = Some(SearchOrigin { end_offset: offsets.end, compaction_revision: 0 });
            vec![SearchRange { origin, ..ranges(offsets)[0] }]
        };
        let request = SearchRequest { ranges: with_origin(2..3), ..by_key() };
        let verdicts = [3..4, 2..4].map(|added| {
            let response = SearchResponse { remaining: with_origin(added), ..response(&[2], 0..0) };
            check_step(&[searched(&partition(&[]))], &request, &response).is_ok()
        });
        assert_eq!(verdicts, [true, false]);
    }

    #[test]
    fn canaries_a_record_that_is_open_aborted_or_another_one() {
        let changes: [fn(&mut ModelRecord); 4] = [
            |it| it.fate = CommitStatus::Open,
            |it| it.fate = CommitStatus::Aborted { index: 5 },
            |it| it.record.value = "other".into(),
            |it| it.record.timestamp_ms = Some(21),
        ];
        for change in changes {
            let mut partition = partition(&[]);
            partition.records.entry(2).and_modify(change);
            assert!(check_step(&[searched(&partition)], &by_key(), &response(&[0, 2, 3], 0..0)).is_err());
        }
    }

    #[test]
    fn a_search_may_miss_records_that_are_trimmed_removed_or_new() {
        let mut partition = partition(&[2]);
        partition.offsets.set(1, 1..4);
        let topic = [SearchedPartition { known_end: 3, ..searched(&partition) }];
        assert_eq!(check_step(&topic, &by_key(), &response(&[], 0..0)), Ok(()));
    }

    #[test]
    fn canaries_a_start_too_early_too_late_or_nowhere() {
        let partition = partition(&[]);
        let starts_at = |offset| {
            let first = partition.records.get(&offset).map(|it| &it.record);
            searched(&partition).check_start(20, first).is_ok()
        };
        assert_eq!([0, 1, 2, 4].map(starts_at), [false, true, false, false]);
    }
}
