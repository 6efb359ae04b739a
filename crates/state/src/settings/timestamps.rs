//! [`TimestampTypes`]: which records of a topic show their append time instead of their producer's timestamp.
//!
//! The log stores both times of each record. A change of `message.timestamp.type` applies only to later records, so a
//! topic remembers the append times at which its type has changed. The entry of such a change always has a later append
//! time than the entries before it.

use std::sync::Arc;

/// The most changes that a topic remembers. Beyond that, the oldest two are forgotten together, so the records between
/// them show the same type as their neighbours.
const SWITCHES_MAX: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TimestampTypes {
    pub(super) new_records_show_append_time: bool,
    /// The append times at which the type has changed, in milliseconds since 1970, ascending.
    pub(super) switches_ms: Arc<[u64]>,
}

impl TimestampTypes {
    /// Whether a record with this append time shows it as its timestamp.
    pub fn shows_append_time(&self, append_time_ms: u64) -> bool {
        let later_switches = self.switches_ms.iter().filter(|switch_ms| **switch_ms > append_time_ms).count();
        self.new_records_show_append_time == later_switches.is_multiple_of(2)
    }

    /// Whether any record may show its append time.
    pub fn may_show_append_time(&self) -> bool {
        self.new_records_show_append_time || !self.switches_ms.is_empty()
    }

    /// Whether any record may show its producer's timestamp.
    pub fn may_show_create_time(&self) -> bool {
        !self.new_records_show_append_time || !self.switches_ms.is_empty()
    }

    /// The append times from which the records have the other type than those before, ascending.
    pub fn switches_ms(&self) -> &[u64] {
        &self.switches_ms
    }
}

/// Adds a change at `now_ms` to `switches_ms`. `last_append_ms` is the append time of the topic's last record, or
/// `None` if it has no records.
pub(super) fn with_switch(switches_ms: &[u64], now_ms: u64, last_append_ms: Option<u64>) -> Arc<[u64]> {
    let Some(last_append_ms) = last_append_ms else { return Arc::default() };
    match switches_ms.split_last() {
        // No record has the type that ends now.
        Some((last_switch_ms, earlier)) if *last_switch_ms > last_append_ms => earlier.into(),
        _ => {
            let forgotten = if switches_ms.len() < SWITCHES_MAX { 0 } else { 2 };
            switches_ms[forgotten..].iter().copied().chain([now_ms]).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_record_keeps_the_type_that_its_topic_had_at_the_append() {
        let switches_ms = with_switch(&with_switch(&[], 10, Some(9)), 20, Some(10));
        let types = TimestampTypes { new_records_show_append_time: false, switches_ms };
        assert_eq!([9, 10, 19, 20].map(|time_ms| types.shows_append_time(time_ms)), [false, true, true, false]);
    }

    #[test]
    fn changes_that_affect_no_record_take_no_space_and_the_others_are_limited() {
        assert!(with_switch(&[5], 30, None).is_empty());
        assert_eq!(*with_switch(&[5, 20], 30, Some(19)), [5]);

        let full: Vec<u64> = (1..=16).collect();
        assert_eq!(*with_switch(&full, 17, Some(16)), *(3..=17).collect::<Vec<u64>>());
    }
}
