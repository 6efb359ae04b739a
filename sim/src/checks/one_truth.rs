//! The final log has one record per offset, without gaps, duplicates or records that no client produced. Every answered
//! read agrees with it, and so do every node's own disk and a restored
//! backup, including terms and append times.

use crate::history::{History, Outcome, Replica, ReplicaRecord, Violation, show};
use std::collections::BTreeMap;

pub fn check(history: &History) -> Result<(), Violation> {
    if !history.is_final_read_complete {
        return Ok(());
    }

    let mut log = FinalLog::default();
    check_final_read(history, &mut log)?;
    check_all_reads(history, &mut log)?;
    check_trimmed_records(history)?;
    check_replicas(history)
}

#[derive(Default)]
struct FinalLog<'a> {
    /// The values of the final read, by offset.
    values: BTreeMap<u64, &'a [u8]>,
    /// The offset at which each value was read.
    offsets: BTreeMap<&'a [u8], u64>,
}

/// Checks that the final read has no gaps or duplicates, and fills `log` with it.
fn check_final_read<'a>(history: &'a History, log: &mut FinalLog<'a>) -> Result<(), Violation> {
    let (first_offset, next_offset) = history.last_range;
    for (seen, expected) in history.final_records.iter().zip(first_offset..) {
        if seen.offset != expected {
            return violation(format!("after heal offset {expected} is missing: {} follows", seen.offset), None);
        }
        if let Some(other) = log.offsets.insert(&seen.value, seen.offset) {
            return violation(format!("{} is at offset {other} and again at {}", show(&seen.value), seen.offset), None);
        }
        log.values.insert(seen.offset, &seen.value);
    }
    if history.final_records.len() as u64 != next_offset - first_offset {
        let what = format!("{} records read of {first_offset}..{next_offset}", history.final_records.len());
        return violation(what, None);
    }
    if let Some(pair) = history.final_records.windows(2).find(|pair| pair[0].append_time_ms > pair[1].append_time_ms) {
        let what = format!("append time goes back at offset {}", pair[1].offset);
        return violation(what, None);
    }
    Ok(())
}

/// Compares every record that a client has read with its produce call, and with the final log.
fn check_all_reads<'a>(history: &'a History, log: &mut FinalLog<'a>) -> Result<(), Violation> {
    let (first_offset, next_offset) = history.last_range;
    let by_value = history.by_value();

    // The call and the first offset of the last batch that was found whole.
    let mut whole = None;
    for seen in history.all_read() {
        let Some((call, nth)) = by_value.get(seen.value.as_slice()) else {
            return violation(
                format!("offset {} holds {}, which no client produced", seen.offset, show(&seen.value)),
                Some(seen.at_ns),
            );
        };
        // Finds a record that was read at two offsets, of which one has been trimmed since.
        if let Some(other) = log.offsets.insert(&seen.value, seen.offset).filter(|other| *other != seen.offset) {
            let what = format!("{} was at offset {other} and is also at {}", show(&seen.value), seen.offset);
            return violation(what, Some(seen.at_ns));
        }

        let produce = &history.produces[*call];
        if produce.outcome == Outcome::Refused {
            let what = format!("offset {} holds {}, whose produce was refused", seen.offset, show(&seen.value));
            return violation(what, Some(seen.at_ns));
        }

        match log.values.get(&seen.offset) {
            Some(value) if *value == seen.value.as_slice() => {}
            None if seen.offset < first_offset => {}
            other => {
                let what = format!(
                    "client {} read {} at offset {}, where in the end there is {}",
                    seen.client,
                    show(&seen.value),
                    seen.offset,
                    other.map_or("nothing".to_owned(), |value| show(value))
                );
                return violation(what, Some(seen.at_ns));
            }
        }

        // A produce call is atomic: its records are next to each other.
        let start = seen.offset.checked_sub(*nth as u64);
        if whole == Some((*call, start)) {
            continue;
        }
        whole = Some((*call, start));
        let is_missing = |offset: u64, value: &[u8]| {
            offset >= next_offset || log.values.get(&offset).is_some_and(|found| *found != value)
        };
        let torn = match start {
            Some(start) => (start..).zip(&produce.values).any(|(offset, value)| is_missing(offset, value)),
            None => true,
        };
        if torn {
            return violation(
                format!("a part of the batch around offset {} is missing", seen.offset),
                Some(seen.at_ns),
            );
        }
    }
    Ok(())
}

/// Checks that no trimmed offset held two different values.
fn check_trimmed_records(history: &History) -> Result<(), Violation> {
    let (first_offset, _) = history.last_range;
    let mut trimmed = BTreeMap::new();
    for (offset, value) in history.records_with_offsets().filter(|(offset, _)| *offset < first_offset) {
        if let Some(other) = trimmed.insert(offset, value).filter(|other| *other != value) {
            return violation(format!("offset {offset} held both {} and {}", show(other), show(value)), None);
        }
    }
    Ok(())
}

/// Compares every replica with the final log and with the other replicas.
fn check_replicas(history: &History) -> Result<(), Violation> {
    let (first_offset, next_offset) = history.last_range;
    let mut known: BTreeMap<u64, (&str, &ReplicaRecord)> = BTreeMap::new();
    for Replica { owner, first_offset: first, records } in &history.replicas {
        for (copied, offset) in records.iter().zip(*first..) {
            let ReplicaRecord { term, append_time_ms, value, .. } = copied;
            if copied.offset != offset {
                return violation(format!("{owner} has offset {} where {offset} follows", copied.offset), None);
            }
            if let Some((other, held)) = known.insert(offset, (owner, copied))
                && held != copied
            {
                let what = format!(
                    "offset {offset} is {} of term {term} and time {append_time_ms} on {owner}, and {} of term {} and \
                     time {} on {other}",
                    show(value),
                    show(&held.value),
                    held.term,
                    held.append_time_ms
                );
                return violation(what, None);
            }

            let read = offset.checked_sub(first_offset).and_then(|nth| history.final_records.get(nth as usize));
            if let Some(read) = read
                && read.value != *value
            {
                let what =
                    format!("offset {offset} of {owner} is {}, it was read as {}", show(value), show(&read.value));
                return violation(what, None);
            }
        }

        let next = first + records.len() as u64;
        if next != next_offset {
            return violation(format!("{owner} has the log up to offset {next}, it ends at {next_offset}"), None);
        }
    }
    Ok(())
}

fn violation(what: String, at_ns: Option<u64>) -> Result<(), Violation> {
    Err(Violation { check: "one truth", what, at_ns })
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checks::sample::{history, seen};
    use crate::history::{Outcome, Replica, ReplicaRecord};

    #[test]
    fn unknown_outcomes_may_or_may_not_have_happened() {
        assert_eq!(check(&history(&[(0, &["a"])], &["b"], &["a", "b"])), Ok(()));
        assert_eq!(check(&history(&[(0, &["a"])], &["b"], &["a"])), Ok(()));
    }

    #[test]
    fn canary_a_record_that_no_client_produced() {
        assert!(check(&history(&[], &[], &["ghost"])).is_err());
    }

    #[test]
    fn canary_a_record_twice() {
        assert!(check(&history(&[(0, &["a"])], &[], &["a", "a"])).is_err());
    }

    #[test]
    fn canary_a_record_twice_of_which_one_was_trimmed() {
        let mut history = history(&[(0, &["a"]), (1, &["b"])], &[], &["a", "b"]);
        history.last_range = (1, 2);
        history.final_records.remove(0);
        history.consumed.push(seen(0, "a"));
        assert!(check(&history).is_ok());
        history.consumed.push(seen(0, "b"));
        assert!(check(&history).is_err());
    }

    #[test]
    fn canary_a_gap() {
        let mut history = history(&[(0, &["a"])], &["b"], &["a", "b"]);
        history.final_records[1].offset = 2;
        assert!(check(&history).is_err());
    }

    #[test]
    fn canary_a_read_that_the_end_denies() {
        let mut history = history(&[(0, &["a"])], &["b"], &["a"]);
        history.consumed.push(seen(1, "b"));
        assert!(check(&history).is_err());
    }

    #[test]
    fn canary_a_refused_produce_that_happened() {
        let mut history = history(&[(0, &["a"])], &["b"], &["a", "b"]);
        history.produces[1].outcome = Outcome::Refused;
        assert!(check(&history).is_err());
    }

    #[test]
    fn canary_half_a_batch() {
        assert!(check(&history(&[(0, &["a", "b"])], &["c"], &["a", "c"])).is_err());
        assert!(check(&history(&[(0, &["a", "b"])], &[], &["a"])).is_err());
    }

    /// What two nodes have at the end, for a log of "a", "b".
    fn copies(one: &[&str], other: &[&str], edit: impl Fn(&mut ReplicaRecord)) -> bool {
        let mut history = history(&[(0, &["a", "b"])], &[], &["a", "b"]);
        let copied = |(offset, value): (u64, &&str)| {
            let value = value.as_bytes().to_vec();
            ReplicaRecord { offset, term: 1, append_time_ms: 0, value }
        };
        for (owner, values) in [("node 1", one), ("node 2", other)] {
            let records = (0..).zip(values).map(copied).collect();
            history.replicas.push(Replica { owner: owner.to_owned(), first_offset: 0, records });
        }
        edit(history.replicas[1].records.last_mut().unwrap());
        check(&history).is_ok()
    }

    #[test]
    fn canaries_a_replica_with_less_more_or_something_else() {
        assert!(copies(&["a", "b"], &["a", "b"], |_| {}));
        assert!(!copies(&["a", "b"], &["a"], |_| {}));
        assert!(!copies(&["a", "b"], &["a", "b", "c"], |_| {}));
        assert!(!copies(&["a", "b"], &["a", "c"], |_| {}));
        assert!(!copies(&["a", "b"], &["a", "b"], |last| last.term = 2));
        assert!(!copies(&["a", "b"], &["a", "b"], |last| last.append_time_ms = 2));
    }

    #[test]
    fn canary_time_goes_back() {
        let mut history = history(&[(0, &["a", "b"])], &[], &["a", "b"]);
        history.final_records[0].append_time_ms = 5;
        assert!(check(&history).is_err());
    }
}
