//! A client that follows the tail sees no gap, no duplicate and no step back. (After an interruption, each consumer of
//! the workload resumes one past the last record that it saw.) A gap is right only if its records were trimmed when the
//! client read past them.

use crate::history::{History, Violation};
use std::collections::BTreeMap;

pub fn check(history: &History) -> Result<(), Violation> {
    let mut next: BTreeMap<u32, u64> = BTreeMap::new();
    for seen in &history.consumed {
        let expected = next.insert(seen.client, seen.offset + 1).unwrap_or(0);
        if seen.offset < expected || (seen.offset > expected && seen.offset > history.trimmed_to(seen.at_ns)) {
            let start = history.trimmed_to(seen.at_ns);
            let what = format!(
                "consumer {} must get offset {} next, and got {}; it had read up to {expected}, and the log started at {start}",
                seen.client,
                expected.max(start),
                seen.offset,
            );
            return Err(Violation { check: "in order", what, at_ns: Some(seen.at_ns) });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checks::sample::{history, seen};

    fn reads(offsets: &[u64], trimmed_to: u64) -> bool {
        let mut history = history(&[], &[], &[]);
        history.trims_done = trimmed_to;
        history.consumed = offsets.iter().map(|offset| seen(*offset, "x")).collect();
        check(&history).is_ok()
    }

    #[test]
    fn reading_on_and_skipping_trimmed_records_pass() {
        assert!(reads(&[0, 1, 2], 0));
        assert!(reads(&[3, 7, 8], 7));
    }

    #[test]
    fn canary_a_gap_whose_records_were_trimmed_only_later() {
        let passes = |trimmed_ns| {
            let mut history = history(&[], &[], &[]);
            history.knows_trims = true;
            history.record_trim_point(7, trimmed_ns, true);
            history.consumed = vec![seen(0, "x"), seen(7, "x")];
            check(&history).is_ok()
        };
        assert_eq!([1, 3].map(passes), [true, false]);
    }

    #[test]
    fn canaries_a_gap_a_repeat_and_a_step_back() {
        assert!(!reads(&[3, 5], 3));
        assert!(!reads(&[3, 3], 3));
        assert!(!reads(&[3, 4], 2));
        assert!(!reads(&[3, 4, 2], 9));
    }
}
