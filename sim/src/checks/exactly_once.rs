//! The records of a producer that retries are in the log in the order of their sequence numbers. (The check "one truth"
//! finds duplicates.) Unanswered records of the same client's earlier producer may come later: that producer had
//! another id. The log has each record that a resuming producer skipped.

use crate::history::{History, Violation, show};
use std::collections::{BTreeMap, BTreeSet};

pub fn check(history: &History) -> Result<(), Violation> {
    if !history.is_final_read_complete {
        return Ok(());
    }

    let by_value = history.by_value();
    let mut last: BTreeMap<(u32, u64), u64> = BTreeMap::new();
    let placed: BTreeMap<u64, &[u8]> = history.records_with_offsets().collect();
    for (offset, value) in &placed {
        let Some((call, nth)) = by_value.get(value) else { continue };
        let produce = &history.produces[*call];
        let Some(first) = produce.sequence else { continue };
        let sequence = first + *nth as u64;
        if let Some(before) = last.insert((produce.client, produce.life), sequence)
            && before >= sequence
        {
            let what = format!(
                "{} of producer {} is at offset {offset} with sequence {sequence}, behind its sequence {before}",
                show(value),
                produce.client
            );
            return Err(Violation { check: "exactly once", what, at_ns: None });
        }
    }

    let in_log = placed.into_values().collect::<BTreeSet<_>>();
    let untrimmed_ns = history.untrimmed_since_ns();
    for produce in history.produces.iter().filter(|produce| produce.is_skipped && produce.called_ns >= untrimmed_ns) {
        if let Some(value) = produce.values.iter().find(|value| !in_log.contains(value.as_slice())) {
            let what = format!("producer {} skipped {}, which the log does not have", produce.client, show(value));
            return Err(Violation { check: "exactly once", what, at_ns: None });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checks::sample::history;

    fn passes(last: &[&str]) -> bool {
        in_lives([1, 1, 1], last)
    }

    fn in_lives(lives: [u64; 3], last: &[&str]) -> bool {
        let mut history = history(&[], &["a", "b", "c"], last);
        for ((sequence, produce), life) in (7..).zip(&mut history.produces).zip(lives) {
            produce.sequence = Some(sequence);
            produce.life = life;
        }
        check(&history).is_ok()
    }

    #[test]
    fn an_unanswered_record_of_an_earlier_producer_may_follow_those_of_a_later_one() {
        assert!(in_lives([1, 1, 2], &["a", "c", "b"]));
        assert!(!in_lives([1, 1, 2], &["b", "c", "a"]));
    }

    #[test]
    fn in_the_order_of_their_sequences_passes_also_with_some_missing() {
        assert!(passes(&["a", "b", "c"]) && passes(&["a", "c"]));
    }

    #[test]
    fn canary_a_skipped_record_that_the_log_lacks() {
        for (skipped, is_ok) in [(0, true), (1, false)] {
            let mut history = history(&[], &["a", "b"], &["a"]);
            history.produces[skipped].is_skipped = true;
            assert_eq!(check(&history).is_ok(), is_ok);
        }
    }

    #[test]
    fn canaries_a_record_again_and_two_that_changed_places() {
        assert!(!passes(&["a", "b", "a"]) && !passes(&["b", "a"]));
    }
}
