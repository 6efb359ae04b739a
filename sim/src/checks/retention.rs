//! Retention by age trims no record that is younger than four fifths of the age limit, in true simulated time. The
//! clocks of the nodes may run a quarter too fast, and the wall clocks may be wrong by years.
//!
//! Retention by size trims nothing while the accepted records together are within the limit. Records that were
//! deleted before a client set the limit do not count.

use crate::history::{History, LogStartChange, Outcome, Produce, RetentionCall, Violation};

/// An upper bound on the bytes that an entry, and each record in it, takes in a segment in addition to the values.
const OVERHEAD_BYTES: usize = 256;

pub fn check(history: &History) -> Result<(), Violation> {
    let mut before = 0;
    for start in &history.starts {
        // Clients asked for the trims up to `asked`. Retention did the rest.
        let gone = before.max(start.asked)..start.first_offset;
        before = start.first_offset;
        let bytes: Vec<u64> = history.limits.iter().map(|limit| kept_bytes_max(history, limit, start.at_ns)).collect();
        for (acked, produce) in history.acked() {
            let is_gone = (acked..).take(produce.values.len()).any(|offset| gone.contains(&offset));
            let mut limits = history.limits.iter().zip(&bytes);
            if !is_gone || limits.any(|(limit, bytes)| allows(limit, start, produce.called_ns, *bytes)) {
                continue;
            }

            let limits = history.limits.iter().filter(|limit| limit.ended_ns.is_none_or(|at| at > produce.called_ns));
            let what = format!(
                "retention trimmed offset {acked} of client {} at most {} ms after the client produced it, and no limit \
                 since then allowed this: {:?}",
                produce.client,
                (start.at_ns - produce.called_ns) / 1_000_000,
                limits.collect::<Vec<_>>()
            );
            return Err(Violation { check: "retention", what, at_ns: Some(start.at_ns) });
        }
    }
    Ok(())
}

/// The most bytes that the leader can have compared with `limit` until `at_ns`. Later trims do not lower this number,
/// because they can overtake a trim that the leader has already decided on.
fn kept_bytes_max(history: &History, limit: &RetentionCall, at_ns: u64) -> u64 {
    let earlier = history.starts.iter().rfind(|start| start.at_ns < limit.called_ns);
    let deleted = earlier.map_or(0, |start| start.first_offset);
    let is_kept = |call: &&Produce| match call.outcome {
        Outcome::Acked { first_offset, .. } => first_offset + call.values.len() as u64 > deleted,
        Outcome::Unknown => true,
        Outcome::Refused => false,
    };
    let until_ns = limit.ended_ns.map_or(at_ns, |ended_ns| ended_ns.min(at_ns));
    let accepted = history.produces.iter().filter(|call| call.called_ns <= until_ns).filter(is_kept);
    accepted.map(|call| bytes_max_of(call.values.iter().map(Vec::len))).sum()
}

/// The most bytes that a batch with values of these lengths takes in a segment.
pub fn bytes_max_of(lengths: impl IntoIterator<Item = usize>) -> u64 {
    (OVERHEAD_BYTES + lengths.into_iter().map(|length| OVERHEAD_BYTES + length).sum::<usize>()) as u64
}

/// Whether the record that was produced at `called_ns` may have exceeded the limit while the limit was in force.
fn allows(limit: &RetentionCall, start: &LogStartChange, called_ns: u64, bytes: u64) -> bool {
    let until_ns = limit.ended_ns.map_or(start.at_ns, |ended_ns| ended_ns.min(start.at_ns));
    if until_ns < called_ns || until_ns < limit.called_ns {
        return false;
    }

    let age_ns = until_ns - called_ns;
    let is_too_large = limit.bytes_max > 0 && bytes > limit.bytes_max;
    let is_too_old = limit.age_ms_max > 0 && age_ns / 4 >= limit.age_ms_max * 1_000_000 / 5;
    is_too_large || is_too_old
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::sample;

    const MS: u64 = 1_000_000;

    /// Three records, produced at 100 ms. Retention trims the first two at `gone_ms`.
    fn trimmed(limits: &[RetentionCall], gone_ms: u64) -> bool {
        let mut history = sample::history(&[(0, &["a", "b", "c"])], &[], &[]);
        history.produces[0].called_ns = 100 * MS;
        history.limits = limits.to_vec();
        history.starts = vec![LogStartChange { at_ns: gone_ms * MS, first_offset: 2, asked: 0 }];
        check(&history).is_ok()
    }

    fn by_age(age_ms_max: u64, called_ms: u64, ended_ms: Option<u64>) -> RetentionCall {
        let ended_ns = ended_ms.map(|ms| ms * MS);
        RetentionCall { bytes_max: 0, age_ms_max, called_ns: called_ms * MS, confirmed: true, ended_ns }
    }

    #[test]
    fn old_records_may_go_and_so_may_those_that_a_client_trimmed() {
        assert!(trimmed(&[by_age(1_000, 0, None)], 900));
        assert!(trimmed(&[by_age(1_000, 0, Some(900)), by_age(9_000, 800, None)], 5_000));
        assert!(trimmed(&[RetentionCall { bytes_max: 1, ..by_age(0, 0, None) }], 101));
        let mut history = sample::history(&[(0, &["a", "b"])], &[], &[]);
        history.starts = vec![LogStartChange { at_ns: 1, first_offset: 2, asked: 2 }];
        assert_eq!(check(&history), Ok(()));
    }

    #[test]
    fn canary_a_record_that_is_too_young() {
        assert!(!trimmed(&[by_age(1_000, 0, None)], 899));
    }

    #[test]
    fn canary_a_record_that_was_too_young_when_the_limit_ended() {
        assert!(!trimmed(&[by_age(1_000, 0, Some(899))], 5_000));
        assert!(!trimmed(&[by_age(1_000, 6_000, None)], 5_000));
    }

    #[test]
    fn canary_a_record_that_no_limit_concerns() {
        assert!(!trimmed(&[], 5_000));
        assert!(!trimmed(&[by_age(0, 0, None)], 5_000));
    }

    #[test]
    fn canary_a_log_within_its_size_limit() {
        assert!(!trimmed(&[RetentionCall { bytes_max: 2_000, ..by_age(0, 0, None) }], 5_000));
    }

    #[test]
    fn canary_a_log_that_exceeds_its_size_limit_only_with_deleted_records() {
        let passes = |called_ms| {
            let mut history = sample::history(&[(0, &["a", "b", "c"]), (3, &["d"])], &[], &[]);
            history.limits = vec![RetentionCall { bytes_max: 1_000, ..by_age(0, called_ms, None) }];
            let start = |at_ms, first_offset| LogStartChange { at_ns: at_ms * MS, first_offset, asked: 3 };
            history.starts = vec![start(200, 3), start(5_000, 4)];
            check(&history).is_ok()
        };
        assert_eq!([100, 300].map(passes), [true, false]);
    }
}
