//! A producer that stops at its first failure leaves no gap: if a record of it is missing in the log, so are all its
//! later records.

use crate::history::{History, Outcome, Violation, show};
use std::collections::{BTreeMap, BTreeSet};

pub fn check(history: &History) -> Result<(), Violation> {
    if !history.is_final_read_complete {
        return Ok(());
    }

    let in_log: BTreeSet<&[u8]> = history.records_with_offsets().map(|(_, value)| value).collect();
    let untrimmed_ns = history.untrimmed_since_ns();
    // For each producer: the first record that is not in the log.
    let mut missing: BTreeMap<(u32, u64), &[u8]> = BTreeMap::new();
    for produce in &history.produces {
        let Some(life) = produce.in_order else { continue };
        let producer = (produce.client, life);
        for value in &produce.values {
            if let Some(missing) = missing.get(&producer)
                && in_log.contains(value.as_slice())
            {
                let what = format!(
                    "{} of producer {} is in the log, and {} before it is not",
                    show(value),
                    produce.client,
                    show(missing)
                );
                return Err(Violation { check: "prefix", what, at_ns: None });
            }

            // A record that is not there may have been trimmed.
            let is_missing = match produce.outcome {
                Outcome::Refused => true,
                Outcome::Unknown => produce.called_ns >= untrimmed_ns && !in_log.contains(value.as_slice()),
                Outcome::Acked { .. } => false,
            };
            if is_missing {
                missing.entry(producer).or_insert(value);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checks::sample::history;
    use crate::history::{History, Outcome};

    fn of_one_life(mut history: History) -> History {
        for produce in &mut history.produces {
            produce.in_order = Some(1);
        }
        history
    }

    #[test]
    fn some_first_ones_pass_and_so_do_those_of_several_lives() {
        let passes = |last: &[&str]| check(&of_one_life(history(&[], &["a", "b", "c"], last))).is_ok();
        assert!(passes(&[]) && passes(&["a"]) && passes(&["a", "x", "b", "c"]));
        let mut other = of_one_life(history(&[], &["a", "b"], &["b"]));
        other.produces[1].in_order = Some(2);
        assert!(check(&other).is_ok());
        let mut trimmed = of_one_life(history(&[], &["a", "b"], &["b"]));
        trimmed.last_range = (1, 2);
        assert!(check(&trimmed).is_ok());
    }

    #[test]
    fn canaries_one_that_follows_a_missing_one_and_one_that_follows_a_refused_one() {
        assert!(check(&of_one_life(history(&[], &["a", "b"], &["b"]))).is_err());
        let mut refused = of_one_life(history(&[], &["a", "b"], &["b"]));
        refused.last_range = (1, 2);
        refused.produces[0].outcome = Outcome::Refused;
        assert!(check(&refused).is_err());
    }
}
