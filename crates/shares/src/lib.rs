//! The rule by which applications share a limited resource, such as the memory for producers or for requests.
//!
//! Each allocation is charged to an *owner*. **After an allocation, an owner may hold at most seven times what remains
//! free.** For a new object, the factor is four, and the last sixteenth of the budget does not count as free.
//!
//! So a single application can fill three quarters of a budget with new objects, and grow to seven eighths, while
//! smaller applications still find room. Network switches divide their buffers in the same way: Choudhury and Hahne,
//! *Dynamic queue length thresholds for shared-memory packet switches* (1998).

mod usage;

pub use usage::{BudgetUsage, ShareUsage};

/// The purpose of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Allocation {
    /// A new producer, group, transactional id or connection.
    NewObject,
    /// Anything else. Its share is larger, so that existing objects keep working while new ones are refused.
    Growth,
}

/// The most that one owner may hold after an allocation, while all other owners together hold `held_by_others`. The
/// arguments and the result have the same unit.
pub fn share(budget: usize, held_by_others: usize, allocation: Allocation) -> usize {
    let room = capacity(budget, allocation).saturating_sub(held_by_others);
    match allocation {
        Allocation::NewObject => share_with_factor(4, room),
        Allocation::Growth => share_with_factor(7, room),
    }
}

/// The amount above which an owner's unused objects should be removed. It is a little below the share for new objects,
/// so that the cleanup begins before anything is refused.
pub fn cleanup_threshold(budget: usize, held_by_others: usize) -> usize {
    share_with_factor(3, capacity(budget, Allocation::NewObject).saturating_sub(held_by_others))
}

/// The most that all owners together can hold after an allocation.
pub fn capacity(budget: usize, allocation: Allocation) -> usize {
    match allocation {
        Allocation::NewObject => budget - budget / 16,
        Allocation::Growth => budget,
    }
}

/// The largest `held` for which `held <= factor * (room - held)`.
fn share_with_factor(factor: usize, room: usize) -> usize {
    room - room.div_ceil(factor + 1)
}

/// The part of a name that identifies its application: everything before the first word that contains a digit, without
/// trailing separators. Words consist of letters and digits.
///
/// `job-3-17` and `job-<UUID>` both have the stem `job`. The stem is empty if the first word contains a digit.
pub fn name_stem(name: &str) -> &str {
    let Some(first_digit) = name.find(|c: char| c.is_ascii_digit()) else { return name };
    let earlier_words = name[..first_digit].trim_end_matches(char::is_alphanumeric);
    earlier_words.trim_end_matches(|c: char| !c.is_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_owner_gets_most_of_the_budget() {
        assert_eq!(share(6400, 0, Allocation::NewObject), 4800);
        assert_eq!(share(6400, 0, Allocation::Growth), 5600);
        assert_eq!(cleanup_threshold(6400, 0), 4500);
    }

    #[test]
    fn an_owner_that_takes_all_it_can_leaves_room_for_the_next() {
        let greedy = share(6400, 0, Allocation::Growth);
        assert_eq!(share(6400, greedy, Allocation::NewObject), 320);
        assert_eq!(share(6400, greedy, Allocation::Growth), 700);
    }

    #[test]
    fn nothing_is_left_of_an_exceeded_budget() {
        assert_eq!(share(6400, 7000, Allocation::Growth), 0);
        assert_eq!(share(6400, 6000, Allocation::NewObject), 0);
    }

    #[test]
    fn a_stem_ends_before_the_first_word_with_a_digit() {
        for (name, stem) in [
            ("billing", "billing"),
            ("job-3-17", "job"),
            ("job-f81d4fae-7dec-11d0-a765-00a0c91e6bf6", "job"),
            ("connect.orders_sink--task0", "connect.orders_sink"),
            ("zählung-ü2", "zählung"),
            ("s3-sink", ""),
        ] {
            assert_eq!(name_stem(name), stem);
        }
    }
}
