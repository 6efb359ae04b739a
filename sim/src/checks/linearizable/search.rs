//! Searches with porcupine for an order of all calls in which every response is right. Each call takes effect at one
//! moment between its start and its response.
//!
//! After heal the order of the log is known and does not change, so each append has a known place. An unanswered append
//! that is in the log took effect at some time after it was sent, perhaps long after its client gave up; one that is
//! not in the log never took effect. So the model does not guess: its state is the end of the log, and the search is
//! short. Where a trim removed records that no client had read, the search fills the gap with single records that may
//! be appended at any time.
//!
//! Before the search, [`narrowed`] shortens the time span of each call. An append comes after the appends before it in
//! the log were sent, and before those behind it were answered. It also comes before any response that includes its
//! offset, and after any call whose response excludes it. Without this step, calls that hang for seconds overlap with
//! all others, and the search tries every order of them.

use crate::history::{History, Outcome, PartitionFact, Violation};
use porcupine_rs::{CheckResult, Model, Operation, check_operations_timeout};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// Far more than any history has needed. If the search takes longer, the check fails as undecided.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(60);

/// What a call did, or the response that it got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Appended `count` records at offset `at`.
    Append { at: u64, count: u64 },
    /// The response named `next` as the end of the log.
    End { next: u64 },
    /// The response had the record at this offset.
    Hit { offset: u64 },
}

/// The model: its state is the end of the log.
#[derive(Debug, Clone)]
pub struct LogEndModel;

impl Model for LogEndModel {
    type State = u64;
    type Op = Op;
    type Metadata = ();

    fn init() -> u64 {
        0
    }

    fn step(end: &u64, op: &Op) -> (bool, u64) {
        match op {
            Op::Append { at, count } => (at == end, at + count),
            Op::End { next } => (next == end, *end),
            Op::Hit { offset } => (offset < end, *end),
        }
    }
}

pub fn check(history: &History) -> Result<(), Violation> {
    if !history.is_final_read_complete {
        return Ok(());
    }
    let operations = operations(history);
    let what = match search(&operations) {
        CheckResult::Ok => return Ok(()),
        CheckResult::Unknown => format!("undecided after {SEARCH_TIMEOUT:?}, with {} calls", operations.len()),
        CheckResult::Illegal => explain(&operations),
    };
    Err(Violation { check: "linearizable", what, at_ns: None })
}

fn search(operations: &[Operation<LogEndModel>]) -> CheckResult {
    match narrowed(operations) {
        Some(narrowed) => check_operations_timeout(&narrowed, SEARCH_TIMEOUT),
        None => CheckResult::Illegal,
    }
}

/// Shortens each call to the time in which it can have taken effect; `None` if one call has no such time.
fn narrowed(operations: &[Operation<LogEndModel>]) -> Option<Vec<Operation<LogEndModel>>> {
    let mut appends: Vec<(u64, u64, i64, i64)> = Vec::new();
    // For each offset: when a response first showed that it exists, and when a call last showed that it did not exist
    // yet.
    let (mut there, mut missing): (BTreeMap<u64, i64>, BTreeMap<u64, i64>) = Default::default();
    let mut was_there = |offset: u64, at: i64| {
        let first = there.entry(offset).or_insert(at);
        *first = at.min(*first);
    };
    for Operation { op, call_time, return_time, .. } in operations {
        match op {
            Op::Append { at, count } => appends.push((*at, at + count, *call_time, *return_time)),
            Op::Hit { offset } => was_there(*offset, *return_time),
            Op::End { next } => {
                if let Some(last) = next.checked_sub(1) {
                    was_there(last, *return_time);
                }
                let last = missing.entry(*next).or_insert(*call_time);
                *last = (*last).max(*call_time);
            }
        }
    }
    appends.sort_unstable();
    // If an offset exists, all offsets before it exist. If an offset is missing, all offsets behind it are missing.
    there.values_mut().rev().fold(i64::MAX, |latest, at| {
        *at = latest.min(*at);
        *at
    });
    missing.values_mut().fold(i64::MIN, |earliest, at| {
        *at = earliest.max(*at);
        *at
    });
    let there_at = |offset: u64| there.range(offset..).next().map_or(i64::MAX, |(_, at)| *at);
    let missing_at = |offset: u64| missing.range(..=offset).next_back().map_or(i64::MIN, |(_, at)| *at);
    // The earliest time at which the log can have reached an offset, and the latest time at which it grew past it.
    let mut reached = BTreeMap::from([(0, i64::MIN)]);
    let mut passed = BTreeMap::new();
    appends.iter().fold(i64::MIN, |earliest, (at, end, called, _)| {
        let earliest = earliest.max(*called).max(missing_at(*at));
        reached.insert(*end, earliest);
        earliest
    });
    appends.iter().rev().fold(i64::MAX, |latest, (at, _, _, returned)| {
        let latest = latest.min(*returned).min(there_at(*at));
        passed.insert(*at, latest);
        latest
    });
    let narrow = |operation: &Operation<LogEndModel>| {
        let Operation { call_time, return_time, .. } = *operation;
        let (earliest, latest) = match operation.op {
            Op::Append { at, count } => (reached.get(&(at + count))?, passed.get(&at)?),
            Op::End { next } => (reached.get(&next)?, passed.get(&next).unwrap_or(&i64::MAX)),
            Op::Hit { .. } => (&call_time, &return_time),
        };
        let call_time = call_time.max(*earliest);
        let return_time = return_time.min(*latest);
        (call_time <= return_time).then(|| Operation { call_time, return_time, ..operation.clone() })
    };
    operations.iter().map(narrow).collect()
}

/// Finds the first response after which no valid order is left.
fn explain(operations: &[Operation<LogEndModel>]) -> String {
    let mut returns: Vec<i64> = operations.iter().map(|operation| operation.return_time).collect();
    returns.sort_unstable();
    // If the calls up to a time have no valid order, neither have more calls.
    let wrong = returns.partition_point(|now| has_order(&operations_until(operations, *now)));
    let now = returns.get(wrong).copied().unwrap_or(i64::MAX);
    let known = operations_until(operations, now);
    let last = known.iter().filter(|operation| operation.return_time == now).map(|last| {
        let client = last.client_id.unwrap_or_default();
        let called_s = last.call_time as f64 / 1e9;
        format!("client {client}, which called at {called_s:.6} s: {:?}", last.op)
    });
    let last: Vec<String> = last.collect();
    let at_s = now as f64 / 1e9;
    format!(
        "the responses to the {} calls up to {at_s:.6} s fit no order; the last response was for {}",
        known.len(),
        last.join("; ")
    )
}

/// The history at that time: without later calls and later responses.
fn operations_until(operations: &[Operation<LogEndModel>], now: i64) -> Vec<Operation<LogEndModel>> {
    let made = operations.iter().filter(|operation| operation.call_time <= now);
    let known = made.filter_map(|operation| match (&operation.op, operation.return_time <= now) {
        (_, true) => Some(operation.clone()),
        (Op::Append { .. }, false) => Some(Operation { return_time: i64::MAX, ..operation.clone() }),
        // A call that has no response yet may still get another one.
        (_, false) => None,
    });
    known.collect()
}

fn has_order(operations: &[Operation<LogEndModel>]) -> bool {
    search(operations) != CheckResult::Illegal
}

pub fn operations(history: &History) -> Vec<Operation<LogEndModel>> {
    let operation = |client: u32, called_ns: u64, returned_ns: u64, op| Operation {
        client_id: Some(client),
        call_time: called_ns as i64,
        return_time: i64::try_from(returned_ns).unwrap_or(i64::MAX),
        op,
        metadata: None,
    };
    let mut operations = Vec::new();
    let mut hits: Vec<(u64, Reverse<u64>, u32)> = Vec::new();
    let mut hit = |offset: u64, at_ns: u64, client: u32| hits.push((at_ns, Reverse(offset), client));
    let mut taken: BTreeMap<u64, u64> = BTreeMap::new();
    let offsets_by_call = offsets_by_call(history);
    for (call, produce) in history.produces.iter().enumerate() {
        let Some(at) = offsets_by_call.get(&call) else { continue };
        let count = produce.values.len() as u64;
        let returned_ns = match produce.outcome {
            Outcome::Acked { at_ns, .. } => at_ns,
            Outcome::Unknown | Outcome::Refused => u64::MAX,
        };
        taken.insert(*at, count);
        operations.push(operation(produce.client, produce.called_ns, returned_ns, Op::Append { at: *at, count }));
    }

    for seen in history.consumed.iter().chain(&history.reads) {
        hit(seen.offset, seen.at_ns, seen.client);
    }

    for call in &history.calls {
        let op = match call.said {
            PartitionFact::Range { next, .. }
            | PartitionFact::Next { next }
            | PartitionFact::Since { found: None, next, .. } => Op::End { next },
            PartitionFact::Hit { offset } | PartitionFact::Since { found: Some(offset), .. } => {
                hit(offset, call.returned_ns, call.client);
                continue;
            }
            PartitionFact::Trimmed { .. } | PartitionFact::FencedBy { .. } => continue,
        };
        operations.push(operation(call.client, call.called_ns, call.returned_ns, op));
    }

    // Gaps: offsets of which no known call is the owner.
    let mut next = 0;
    let mut gaps = Vec::new();
    for (at, count) in &taken {
        gaps.extend(next..*at);
        next = next.max(at + count);
    }
    gaps.extend(next..history.last_range.1.max(next));
    let unread_append = |at| operation(0, 0, u64::MAX, Op::Append { at, count: 1 });
    operations.extend(gaps.into_iter().map(unread_append));
    // A read that returned a record adds nothing if another read had already returned a later record. (With all of
    // them, the search would try every subset of the reads.)
    hits.sort_unstable();
    let mut known = 0;
    for (at_ns, Reverse(offset), client) in hits {
        if offset >= known {
            known = offset + 1;
            operations.push(operation(client, at_ns, at_ns, Op::Hit { offset }));
        }
    }
    operations
}

/// Maps the number of each produce call to its first offset, where that is known.
fn offsets_by_call(history: &History) -> BTreeMap<usize, u64> {
    let acked = history.produces.iter().enumerate().filter_map(|(call, produce)| match produce.outcome {
        Outcome::Acked { first_offset, .. } => Some((call, first_offset)),
        Outcome::Unknown | Outcome::Refused => None,
    });
    let by_value = history.by_value();
    let read = history.final_records.iter().chain(&history.consumed).chain(&history.reads).filter_map(|seen| {
        let (call, nth) = by_value.get(seen.value.as_slice())?;
        Some((*call, seen.offset.checked_sub(*nth as u64)?))
    });
    read.chain(acked).collect()
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checks::sample::{history, seen};
    use crate::history::{AnsweredCall, History, Outcome, PartitionFact};

    /// Three calls with one record each: acknowledged from 10 to 20, unanswered and sent at 30, acknowledged from 40 to
    /// 50.
    fn three() -> History {
        let mut history = history(&[(0, &["a"]), (2, &["c"])], &["b"], &["a", "b", "c"]);
        for (produce, called_ns) in history.produces.iter_mut().zip([10, 40, 30]) {
            produce.called_ns = called_ns;
            if let Outcome::Acked { at_ns, .. } = &mut produce.outcome {
                *at_ns = called_ns + 10;
            }
        }
        history
    }

    fn accepts(called_ns: u64, returned_ns: u64, said: PartitionFact) -> bool {
        let mut history = three();
        history.calls.push(AnsweredCall { client: 5, called_ns, returned_ns, said });
        check(&history).is_ok()
    }

    #[test]
    fn an_answer_that_is_true_at_some_moment_of_the_call_passes() {
        assert_eq!(check(&three()), Ok(()));
        assert!(
            accepts(5, 15, PartitionFact::Range { first: 0, next: 0 })
                && accepts(5, 15, PartitionFact::Range { first: 0, next: 1 })
        );
        assert!(accepts(35, 36, PartitionFact::Next { next: 1 }) && accepts(35, 36, PartitionFact::Next { next: 2 }));
        assert!(accepts(45, 46, PartitionFact::Hit { offset: 2 }));
    }

    #[test]
    fn canaries_an_end_that_is_old_and_one_that_is_yet_to_come() {
        assert!(!accepts(25, 26, PartitionFact::Range { first: 0, next: 0 }));
        assert!(!accepts(25, 26, PartitionFact::Range { first: 0, next: 2 }));
        assert!(!accepts(55, 56, PartitionFact::Next { next: 2 }));
        assert!(!accepts(25, 26, PartitionFact::Since { time_ms: 9, found: None, next: 2 }));
    }

    #[test]
    fn canary_a_record_that_was_read_before_it_was_sent() {
        assert!(!accepts(25, 26, PartitionFact::Hit { offset: 1 }));
        let mut history = three();
        history.consumed.push(crate::history::ReadRecord { at_ns: 29, ..seen(1, "b") });
        assert!(check(&history).is_err());
    }

    #[test]
    fn canary_two_answers_disagree_on_the_time_of_an_unanswered_append() {
        let mut history = three();
        let mut accepts = |called_ns, next| {
            let said = PartitionFact::Range { first: 0, next };
            history.calls.push(AnsweredCall { client: 5, called_ns, returned_ns: called_ns + 1, said });
            check(&history).is_ok()
        };
        assert!(accepts(32, 2));
        assert!(!accepts(36, 1));
    }

    #[test]
    fn canary_an_acked_record_behind_one_that_was_sent_after_its_answer() {
        let mut history = history(&[(1, &["b"]), (0, &["a"])], &[], &["a", "b"]);
        history.produces[1].called_ns = 5;
        history.produces[1].outcome = Outcome::Acked { first_offset: 0, at_ns: 6 };
        assert!(check(&history).is_err());
    }

    #[test]
    fn trimmed_records_that_were_never_read_may_come_from_any_client() {
        let mut history = three();
        history.final_records.drain(..2);
        history.last_range = (2, 3);
        assert_eq!(check(&history), Ok(()));
    }

    #[test]
    fn thousands_of_calls_take_no_time_right_or_wrong() {
        let mut history = History { is_final_read_complete: true, ..History::default() };
        for nth in 0..5_000u64 {
            let value = format!("{nth}").into_bytes();
            let outcome = match nth % 7 {
                0 => Outcome::Unknown,
                _ => Outcome::Acked { first_offset: nth, at_ns: nth * 10 + 95 },
            };
            history.final_records.push(seen(nth, &format!("{nth}")));
            let produce =
                crate::history::Produce { values: vec![value], called_ns: nth * 10, outcome, ..Default::default() };
            history.produces.push(produce);
            let said = PartitionFact::Next { next: nth };
            history.calls.push(AnsweredCall {
                client: 5,
                called_ns: nth * 10 - nth.min(3),
                returned_ns: nth * 10 + 60,
                said,
            });
        }
        history.last_range = (0, 5_000);
        assert_eq!(check(&history), Ok(()));
        let said = PartitionFact::Next { next: 4_000 };
        history.calls.push(AnsweredCall { client: 5, called_ns: 49_000, returned_ns: 49_001, said });
        assert!(check(&history).is_err());
    }
}
