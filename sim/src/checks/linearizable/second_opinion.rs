//! A test of [`super::search`] against another checker, stateright, which does not know the final order and tries every
//! order. On small histories both must agree.

use super::search;
use crate::checks::{acked_survives, one_truth};
use crate::history::{AnsweredCall, History, Outcome, PartitionFact, Produce, ReadRecord};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};

/// The log as stateright runs it.
#[derive(Clone, Debug, PartialEq)]
struct Log(Vec<u32>);

#[derive(Clone, Debug)]
enum Op {
    Append(u32),
    End,
    Read(usize),
}

#[derive(Clone, Debug, PartialEq)]
enum Ret {
    At(usize),
    Value(Option<u32>),
}

impl SequentialSpec for Log {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Append(value) => {
                self.0.push(*value);
                Ret::At(self.0.len() - 1)
            }
            Op::End => Ret::At(self.0.len()),
            Op::Read(at) => Ret::Value(self.0.get(*at).copied()),
        }
    }
}

/// One call of one client: its start, its response, and both times.
#[derive(Clone, Debug)]
struct RecordedCall {
    thread: u32,
    called: u64,
    returned: Option<u64>,
    op: Op,
    ret: Ret,
}

/// Runs some clients against one log at the same time; each call takes effect in its middle. Also returns the final
/// log.
fn run(rng: &mut ChaCha12Rng) -> (Vec<RecordedCall>, Log) {
    let mut log = Log(Vec::new());
    let mut made = Vec::new();
    let mut free = [0u64; 3];
    let mut moments = Vec::new();
    for value in 0..rng.random_range(2..8u32) {
        let thread = rng.random_range(0..free.len());
        let called = free[thread] + rng.random_range(1..6);
        let moment = called + rng.random_range(1..8);
        let returned = moment + rng.random_range(1..8);
        free[thread] = returned;
        moments.push((moment, thread, called, returned, value));
    }
    moments.sort_unstable();
    let mut gone = [false; 3];
    for (_, thread, called, returned, value) in moments {
        if gone[thread] {
            continue;
        }

        let op = match rng.random_range(0..3) {
            0 => Op::End,
            1 => Op::Read(rng.random_range(0..3)),
            _ => Op::Append(value),
        };
        // A client that gets no response stops.
        let lost = matches!(op, Op::Append(_)) && rng.random_bool(0.25);
        gone[thread] = lost;
        let happens = !lost || rng.random_bool(0.5);
        let ret = if happens { log.invoke(&op) } else { Ret::Value(None) };
        made.push(RecordedCall { thread: thread as u32, called, returned: (!lost).then_some(returned), op, ret });
    }
    (made, log)
}

fn theirs(made: &[RecordedCall], log: &Log) -> bool {
    let mut tester = LinearizabilityTester::new(Log(Vec::new()));
    let calls = made.iter().enumerate().map(|(nth, made)| (made.called, false, nth));
    let returns = made.iter().enumerate().filter_map(|(nth, made)| Some((made.returned?, true, nth)));
    // At equal times the calls come first, so that they overlap.
    let mut events: Vec<_> = calls.chain(returns).collect();
    events.sort_unstable();
    for (_, is_return, nth) in events {
        let RecordedCall { thread, op, ret, .. } = &made[nth];
        if is_return {
            tester.on_return(*thread, ret.clone()).unwrap();
        } else {
            tester.on_invoke(*thread, op.clone()).unwrap();
        }
    }

    // Our checker knows the final log, so the other checker reads it, too.
    for at in 0..=log.0.len() {
        tester.on_invoke(99, Op::Read(at)).unwrap().on_return(99, Ret::Value(log.0.get(at).copied())).unwrap();
    }
    tester.is_consistent()
}

fn ours(made: &[RecordedCall], log: &Log) -> bool {
    let bytes = |value: u32| value.to_string().into_bytes();
    let seen = |offset: usize, value: u32, at_ns: u64| ReadRecord {
        client: 9,
        offset: offset as u64,
        value: bytes(value),
        append_time_ms: 0,
        timestamp_ms: 0,
        at_ns,
    };
    let mut history = History { is_final_read_complete: true, ..History::default() };
    let ended = made.iter().filter_map(|made| made.returned).max().unwrap_or(0) + 100;
    history.final_records = log.0.iter().enumerate().map(|(offset, value)| seen(offset, *value, ended)).collect();
    history.last_range = (0, log.0.len() as u64);
    for RecordedCall { thread, called, returned, op, ret } in made {
        let said = match (op, ret, returned) {
            (Op::Append(value), ret, returned) => {
                let outcome = match (ret, returned) {
                    (Ret::At(at), Some(at_ns)) => Outcome::Acked { first_offset: *at as u64, at_ns: *at_ns },
                    _ => Outcome::Unknown,
                };
                let client = *thread;
                let values = vec![bytes(*value)];
                let called_ns = *called;
                history.produces.push(Produce { client, values, called_ns, outcome, ..Produce::default() });
                continue;
            }
            (Op::End, Ret::At(next), _) => PartitionFact::Range { first: 0, next: *next as u64 },
            (Op::Read(at), Ret::Value(Some(value)), Some(returned)) => {
                history.reads.push(seen(*at, *value, *returned));
                PartitionFact::Hit { offset: *at as u64 }
            }
            // This read only says that the end is not past the offset; the product names the end.
            _ => continue,
        };
        let returned_ns = returned.expect("only appends are lost");
        history.calls.push(AnsweredCall { client: *thread, called_ns: *called, returned_ns, said });
    }

    // The search ignores values. These two checks compare them.
    let others = [acked_survives::check, one_truth::check];
    others.iter().all(|check| check(&history).is_ok()) && search::check(&history).is_ok()
}

/// Leaves out the calls that our checker is not given.
fn with_answers(made: Vec<RecordedCall>) -> Vec<RecordedCall> {
    made.into_iter().filter(|made| !matches!((&made.op, &made.ret), (Op::Read(_), Ret::Value(None)))).collect()
}

#[test]
fn both_find_an_order_for_a_linearizable_history() {
    let mut rng = ChaCha12Rng::seed_from_u64(1);
    for _ in 0..1_000 {
        let (made, log) = run(&mut rng);
        let made = with_answers(made);
        assert!(theirs(&made, &log), "{made:#?} {log:?}");
        assert!(ours(&made, &log), "{made:#?} {log:?}");
    }
}

#[test]
fn both_agree_on_a_history_that_was_changed() {
    let mut rng = ChaCha12Rng::seed_from_u64(2);
    let mut refused = 0;
    let mut passed = 0;
    for _ in 0..4_000 {
        let (made, log) = run(&mut rng);
        let mut made = with_answers(made);
        if made.is_empty() {
            continue;
        }

        let at = rng.random_range(0..made.len());
        match rng.random_range(0..3) {
            0 => match &mut made[at].ret {
                Ret::At(at) => *at = (*at + rng.random_range(0..3)).saturating_sub(1),
                Ret::Value(_) => continue,
            },
            // Moves a start or a response to another time, but never into another call of the same client.
            1 => {
                let thread = made[at].thread;
                let called = made[at].called;
                let before = made.iter().filter(|made| made.thread == thread && made.called < called);
                let floor = before.filter_map(|made| made.returned).max().unwrap_or(0);
                made[at].called = rng.random_range(floor + 1..=called.max(floor + 1));
            }
            _ => {
                let first = made[at].returned;
                let called = made[at].called;
                made[at].returned = first.map(|returned| rng.random_range(called + 1..=returned.max(called + 1)));
            }
        }

        let theirs = theirs(&made, &log);
        let ours = ours(&made, &log);
        assert_eq!(theirs, ours, "{made:#?} {log:?}");
        if ours { passed += 1 } else { refused += 1 }
    }
    assert!(refused > 300 && passed > 300, "{refused} refused, {passed} passed: the test compares nothing");
}
