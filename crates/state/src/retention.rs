//! Tracks the age of entries without a wall clock, so that a wrong clock cannot make retention delete records.
//!
//! The leader regularly commits a *time count*: the time that has passed on its monotonic clock since the previous
//! count. A record's age is the sum of the counts that follow it in the log. The first of them is excluded, because its
//! interval may have begun before the record was appended.

use serde::{Deserialize, Serialize};

/// Ages are underestimated by at most `1 / PRECISION` when marks are merged. Because the error is relative, one short
/// list of marks serves both short and long age limits.
const PRECISION: u64 = 16;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename = "Ages")]
pub struct EntryAges {
    /// The sum of all time counts, in milliseconds.
    counted_ms: u64,
    /// In the order of the log. Old marks are further apart, so their number grows with the logarithm of the time.
    marks: Vec<AgeMark>,
}

/// All entries before `next_index` were in the log when the sum of the time counts reached `counted_ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Mark")]
struct AgeMark {
    counted_ms: u64,
    next_index: u64,
}

impl EntryAges {
    /// The sum of all time counts, in milliseconds. No record has a greater age.
    pub fn counted_ms(&self) -> u64 {
        self.counted_ms
    }

    /// The index before which all entries have at least this age.
    pub fn aged_index(&self, age_ms: u64) -> u64 {
        let old = self.marks.partition_point(|mark| self.counted_ms - mark.counted_ms >= age_ms);
        self.marks[..old].last().map_or(0, |mark| mark.next_index)
    }

    /// Applies a time count of `ms`. The entries before `next_index` that have no mark yet start to age now.
    pub(crate) fn count(&mut self, ms: u64, next_index: u64) {
        self.counted_ms = self.counted_ms.saturating_add(ms);
        if self.marks.last().is_none_or(|last| last.next_index < next_index) {
            self.marks.push(AgeMark { counted_ms: self.counted_ms, next_index });
        }

        // Thin out marks that are close together relative to their age. The entries of a removed mark take the age of
        // the next younger one.
        for mark in std::mem::take(&mut self.marks) {
            if let [.., before, _] = self.marks[..]
                && mark.counted_ms - before.counted_ms <= (self.counted_ms - mark.counted_ms) / PRECISION
            {
                self.marks.pop();
            }
            self.marks.push(mark);
        }
    }

    /// Validates marks that were decoded from a checkpoint.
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
        let mut ages = EntryAges::default();
        ages.count(9 * WEEK, 5);
        assert_eq!((ages.aged_index(0), ages.aged_index(1)), (5, 0));
        ages.count(MINUTE, 7);
        assert_eq!((ages.aged_index(MINUTE), ages.aged_index(MINUTE + 1)), (5, 0));
        ages.count(MINUTE, 7);
        assert_eq!((ages.aged_index(2 * MINUTE), ages.aged_index(MINUTE)), (5, 7));
    }

    /// Compares with a list of the sums at which each record was appended.
    #[test]
    fn each_record_goes_soon_after_its_time_and_never_before_and_few_marks_are_kept() {
        let mut ages = EntryAges::default();
        // One record a minute; the record `n` has the age `(now - n)` minutes.
        for now in 1..=3 * WEEK / MINUTE {
            ages.count(MINUTE, now);
            for limit in [1, 60, WEEK / MINUTE] {
                let old = ages.aged_index(limit * MINUTE);
                let exact = now.saturating_sub(limit);
                assert!(old <= exact && old + limit / PRECISION >= exact, "{old} of {exact} at {now}");
            }
            assert!(ages.marks.len() < 300, "{}", ages.marks.len());
        }
    }

    #[test]
    fn marks_that_no_log_can_have_are_refused() {
        let is_possible = |counted_ms, marks: &[(u64, u64)]| {
            let mark = |&(counted_ms, next_index): &(u64, u64)| AgeMark { counted_ms, next_index };
            EntryAges { counted_ms, marks: marks.iter().map(mark).collect() }.is_consistent()
        };
        assert!(is_possible(5, &[(1, 1), (5, 2)]));
        assert!(!is_possible(4, &[(1, 1), (5, 2)]));
        assert!(!is_possible(5, &[(2, 1), (1, 2)]));
        assert!(!is_possible(5, &[(1, 2), (2, 2)]));
    }
}
