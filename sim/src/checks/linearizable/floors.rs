//! What a response says about the log holds for every later call. The log's start and end never go back. A record
//! produced after a response is behind the end that the response named. A confirmed fencing token keeps older tokens
//! out. A read from a time starts at the first record whose timestamp is at least that time.

use crate::history::{History, Outcome, PartitionFact, Produce, ReadRecord, Violation, show};
use std::collections::BTreeMap;

/// For each time, the smallest value that a later response may have.
struct Floor {
    known: BTreeMap<u64, u64>,
}

impl Floor {
    /// `known` has pairs of (time of the response, value), in any order.
    fn new(mut known: Vec<(u64, u64)>) -> Floor {
        known.sort_unstable();
        let mut least = 0;
        let rising = known.into_iter().map(|(at, value)| {
            least = least.max(value);
            (at, least)
        });
        Floor { known: rising.collect() }
    }

    /// The smallest value that the response to a call made at `called_ns` may have.
    fn before(&self, called_ns: u64) -> u64 {
        self.known.range(..called_ns).next_back().map_or(0, |(_, least)| *least)
    }
}

pub fn check(history: &History) -> Result<(), Violation> {
    let ends = Floor::new(known_ends(history));
    let starts = Floor::new(known_starts(history));
    let confirmed = history.fences.iter().filter_map(|fence| Some((fence.returned_ns?, fence.token)));
    let tokens = Floor::new(confirmed.collect());

    check_acknowledged(history, &ends, &tokens)?;
    check_final_log(history, &ends)?;
    check_other_calls(history, &starts, &ends, &tokens)
}

fn check_acknowledged(history: &History, ends: &Floor, tokens: &Floor) -> Result<(), Violation> {
    for (offset, produce) in history.acked() {
        let least = ends.before(produce.called_ns);
        if offset < least {
            let what = format!(
                "{} went to offset {offset}, but the log had already ended at {least} when it was sent",
                show_first_value(produce)
            );
            return violation(what, produce);
        }
        if let Some(token) = produce.fencing_token
            && token < tokens.before(produce.called_ns)
        {
            let newer = tokens.before(produce.called_ns);
            let what = format!(
                "{} was appended with fencing token {token}, although {newer} was set before",
                show_first_value(produce)
            );
            return violation(what, produce);
        }
        if produce.fencing_token.is_none() && was_token_required(history, produce) {
            let what =
                format!("{} was appended without a fencing token, which the log required", show_first_value(produce));
            return violation(what, produce);
        }
    }
    Ok(())
}

/// An unanswered produce may be in the log or not. If it is, it follows the records that were there when it was sent.
fn check_final_log(history: &History, ends: &Floor) -> Result<(), Violation> {
    let by_value = history.by_value();
    for seen in &history.final_records {
        let Some((call, 0)) = by_value.get(seen.value.as_slice()) else { continue };
        let produce = &history.produces[*call];
        if seen.offset < ends.before(produce.called_ns) {
            let what = format!(
                "{} is at offset {}, before records that were there when it was sent",
                show_first_value(produce),
                seen.offset
            );
            return violation(what, produce);
        }
    }
    Ok(())
}

fn check_other_calls(history: &History, starts: &Floor, ends: &Floor, tokens: &Floor) -> Result<(), Violation> {
    for call in &history.calls {
        let fail = |what| Err(Violation { check: "linearizable", what, at_ns: Some(call.returned_ns) });
        let end = ends.before(call.called_ns);
        let start = starts.before(call.called_ns);
        match call.said {
            PartitionFact::Range { next, .. }
            | PartitionFact::Next { next }
            | PartitionFact::Since { found: None, next, .. }
                if next < end =>
            {
                return fail(format!(
                    "client {} was told that the log ends at {next}, but it had already ended at {end}",
                    call.client
                ));
            }
            PartitionFact::Range { first, .. } | PartitionFact::Trimmed { first } if first < start => {
                return fail(format!(
                    "client {} was told that the log starts at {first}, but it had already started at {start}",
                    call.client
                ));
            }
            PartitionFact::FencedBy { token } => {
                let is_outdated = token < tokens.before(call.called_ns);
                let was_set =
                    history.fences.iter().any(|fence| fence.token == token && fence.called_ns < call.returned_ns);
                if is_outdated || (token > 0 && !was_set) {
                    return fail(format!("client {} was told of fencing token {token}", call.client));
                }
            }
            PartitionFact::Since { time_ms, found, next } => {
                check_read_from_time(history, time_ms, found, next).or_else(fail)?
            }
            _ => {}
        }
    }
    Ok(())
}

fn known_ends(history: &History) -> Vec<(u64, u64)> {
    let acked = history.produces.iter().filter_map(|produce| match produce.outcome {
        Outcome::Acked { first_offset, at_ns } => Some((at_ns, first_offset + produce.values.len() as u64)),
        Outcome::Unknown | Outcome::Refused => None,
    });
    let read = history.consumed.iter().chain(&history.reads).map(|seen| (seen.at_ns, seen.offset + 1));
    let said = history.calls.iter().filter_map(|call| match call.said {
        PartitionFact::Range { next, .. } | PartitionFact::Next { next } => Some((call.returned_ns, next)),
        PartitionFact::Hit { offset } => Some((call.returned_ns, offset + 1)),
        _ => None,
    });
    acked.chain(read).chain(said).collect()
}

fn known_starts(history: &History) -> Vec<(u64, u64)> {
    let said = history.calls.iter().filter_map(|call| match call.said {
        PartitionFact::Range { first, .. } | PartitionFact::Trimmed { first } => Some((call.returned_ns, first)),
        _ => None,
    });
    said.collect()
}

/// Whether the log required a fencing token during the whole produce call.
fn was_token_required(history: &History, produce: &Produce) -> bool {
    let Outcome::Acked { at_ns, .. } = produce.outcome else { return false };
    let is_let_in_again = |since: u64| {
        history.fences.iter().any(|fence| {
            !fence.required && fence.called_ns < at_ns && fence.returned_ns.is_none_or(|returned| returned > since)
        })
    };
    history.fences.iter().any(|fence| {
        let confirmed = fence.returned_ns.is_some_and(|returned| returned < produce.called_ns);
        fence.required && confirmed && !is_let_in_again(fence.called_ns)
    })
}

/// Checks the start of a read from `time_ms` against the final log. Timestamps are not ordered, so every record before
/// the start must be examined.
fn check_read_from_time(history: &History, time_ms: i64, found: Option<u64>, next: u64) -> Result<(), String> {
    let start = found.unwrap_or(next);
    for &ReadRecord { offset, timestamp_ms, .. } in history.final_records.iter().take_while(|seen| seen.offset <= start)
    {
        if offset < start && timestamp_ms >= time_ms {
            return Err(format!("a read from time {time_ms} left out offset {offset} with timestamp {timestamp_ms}"));
        }
        if Some(offset) == found && timestamp_ms < time_ms {
            return Err(format!("a read from time {time_ms} started at offset {offset} with timestamp {timestamp_ms}"));
        }
    }
    Ok(())
}

fn show_first_value(produce: &Produce) -> String {
    produce.values.first().map_or_else(String::new, |value| show(value))
}

fn violation(what: String, produce: &Produce) -> Result<(), Violation> {
    Err(Violation { check: "linearizable", what, at_ns: Some(produce.called_ns) })
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checks::sample::history;
    use crate::history::{AnsweredCall, FenceCall, History, PartitionFact};

    /// Two records are acknowledged at 1 (called at 0); then comes the call.
    fn said(called_ns: u64, said: PartitionFact) -> bool {
        let mut history = history(&[(0, &["a"]), (1, &["b"])], &[], &["a", "b"]);
        history.calls.push(AnsweredCall { client: 5, called_ns, returned_ns: called_ns + 1, said });
        check(&history).is_ok()
    }

    #[test]
    fn an_end_that_was_true_at_some_moment_of_the_call_passes() {
        assert!(said(5, PartitionFact::Range { first: 0, next: 2 }));
        assert!(said(0, PartitionFact::Range { first: 0, next: 1 }));
    }

    #[test]
    fn canary_an_end_before_an_acked_record() {
        assert!(!said(5, PartitionFact::Range { first: 0, next: 1 }));
        assert!(!said(5, PartitionFact::Next { next: 0 }));
        assert!(!said(5, PartitionFact::Since { time_ms: 9, found: None, next: 1 }));
    }

    #[test]
    fn canary_a_record_before_an_end_that_a_client_had_read() {
        let mut history = history(&[(0, &["a"])], &[], &["a"]);
        history.produces[0].called_ns = 9;
        history.produces[0].outcome = crate::history::Outcome::Acked { first_offset: 0, at_ns: 10 };
        assert_eq!(check(&history), Ok(()));
        history.calls.push(AnsweredCall {
            client: 5,
            called_ns: 1,
            returned_ns: 2,
            said: PartitionFact::Hit { offset: 4 },
        });
        assert!(check(&history).is_err());
    }

    #[test]
    fn canary_a_start_that_goes_back() {
        let mut history = History::default();
        history.calls.push(AnsweredCall {
            client: 5,
            called_ns: 1,
            returned_ns: 2,
            said: PartitionFact::Trimmed { first: 4 },
        });
        assert_eq!(check(&history), Ok(()));
        history.calls.push(AnsweredCall {
            client: 5,
            called_ns: 3,
            returned_ns: 4,
            said: PartitionFact::Range { first: 3, next: 9 },
        });
        assert!(check(&history).is_err());
    }

    #[test]
    fn canaries_a_time_start_before_or_after_the_first_record_of_that_time() {
        let starts_at = |offset| {
            let mut history = history(&[(0, &["a", "b", "c", "d"])], &[], &["a", "b", "c", "d"]);
            for (time, seen) in [10, 11, 9, 11].into_iter().zip(&mut history.final_records) {
                seen.timestamp_ms = time;
            }
            let said = PartitionFact::Since { time_ms: 11, found: Some(offset), next: 4 };
            history.calls.push(AnsweredCall { client: 5, called_ns: 5, returned_ns: 6, said });
            check(&history).is_ok()
        };
        assert_eq!([0, 1, 2, 3].map(starts_at), [false, true, false, false]);
    }

    fn fenced(token: Option<u64>, required: bool) -> bool {
        let mut history = history(&[(0, &["a"])], &[], &["a"]);
        history.produces[0].called_ns = 9;
        history.produces[0].outcome = crate::history::Outcome::Acked { first_offset: 0, at_ns: 10 };
        history.produces[0].fencing_token = token;
        history.fences.push(FenceCall { token: 3, required, called_ns: 1, returned_ns: Some(2) });
        check(&history).is_ok()
    }

    #[test]
    fn canaries_an_older_token_and_none_where_one_was_required() {
        assert!(fenced(Some(3), true) && fenced(None, false));
        assert!(!fenced(Some(2), false));
        assert!(!fenced(None, true));
    }

    #[test]
    fn canary_a_token_that_was_never_set() {
        assert!(!said(5, PartitionFact::FencedBy { token: 4 }));
    }
}
