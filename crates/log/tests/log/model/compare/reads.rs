//! Compares reads and lookups in one partition.

use crate::model::dice::Dice;
use crate::model::reference::partition::{Frame, Partition, covered_offsets};
use seedlog_log::{Reader, StoredBatch};
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::topics::Isolation;
use std::ops::Range;

pub struct PartitionReads<'a> {
    pub reader: &'a Reader,
    pub location: PartitionLocation,
    pub expected: &'a Partition,
    pub last_index: u64,
}

fn compare_batches(found: &[StoredBatch], expected: &[&Frame]) {
    let found_offsets: Vec<_> = found.iter().map(|it| it.first_offset).collect();
    let expected_offsets: Vec<_> = expected.iter().map(|it| it.stored.first_offset).collect();
    assert_eq!(found_offsets, expected_offsets, "base offsets of the batches");
    for (found, expected) in found.iter().zip(expected) {
        assert_eq!(*found, *expected.stored);
    }
}

impl PartitionReads<'_> {
    /// Reads from `from` to the end: the committed records, and also the others if there are any.
    pub fn compare_from(&self, from: u64, records_max: usize, bytes_max: usize) {
        let expected = self.expected;
        self.compare_pages(from..expected.stable_end(), Isolation::Committed, records_max, bytes_max);
        if !expected.open_transactions.is_empty() || !expected.aborted_ranges.is_empty() {
            self.compare_pages(from..expected.state.next_offset, Isolation::Uncommitted, records_max, bytes_max);
        }
    }

    fn compare_pages(&self, mut offsets: Range<u64>, isolation: Isolation, records_max: usize, bytes_max: usize) {
        let shows_aborted = isolation == Isolation::Uncommitted;
        let location = if shows_aborted { self.location.clone().with_aborted() } else { self.location.clone() };
        while !offsets.is_empty() {
            let page = self.reader.read(&location, offsets.clone(), records_max, bytes_max).unwrap();
            assert!(page.next_offset > offsets.start, "a read of {offsets:?} makes no progress");
            assert!(page.next_offset <= offsets.end, "a read of {offsets:?} continues at {}", page.next_offset);
            let passed = self.expected.frames_in(offsets.start..page.next_offset);
            let with_records = passed.iter().filter(|it| !it.records.is_empty() && it.offsets.end <= offsets.end);
            let visible: Vec<_> = with_records.filter(|it| shows_aborted || !self.expected.is_aborted(it)).collect();
            compare_batches(&page.list, &visible);

            if let Some((_, earlier)) = visible.split_last() {
                let records = earlier.iter().flat_map(|it| it.records.iter()).filter(|it| it.offset >= offsets.start);
                assert!(records.count() < records_max, "a page has too many records");
                let bytes: usize = page.list.iter().map(|it| it.batch.bytes().len()).sum();
                assert!(earlier.is_empty() || bytes <= bytes_max, "a page has too many bytes");
            } else {
                let skipped_bytes: u64 = passed.iter().map(|it| it.bytes).sum();
                assert!(page.next_offset == offsets.end || skipped_bytes >= 1 << 20, "an empty page before the end");
            }
            if bytes_max == usize::MAX && page.next_offset < offsets.end && visible.len() == passed.len() {
                let records: usize = visible.iter().map(|it| it.records.len()).sum();
                assert!(records >= records_max, "a page has too few records");
            }
            offsets.start = page.next_offset;
        }
    }

    /// Looks up the first and the last offset of each frame.
    pub fn compare_each_frame(&self) {
        for frame in self.expected.live_frames() {
            let start = frame.offsets.start.max(self.expected.state.first_offset);
            assert_eq!(self.reader.index_of(&self.location, start).unwrap(), frame.stored.index, "entry of {start}");
            let end = frame.offsets.end;
            compare_batches(&self.reader.batches(self.location.clone(), end - 1, end, usize::MAX).unwrap(), &[frame]);
        }
    }

    /// `segment_ends` has the partition's end at the start of each segment.
    pub fn compare_searches(&self, dice: &mut Dice, segment_ends: &[u64]) {
        let expected = self.expected;
        if expected.offsets().is_empty() {
            return;
        }
        let from = expected.offset_at_percent(dice.below(100));
        self.compare_from(from, dice.pick(&[1, 2, 5, 1000]), dice.pick(&[0, 300, 2000, 40_000, usize::MAX]));

        for beyond in [0, 1] {
            let frame = dice.pick(expected.live_frames());
            let time_ms = frame.stored.append_time_ms + beyond;
            let found = self.reader.offset_at(self.location.clone(), expected.offsets(), time_ms).unwrap();
            assert_eq!(found, expected.first_offset_where(|it| it.stored.append_time_ms >= time_ms), "offset by time");

            self.checked_trim_point_by_age(frame.stored.index + beyond);
            let bytes = expected.bytes_from(frame.offsets.start);
            self.checked_trim_point_by_size(bytes + beyond, segment_ends);
            self.check_candidate_ranges(dice.pick(&[0, from]), frame.timestamp_ms_max(), dice.pick(&[1, 2, 1000]));
        }
    }

    /// The candidates must include each record that has at least this timestamp.
    fn check_candidate_ranges(&self, from: u64, timestamp_ms: u64, count_max: usize) {
        let state = &self.expected.state;
        let found = self.reader.candidate_ranges(state, &self.location, self.last_index, from, timestamp_ms, count_max);
        let found = found.unwrap();
        assert!(found.len() <= count_max);
        let timestamp_ms_max = |offsets| self.expected.frames_in(offsets).iter().map(Frame::timestamp_ms_max).max();
        let mut next = from.max(state.first_offset);
        for range in &found {
            assert!(next <= range.offsets.start && !range.offsets.is_empty(), "{found:?}");
            assert!(range.timestamp_ms_max >= timestamp_ms, "{range:?} cannot have the timestamp {timestamp_ms}");
            assert!(timestamp_ms_max(range.offsets.clone()) <= Some(range.timestamp_ms_max), "{range:?}");
            assert!(timestamp_ms_max(next..range.offsets.start) < Some(timestamp_ms), "a match before {range:?}");
            next = range.offsets.end;
        }
        if found.len() < count_max {
            assert!(timestamp_ms_max(next..state.next_offset) < Some(timestamp_ms), "a match after {found:?}");
        }
    }

    pub fn checked_trim_point_by_age(&self, aged_index: u64) -> u64 {
        let found = self.reader.trim_point_by_age(&self.expected.state, &self.location, aged_index).unwrap();
        // A young frame also covers the removed offsets before its batch, which may be old.
        let start = self.expected.first_offset_where(|it| it.stored.index >= aged_index);
        let young = self.expected.frames_in(start..u64::MAX).first().filter(|it| it.relocated_to.is_some());
        let allowed = start..=young.map_or(start, |it| it.stored.first_offset.max(start));
        assert!(allowed.contains(&found), "the trim point by age is {found}, expected {allowed:?}");
        found
    }

    pub fn checked_trim_point_by_size(&self, bytes_max: u64, segment_ends: &[u64]) -> u64 {
        let expected = self.expected;
        let first_offset = expected.state.first_offset;
        let found = self.reader.trim_point_by_size(&expected.state, &self.location, self.last_index, bytes_max);
        let found = found.unwrap();
        let leaves_enough = |offset| expected.bytes_from(offset) >= bytes_max;
        assert!(found <= first_offset || leaves_enough(found), "a trim to {found} leaves less than {bytes_max} bytes");

        let unrelocated = expected.first_unrelocated_offset();
        let segments = segment_ends.windows(2).map(|ends| ends[0]..ends[1]).filter(|it| it.start >= unrelocated);
        let stretches = expected.extents().map(covered_offsets).chain(segments);
        for stretch in stretches.filter(|it| it.start >= first_offset && !it.is_empty()) {
            if leaves_enough(stretch.end) {
                assert!(found >= stretch.end, "a limit of {bytes_max} bytes keeps {stretch:?}");
            } else if stretch.start >= unrelocated {
                assert!(found <= stretch.start, "a limit of {bytes_max} bytes deletes {stretch:?}");
            }
        }
        found
    }
}
