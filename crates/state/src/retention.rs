//! The age of the records. It is counted and not read from a clock, so a wrong clock cannot make records old.
//!
//! The leader regularly commits a time count: how long its monotonic clock ran since its last time count. The age of a
//! record is the sum of the time counts that began after the record was appended. A time count begins after all earlier
//! ones are in the log. So only the first one behind a record may have begun before the record, and it does not count.

use serde::{Deserialize, Serialize};

/// A record counts as younger than it is by at most this part of its age. So one list of marks serves all age limits.
const PRECISION: u64 = 16;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Ages {
    /// The sum of all time counts, in milliseconds.
    counted_ms: u64,
    /// In the order of the log. Old marks are further apart, so their number grows with the logarithm of the time.
    marks: Vec<Mark>,
}

/// All entries before `next_index` were in the log when the sum of the time counts reached `counted_ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Mark {
    counted_ms: u64,
    next_index: u64,
}

impl Ages {
    /// The sum of all time counts, in milliseconds. No record has a greater age.
    pub fn counted_ms(&self) -> u64 {
        self.counted_ms
    }

    /// The index before which all entries have at least this age.
    pub fn older_than(&self, age_ms: u64) -> u64 {
        let old = self.marks.partition_point(|mark| self.counted_ms - mark.counted_ms >= age_ms);
        self.marks[..old].last().map_or(0, |mark| mark.next_index)
    }

    /// Adds a time count to the log whose records end before the entry `next_index`.
    pub(crate) fn count(&mut self, ms: u64, next_index: u64) {
        self.counted_ms = self.counted_ms.saturating_add(ms);
        if self.marks.last().is_none_or(|last| last.next_index < next_index) {
            self.marks.push(Mark { counted_ms: self.counted_ms, next_index });
        }

        // The entries of a removed mark get the age of the next one.
        for mark in std::mem::take(&mut self.marks) {
            if let [.., before, _] = self.marks[..]
                && mark.counted_ms - before.counted_ms <= (self.counted_ms - mark.counted_ms) / PRECISION
            {
                self.marks.pop();
            }
            self.marks.push(mark);
        }
    }

    /// Whether the state machine can have computed these decoded marks.
    pub(crate) fn is_consistent(&self) -> bool {
        self.marks.is_sorted_by(|a, b| a.counted_ms <= b.counted_ms && a.next_index < b.next_index)
            && self.marks.last().is_none_or(|last| last.counted_ms <= self.counted_ms)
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
        ages.count(9 * WEEK, 5);
        assert_eq!((ages.older_than(0), ages.older_than(1)), (5, 0));
        ages.count(MINUTE, 7);
        assert_eq!((ages.older_than(MINUTE), ages.older_than(MINUTE + 1)), (5, 0));
        ages.count(MINUTE, 7);
        assert_eq!((ages.older_than(2 * MINUTE), ages.older_than(MINUTE)), (5, 7));
    }

    /// Compares with a list of the sums at which each record was appended.
    #[test]
    fn each_record_goes_soon_after_its_time_and_never_before_and_few_marks_are_kept() {
        let mut ages = Ages::default();
        // One record a minute; the record `n` has the age `(now - n)` minutes.
        for now in 1..=3 * WEEK / MINUTE {
            ages.count(MINUTE, now);
            for limit in [1, 60, WEEK / MINUTE] {
                let old = ages.older_than(limit * MINUTE);
                let exact = now.saturating_sub(limit);
                assert!(old <= exact && old + limit / PRECISION >= exact, "{old} of {exact} at {now}");
            }
            assert!(ages.marks.len() < 300, "{}", ages.marks.len());
        }
    }

    #[test]
    fn marks_that_no_log_can_have_are_refused() {
        let is_possible = |counted_ms, marks: &[(u64, u64)]| {
            let mark = |&(counted_ms, next_index): &(u64, u64)| Mark { counted_ms, next_index };
            Ages { counted_ms, marks: marks.iter().map(mark).collect() }.is_consistent()
        };
        assert!(is_possible(5, &[(1, 1), (5, 2)]));
        assert!(!is_possible(4, &[(1, 1), (5, 2)]));
        assert!(!is_possible(5, &[(2, 1), (1, 2)]));
        assert!(!is_possible(5, &[(1, 2), (2, 2)]));
    }
}
