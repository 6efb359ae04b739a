//! The age of the records. It is counted and not read from a clock, so a wrong clock cannot make records old.
//!
//! The leader regularly commits a time count: how long its monotonic clock ran since its last time count. The age of a
//! record is the sum of the time counts that began after the record was appended. A time count begins after all earlier
//! ones are in the log. So only the first one behind a record may have begun before the record, and it does not count.

use bytes::{Buf, BufMut, BytesMut};

/// Marks are at least this part of the age limit apart. So a record may stay longer than the limit by this part.
const PRECISION: u64 = 16;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ages {
    /// The sum of all time counts, in milliseconds.
    counted_ms: u64,
    /// In the order of the log. At most one of them has reached the age limit.
    marks: Vec<Mark>,
}

/// All records before `next_offset` were in the log when the sum of the time counts reached `counted_ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    counted_ms: u64,
    next_offset: u64,
}

impl Ages {
    /// The sum of all time counts, in milliseconds. No record has a greater age.
    pub fn counted_ms(&self) -> u64 {
        self.counted_ms
    }

    /// The offset before which all records have at least this age.
    pub fn older_than(&self, age_ms: u64) -> u64 {
        let old = self.marks.iter().rev().find(|mark| self.counted_ms - mark.counted_ms >= age_ms);
        old.map_or(0, |mark| mark.next_offset)
    }

    /// Adds a time count to the log that ends at `next_offset`.
    pub(crate) fn count(&mut self, ms: u64, next_offset: u64, age_ms_max: u64) {
        self.counted_ms = self.counted_ms.saturating_add(ms);
        if self.marks.last().is_none_or(|last| last.next_offset < next_offset) {
            if let [.., before, last] = self.marks[..]
                && last.counted_ms - before.counted_ms < age_ms_max / PRECISION
            {
                self.marks.pop();
            }
            self.marks.push(Mark { counted_ms: self.counted_ms, next_offset });
        }
        // The newest mark that has reached the limit also covers the records before the older marks.
        let old = self.marks.partition_point(|mark| self.counted_ms - mark.counted_ms >= age_ms_max);
        self.marks.drain(..old.saturating_sub(1));
    }

    /// `| sum u64 | marks u32 | each: sum u64, next offset u64 |`
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        out.put_u64_le(self.counted_ms);
        out.put_u32_le(self.marks.len() as u32);
        for Mark { counted_ms, next_offset } in &self.marks {
            out.put_u64_le(*counted_ms);
            out.put_u64_le(*next_offset);
        }
    }

    pub(crate) fn decode(rest: &mut &[u8]) -> Option<Ages> {
        let mut ages = Ages { counted_ms: rest.try_get_u64_le().ok()?, marks: Vec::new() };
        for _ in 0..rest.try_get_u32_le().ok()? {
            let (counted_ms, next_offset) = (rest.try_get_u64_le().ok()?, rest.try_get_u64_le().ok()?);
            let follows = |last: &Mark| last.counted_ms <= counted_ms && last.next_offset < next_offset;
            if counted_ms > ages.counted_ms || !ages.marks.last().is_none_or(follows) {
                return None;
            }
            ages.marks.push(Mark { counted_ms, next_offset });
        }
        Some(ages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const WEEK: u64 = 7 * 24 * 60 * MINUTE;

    #[test]
    fn the_count_that_runs_while_a_record_is_appended_does_not_make_it_older() {
        let mut ages = Ages::default();
        ages.count(9 * WEEK, 5, 2 * MINUTE);
        assert_eq!((ages.older_than(0), ages.older_than(1)), (5, 0));
        ages.count(MINUTE, 7, 2 * MINUTE);
        assert_eq!((ages.older_than(MINUTE), ages.older_than(MINUTE + 1)), (5, 0));
        ages.count(MINUTE, 7, 2 * MINUTE);
        assert_eq!((ages.older_than(2 * MINUTE), ages.older_than(MINUTE)), (5, 7));
    }

    /// Compares with a list of the sums at which each record was appended.
    #[test]
    fn each_record_goes_soon_after_its_time_and_never_before_and_few_marks_are_kept() {
        let mut ages = Ages::default();
        // One record a minute; the record `n` has the age `(now - n)` minutes.
        for now in 1..=3 * WEEK / MINUTE {
            ages.count(MINUTE, now, WEEK);
            let old = ages.older_than(WEEK);
            let exact = now.saturating_sub(WEEK / MINUTE);
            assert!(old <= exact && old + WEEK / MINUTE / PRECISION + 2 >= exact, "{old} of {exact} at {now}");
            assert!(ages.marks.len() as u64 <= PRECISION + 2, "{}", ages.marks.len());
        }
    }

    #[test]
    fn a_longer_limit_keeps_the_records_that_are_younger() {
        let mut ages = Ages::default();
        ages.count(MINUTE, 1, 2 * MINUTE);
        ages.count(MINUTE, 2, 2 * MINUTE);
        ages.count(MINUTE, 3, WEEK);
        assert_eq!((ages.older_than(WEEK), ages.older_than(2 * MINUTE)), (0, 1));
    }

    #[test]
    fn marks_that_no_log_can_have_are_refused() {
        let decoded = |counted_ms, marks: &[(u64, u64)]| {
            let mark = |&(counted_ms, next_offset): &(u64, u64)| Mark { counted_ms, next_offset };
            let mut out = BytesMut::new();
            Ages { counted_ms, marks: marks.iter().map(mark).collect() }.encode(&mut out);
            Ages::decode(&mut &out[..])
        };
        assert!(decoded(5, &[(1, 1), (5, 2)]).is_some());
        assert!(decoded(4, &[(1, 1), (5, 2)]).is_none());
        assert!(decoded(5, &[(2, 1), (1, 2)]).is_none());
        assert!(decoded(5, &[(1, 2), (2, 2)]).is_none());
    }
}
